package cli

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// inDirWith makes a new directory with these files the working directory.
func inDirWith(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, content := range files {
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func gzipped(text string) string {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write([]byte(text))
	w.Close()
	return packed.String()
}

func TestProduceFromFiles(t *testing.T) {
	newTopic(t, "filed", "-p", "1")
	packed := gzipped("\ufeffd:4\n")
	inDirWith(t, map[string]string{
		"open": "a:1\nb:2", "marked": "\ufeffc:3\n", "packed": packed, "empty": "",
		"bad": "x:1\ny\n", "cut": packed[:len(packed)-4], "wide": "\xff\xfea\x00", "zip": "PK\x03\x04:",
		"tgz": gzipped("name" + strings.Repeat("\x00", 253) + "ustar  \x00a:1\n"),
	})
	produce := func(files ...string) outcome {
		return run(t, "e:5", append([]string{"produce", "filed", "-f", `%k:%v\n`}, files...)...)
	}
	produce("open", "gone", ".", "-", "-").expect(t, app.ExitUsage, `"gone"`, "it is a directory", "- is given twice")
	for file, message := range map[string]string{
		"bad": `bad line 2: ":" is missing`, "cut": "gzip data is damaged", "wide": "wide is UTF-16", "zip": "zip is a zip archive",
		"tgz": "tgz is a tar archive",
	} {
		produce("open", "-", file).expect(t, app.ExitError, "produced 0 records", message)
	}
	produce("open", "empty", "marked", "packed", "-", "open").expect(t, app.ExitOK, "produced 7 records")
	if got := must(t, "", "consume", "filed", "-e", "-f", "%k%v "); got != "a1 b2 c3 d4 e5 a1 b2 " {
		t.Errorf("the topic holds %q", got)
	}
	run(t, "", "produce", "filed", "-f", "%v", "packed").expect(t, app.ExitOK, "produced 1 record\n")
	if got := must(t, "", "consume", "filed", "-e", "-o", "-1", "-f", "%v"); got != packed {
		t.Errorf("a whole file is stored as %q", got)
	}
}

func TestTombstones(t *testing.T) {
	newTopic(t, "buried", "-p", "1")
	must(t, "a:\n:1\n", "produce", "buried", "-f", `%k:%v\n`, "-Z")
	must(t, "b:\n", "produce", "buried", "-f", `%k:%v\n`)
	if got := must(t, "", "consume", "buried", "-e", "-f", `%o`, "--filter", "value == nil || key == nil"); got != "0" {
		t.Errorf("the offsets with a null are %q", got)
	}
}

func TestReceiptsAreInInputOrder(t *testing.T) {
	newTopic(t, "receipts", "-p", "4")
	const records = 2000
	var lines strings.Builder
	for i := range records {
		fmt.Fprintf(&lines, "%d x\n", 3-i%4)
	}
	inDirWith(t, map[string]string{"in": lines.String()})
	printed := json.NewDecoder(strings.NewReader(must(t, "", "produce", "receipts", "in", "-f", `%p %v\n`, "-o", "json")))
	for i := range records {
		var got receiptJSON
		err := printed.Decode(&got)
		want := receiptJSON{Topic: "receipts", Partition: int32(3 - i%4), Offset: int64(i / 4), Timestamp: got.Timestamp, File: "in", Line: i + 1}
		if err != nil || got != want || got.Timestamp.IsZero() {
			t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
	}
	for _, test := range [][2]string{{"text", "line 1: partition 2, offset 500\n"}, {`%p/%o %v`, "2/501 x"}} {
		if got := must(t, "x\n", "produce", "receipts", "-p", "2", "-o", test[0]); got != test[1] {
			t.Errorf("-o %s: %q", test[0], got)
		}
	}
	run(t, "", "produce", "receipts", "-o", "yaml", "--rate", "-1").expect(t, app.ExitUsage, "-o 'yaml'", "--rate -1")

	var said bytes.Buffer
	env := backgroundEnvironment()
	env.Out, env.Err = &failingWriter{err: syscall.EPIPE}, &said
	code := Main([]string{"produce", "receipts", "in", "-o", "text", "-b", brokerAddress}, env)
	outcome{code: code, err: said.String()}.expect(t, app.ExitError, "produced ", "write output")
}
