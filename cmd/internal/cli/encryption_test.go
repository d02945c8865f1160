package cli

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/internal/archive/keyfile"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// addKey runs security key, and returns the ID of the file's new key.
func addKey(t *testing.T, file, wantText string) string {
	t.Helper()
	o := run(t, "", "security", "key", file)
	keys, err := keyfile.Read(file)
	check(t, err)

	wantOutcome(t, o, app.ExitOK, wantText, keys.First().ID, "keep a copy")
	return keys.First().ID
}

func TestSecurityKeyKeepsWhatTheFileHas(t *testing.T) {
	file := filepath.Join(t.TempDir(), "archive.key")
	first := addKey(t, file, "wrote")
	addKey(t, file, "before "+first)

	info, err := os.Stat(file)
	check(t, err)
	if runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("the key file has the mode %s", info.Mode())
	}

	check(t, os.WriteFile(file, []byte("a letter\n"), 0o600))
	wantOutcome(t, run(t, "", "security", "key", file), app.ExitError, "line 1 is no key")
	if left, _ := os.ReadFile(file); string(left) != "a letter\n" {
		t.Errorf("another file was changed to %q", left)
	}
}

func TestAnEncryptedArchiveAndBackup(t *testing.T) {
	dir := t.TempDir()
	key, wrong, backup := filepath.Join(dir, "key"), filepath.Join(dir, "wrong"), filepath.Join(dir, "backup")
	id := addKey(t, key, "wrote")
	wrongID := addKey(t, wrong, "wrote")
	encrypted := "encrypted with key " + id

	broker := testbroker.Start(t, map[string]string{"offsets.topic.num.partitions": "1"}, func(c *server.Config) {
		c.Archive = filepath.Join(dir, "archive")
		c.ArchiveKeyFile = key
	})
	b := ownBroker{t: t, address: broker.KafkaAddr()}
	b.want("", "topic create orders -p 1", app.ExitOK)
	b.want("book\n", "produce orders", app.ExitOK)
	b.want("", "archive sync", app.ExitOK)

	b.want("", "archive status", app.ExitOK, encrypted+"\n")
	b.want("", "security status", app.ExitOK, "ARCHIVE    "+encrypted, "DISKS      unknown")
	wantItem(t, run(t, "", "doctor", "--production", "--format=json", "-b", broker.KafkaAddr(), "--timeout=4m"), "encryption", doctor.OK, encrypted)

	b.want("", "backup "+backup+" --key-file=", app.ExitUsage, "--key-file is empty")
	b.want("", "backup "+backup, app.ExitUsage, "would not be encrypted", "--no-key")
	b.want("", "backup "+backup+"-clear --no-key", app.ExitOK)
	b.want("", "backup "+backup+" --key-file "+key, app.ExitOK, encrypted)
	b.want("", "archive list "+backup, app.ExitError, encrypted, "no key file", "--key-file")
	b.want("", "archive verify "+backup+" --key-file "+wrong, app.ExitError, encrypted, "has only "+wrongID)
	b.want("", "archive verify --full --key-file "+key, app.ExitOK, "is sound")

	// A rotated file still reads the backup.
	addKey(t, key, "added")
	b.want("", "restore "+backup+" --topics orders --as copy -y --key-file "+key, app.ExitOK, "restored 1 topic")
	b.want("", "consume copy -e", app.ExitOK, "book")

	b.want("", "topic delete orders -y", app.ExitOK, "--key-file FILE")
	b.want("", "restore --topics orders -y --key-file "+key, app.ExitOK, "restored 1 topic")
	b.want("", "consume orders -e", app.ExitOK, "book")
}

func TestAKeyInPlaceOfItsFileIsNotRepeated(t *testing.T) {
	secret := strings.Repeat("ab", 32)
	for _, args := range [][]string{
		{"archive", "list", t.TempDir(), "--key-file", secret},
		{"server", "--data-dir", t.TempDir(), "--archive", t.TempDir(), "--archive-key-file", secret},
	} {
		o := run(t, "", args...)
		if !strings.Contains(o.err, "that is a key") || strings.Contains(o.out+o.err, secret) {
			t.Errorf("%s: %+v", args[0], o)
		}
	}
}
