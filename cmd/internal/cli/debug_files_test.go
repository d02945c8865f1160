package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/segment"
)

// firstFolder is a data folder whose bytes never change, and a function that finds the last
// file of a pattern in it.
func firstFolder(t *testing.T) (dir string, find func(pattern string) string) {
	dir = filepath.Join(unpacked(t, filepath.Join(folders, "2026-12-25.zip")), "stopped")
	return dir, func(pattern string) string {
		found, _ := filepath.Glob(filepath.Join(dir, pattern))
		if len(found) == 0 {
			t.Fatal("no", pattern)
		}
		return found[len(found)-1]
	}
}

// goldenIn compares what a command says about a folder with a file, wherever the folder is.
func goldenIn(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	o := run(t, "", append(args, "--format", filepath.Ext(name)[1:])...)
	o.out, o.err = strings.ReplaceAll(o.out, dir, "DATA"), strings.ReplaceAll(o.err, dir, "DATA")
	o.err = strings.ReplaceAll(o.err, fmt.Sprint("knows up to ", segment.NewestFormat), "knows up to NEWEST")
	golden(t, name, o)
}

func flipBytes(t *testing.T, path string, positions ...int) {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	for _, at := range positions {
		data[at] ^= 1
	}
	check(t, os.WriteFile(path, data, 0o644))
}

func TestVerify(t *testing.T) {
	dir, find := firstFolder(t)
	goldenIn(t, dir, "debug-verify.text", "debug", "verify", dir)
	goldenIn(t, dir, "debug-verify.json", "debug", "verify", dir)
	goldenIn(t, dir, "debug-verify-other.text", "debug", "verify", find("topics"))
	goldenIn(t, dir, "debug-verify-absent.text", "debug", "verify", dir+"/absent")
	flipBytes(t, find("topics/trimmed/*/*3.log"), 400_000)
	flipBytes(t, find("topics/trimmed/*/*3.idx"), 100)
	flipBytes(t, find("votes.log"), 20)
	flipBytes(t, find("node.json"), 12)
	check(t, os.Remove(find("topics/codecs/*/checkpoint")), os.MkdirAll(dir+"/topics/new/0-00", 0o755))
	goldenIn(t, dir, "debug-verify-damaged.text", "debug", "verify", dir)
	goldenIn(t, dir, "debug-verify-replica.json", "debug", "verify", find("topics/trimmed/*"))
	check(t, os.WriteFile(find("FORMAT"), []byte("millrace 99\n"), 0o644))
	goldenIn(t, dir, "debug-verify-newer.text", "debug", "verify", dir)
	goldenIn(t, dir, "debug-verify-newer.text", "debug", "verify", find("topics/trimmed/*"))
}

func TestDumpLog(t *testing.T) {
	dir, find := firstFolder(t)
	file := find("topics/codecs/*/*.log")
	goldenIn(t, dir, "debug-dump.text", "debug", "dump-log", file, "--records")
	goldenIn(t, dir, "debug-dump-trim.text", "debug", "dump-log", find("topics/trimmed/*/*.log"))
	goldenIn(t, dir, "debug-dump.json", "debug", "dump-log", file, "--records", "-o", "7", "-n", "2")
	goldenIn(t, dir, "debug-dump-index.text", "debug", "dump-log", find("topics/codecs/*/*.idx"))
	goldenIn(t, dir, "debug-dump-absent.text", "debug", "dump-log", dir+"/absent.log")
	var dump struct{ Frames []struct{ Position int } }
	for format, decode := range map[string]func([]byte, any) error{"json": json.Unmarshal, "yaml": yaml.Unmarshal} {
		for _, offset := range []string{"99", "0"} {
			check(t, decode([]byte(must(t, "", "debug", "dump-log", file, "--records", "-o", offset, "--format", format)), &dump))
			if (len(dump.Frames) > 0) != (offset == "0") {
				t.Fatalf("%s from offset %s: %+v", format, offset, dump)
			}
		}
	}
	flipBytes(t, file, dump.Frames[3].Position+70, dump.Frames[5].Position+16) // a record, a magic
	goldenIn(t, dir, "debug-dump-damaged.text", "debug", "dump-log", file)

	odd := append(segment.EncodeVoid(7, segment.Void{Code: segment.VoidDuplicate, Offset: 3}),
		segment.EncodeInternal(segment.KindConfiguration, 7, nil)...)
	check(t, os.WriteFile(dir+"/odd.torn", append(odd, segment.EncodeInternal(99, 7, nil)...), 0o644))
	goldenIn(t, dir, "debug-dump-odd.text", "debug", "dump-log", dir+"/odd.torn")
}
