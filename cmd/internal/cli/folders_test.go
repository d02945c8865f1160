package cli

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/replication/foldertest"
)

// An archive in testdata/folders has a data folder as a build of its day has left it, twice:
// "stopped" after a graceful stop, "killed" as it was while the broker ran; and in "served" what
// that build answered. Archives are never changed or removed. Who changes a format adds one:
//
//	go test ./cmd/internal/cli -run TestFoldersOfEarlierBuilds -add-folder NAME
var addFolder = flag.String("add-folder", "", "add testdata/folders/NAME.zip, as this build writes it")

const folders = root + "/testdata/folders"

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// unpacked is a copy of what is in an archive.
func unpacked(t *testing.T, archive string) string {
	t.Helper()
	files, err := zip.OpenReader(archive)
	check(t, err)
	dir := t.TempDir()
	check(t, os.CopyFS(dir, files), files.Close())
	return dir
}

// commands runs a command line that must succeed, and is its output.
type commands func(stdin string, args ...string) string

// withBroker runs a broker on a data folder while use runs.
func withBroker(t *testing.T, dir string, use func(commands)) {
	t.Helper()
	settings := map[string]string{
		"group.initial.rebalance.delay.ms":     "0",
		"offsets.topic.num.partitions":         "1",
		"log.cleaner.backoff.ms":               "100",
		"millrace.cleaner.horizon.interval.ms": "100",
		// A century, so that the number of segments does not depend on the age of a stored folder.
		"log.roll.hours": "876000",
	}

	broker := testbroker.Start(t, settings, testbroker.In(dir))
	defer func() { check(t, broker.Close()) }()
	use(func(stdin string, args ...string) string {
		t.Helper()
		return must(t, stdin, append(args, "-b", broker.KafkaAddr(), "--timeout", "1m")...)
	})
}

// contentServed is all that a folder holds, in layouts that no later build changes.
func contentServed(do commands, group string) string {
	const layout = `%t %o %d %k %V %v{hex} %h{%k=%v}\n`
	compacted := ""
	if strings.Contains(do("", "topic", "list"), "compacted") { // the first archive has none
		compacted = do("", "consume", "compacted", "-e", "-f", layout)
	}
	return grownServed(do, layout) + compacted + do("", "consume", "codecs", "-e", "-f", layout) + do("", "consume", "trimmed", "-e", "-f", layout) +
		do("", "consume", "unsynced", "-e", "-f", layout) + do("", "consume", "codecs", "-e", "-g", group, "-f", `left %o\n`)
}

// grownServed is what fillGrown has left; nothing in archives before format 23.
func grownServed(do commands, layout string) (served string) {
	if !strings.Contains(do("", "topic", "list"), "grown") {
		return ""
	}
	for p := range 3 {
		served += do("", "consume", "grown", "-p", fmt.Sprint(p), "-e", "-f", "%p "+layout)
	}
	for _, line := range []string{
		"topic alter grown --delete segment.ms",
		"cluster config delete message.max.bytes",
		"cluster config delete message.max.bytes --node 1",
	} {
		var out struct {
			Changes []struct{ Key, Before string }
		}
		err := json.Unmarshal([]byte(do("", strings.Fields(line+" --dry-run --format json")...)), &out)
		served += fmt.Sprintln(out.Changes, err)
	}
	return served
}

// fillGrown adds partitions twice, and alters a topic, a broker and all brokers.
func fillGrown(do commands) {
	for p := range 3 {
		do("", "topic", "alter", "grown", "-p", fmt.Sprint(p+1), "--set", fmt.Sprint("segment.ms=", 70_000_000+p))
		do(fmt.Sprintln("in", p), "produce", "grown", "-p", fmt.Sprint(p))
	}
	do("", "cluster", "config", "set", "message.max.bytes=2000000")
	do("", "cluster", "config", "set", "message.max.bytes=3000000", "--node", "1")
}

// fillCompacted leaves a topic with gaps and a tombstone, of which no compaction takes more.
func fillCompacted(t *testing.T, do commands) {
	for _, record := range []string{`"a","value":"1"`, `"b","value":"1"`, `"c","value":"1"`, `"a","value":"2"`, `"c","value":null`} {
		do(`{"key":`+record+"}\n", "produce", "compacted", "-f", "json")
	}
	for deadline := time.Now().Add(time.Minute); do("", "consume", "compacted", "-e", "-f", "%o") != "134"; {
		if time.Now().After(deadline) {
			t.Fatal("the topic is not compacted")
		}
	}
}

func writeFolder(t *testing.T, archive string) {
	dir := t.TempDir()
	withBroker(t, filepath.Join(dir, "stopped"), func(do commands) {
		create := func(args ...string) { do("", append([]string{"topic", "create", "-c", "retention.ms=-1"}, args...)...) }
		create("compacted", "-c", "cleanup.policy=compact", "-c", "max.compaction.lag.ms=1", "-c", "delete.retention.ms=3000000000000")
		fillCompacted(t, do)
		create("grown")
		fillGrown(do)
		create("codecs")
		for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
			do(strings.Repeat(strings.Repeat(codec, 12)+"\n", 2), "produce", "codecs", "-z", codec, "-k", codec, "-H", "h:v")
		}
		do("\xff\x00\n\x1b[2J\n", "produce", "codecs")
		create("unsynced", "-c", "millrace.durability=replicated")
		do("one\ntwo\n", "produce", "unsynced")
		create("deleted")
		do("", "topic", "delete", "deleted", "-y")
		create("trimmed", "-c", "segment.bytes=1048576", "-c", "millrace.compression=none")
		for i := range 8 {
			do(strings.Repeat(fmt.Sprint(i), 300_000), "produce", "trimmed", "-z", "none")
		}
		do("", "topic", "trim", "trimmed", "--offset", "4", "-y")
		for _, group := range []string{"then", "later"} {
			do("", "consume", "codecs", "-n", "3", "-g", group)
		}
		check(t, os.WriteFile(filepath.Join(dir, "served"), []byte(contentServed(do, "then")), 0o644),
			os.CopyFS(filepath.Join(dir, "killed"), os.DirFS(filepath.Join(dir, "stopped"))))
	})
	check(t, foldertest.SnapshotMetadata(filepath.Join(dir, "stopped"))) // "killed" starts from the commands
	file, err := os.OpenFile(archive, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	check(t, err)
	packed := zip.NewWriter(file)
	check(t, packed.AddFS(os.DirFS(dir)), packed.Close(), file.Close())
}

func TestFoldersOfEarlierBuilds(t *testing.T) {
	if *addFolder != "" {
		writeFolder(t, filepath.Join(folders, *addFolder+".zip"))
	}
	archives, _ := filepath.Glob(filepath.Join(folders, "*.zip"))
	if len(archives) == 0 {
		t.Fatal("no archive in", folders)
	}
	for _, archive := range archives {
		dir := unpacked(t, archive)
		want, err := os.ReadFile(filepath.Join(dir, "served"))
		check(t, err)
		for _, end := range []string{"stopped", "killed"} {
			t.Run(filepath.Base(archive)+"/"+end, func(t *testing.T) {
				data := filepath.Join(dir, end)
				must(t, "", "debug", "verify", data)
				withBroker(t, data, func(do commands) {
					if diff := cmp.Diff(string(want), contentServed(do, "later")); diff != "" {
						t.Errorf("(-then +now):\n%.2000s", diff)
					}
					do("more\n", "produce", "trimmed")
					do("", "debug", "verify", data)
				})
				must(t, "", "debug", "verify", data)
			})
		}
	}
}
