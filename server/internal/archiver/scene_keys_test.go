package archiver_test

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/archive/keyfile"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

func init() {
	addCommands(map[string]command{
		"use-keys":   (*scene).useKeys,
		"encryption": (*scene).encryption,
		"plant":      (*scene).plant,
		"planted-in": (*scene).plantedIn,
	})
}

// archiveKeys is a setting of the rig itself: the names of the keys in the brokers' file, such as b,a.
// With slashes between them, each broker gets a file of its own. none stands for no file.
const archiveKeys = "archive-keys"

// keyText returns a file with the keys of some names.
func keyText(names string) (text string) {
	for name := range strings.SplitSeq(names, ",") {
		secret := sha256.Sum256([]byte(name))
		text += hex.EncodeToString(secret[:]) + "\n"
	}
	return text
}

func keysNamed(names string) keyfile.Keys {
	if names == "none" {
		return keyfile.Keys{}
	}
	return got(keyfile.Parse(keyText(names)))
}

// writeKeyFile returns a broker's --archive-key-file for a value of archiveKeys.
func writeKeyFile(t testing.TB, setting string, node int) string {
	files := strings.Split(setting, "/")
	names := files[(node-1)%len(files)]
	if names == "" || names == "none" {
		return ""
	}

	file := filepath.Join(t.TempDir(), "archive.key")
	got(0, os.WriteFile(file, []byte(keyText(names)), 0o600))
	return file
}

// withKeyNames replaces the IDs of the keys a to c by those names.
func withKeyNames(text string) string {
	for _, name := range []string{"a", "b", "c"} {
		text = strings.ReplaceAll(text, keysNamed(name).First().ID, name)
	}
	return text
}

func (s *scene) useKeys(args []string) (string, error) {
	s.keys = keysNamed(args[0])
	return "", nil
}

func (s *scene) encryption([]string) (string, error) {
	return s.cluster.status().Encryption.String(), nil
}

// marker is text that nothing has by chance.
var marker = fmt.Sprintf("m%016x", rand.New(rand.NewPCG(1, 2)).Uint64())

// plant writes the marker into a record of a topic, a schema, and the names of a user and of another topic.
func (s *scene) plant(args []string) (string, error) {
	c := s.cluster
	record := &kgo.Record{Topic: args[0], Key: []byte("planted"), Value: []byte(marker), Timestamp: epoch}
	record.Headers = []kgo.RecordHeader{{Key: marker, Value: []byte(marker)}}

	// A search of the store would not see into a compressed batch.
	producer := got(kgo.NewClient(kgo.SeedBrokers(c.KafkaAddrs()...), kgo.ProducerBatchCompression(kgo.NoCompression())))
	defer producer.Close()
	c.must(producer.ProduceSync(c.ctx(), record).FirstErr())

	// The schema is long enough for its document to be compressed.
	schema := fmt.Sprintf(`{"type":"record","name":"r","doc":%q,"fields":[]}`, strings.Repeat(marker, 1000))
	got(s.registryClient().Register(c.ctx(), schemas.Version{Subject: "planted", Schema: schema}))

	user := kadm.UpsertSCRAM{User: marker, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "a long password"}
	c.must(got(c.client.Admin().Kadm().AlterUserSCRAMs(c.ctx(), nil, []kadm.UpsertSCRAM{user})).Error())

	// The offsets and the root name this topic.
	c.about(marker + args[0]).create()
	c.about(marker + args[0]).commit(0)
	return "", nil
}

// plantedIn returns the kinds of the store's objects that have the marker, or another text. It knows nothing
// of the format.
func (s *scene) plantedIn(args []string) (string, error) {
	text := marker
	if len(args) > 0 {
		text = args[0]
	}

	kinds := map[string]bool{}
	for name, size := range s.store.objects(s.observer(), "") {
		content, err := s.store.GetRange(s.observer(), name, 0, size)
		if err == nil && hasText(content, text) { // a sweep may have deleted it
			kinds[strings.TrimPrefix(path.Ext(name), ".")] = true
		}
	}
	return listOrNone(slices.Sorted(maps.Keys(kinds)), " "), nil
}

// hasText also searches what any gzip header in the content leads to.
func hasText(content []byte, text string) bool {
	for at := range content {
		if !bytes.HasPrefix(content[at:], []byte{0x1f, 0x8b}) {
			continue
		}
		unpacker, err := gzip.NewReader(bytes.NewReader(content[at:]))
		if err != nil {
			continue
		}

		unpacked, _ := io.ReadAll(unpacker) // other bytes follow the stream
		if bytes.Contains(unpacked, []byte(text)) {
			return true
		}
	}
	return bytes.Contains(content, []byte(text))
}
