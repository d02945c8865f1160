package keyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var (
	secret = bytes.Repeat([]byte{0xfb, 0x17}, keyBytes/2)
	line   = base64.StdEncoding.EncodeToString(secret)
	other  = strings.Repeat("ab", keyBytes)
)

func saved(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "archive.key")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func utf16(text string) string {
	wide := "\xff\xfe"
	for _, c := range text {
		wide += string(c) + "\x00"
	}
	return wide
}

func TestAFileIsReadHoweverItWasSaved(t *testing.T) {
	want, err := Parse(line + "\n" + other)
	if err != nil {
		t.Fatal(err)
	}

	for name, content := range map[string]string{
		"final newline": line + "\n" + other + "\n",
		"CRLF":          line + "\r\n" + other + "\r\n",
		"CR":            "# key\r" + line + "\r" + other,
		"BOM":           "\ufeff" + line + "\n" + other,
		"joined files":  "\ufeff" + line + "\n\ufeff" + other,
		"UTF-16":        utf16(line + "\r\n" + other + "\r\n"),
		"comments":      "# new\n\n  " + line + "\t# of May\n" + other + " \n\n",
		"hexadecimal":   strings.ToUpper(hex.EncodeToString(secret)) + "\n" + other,
	} {
		keys, err := Read(saved(t, content))
		if err != nil || keys.String() != want.String() {
			t.Errorf("%s: got %s, %v, want %s", name, keys, err, want)
		}
	}
}

func TestABadFileIsNamedAndNotQuoted(t *testing.T) {
	for path, want := range map[string]string{
		saved(t, ""):                            "it has no key",
		saved(t, "# "+line):                     "it has no key",
		saved(t, other+"\n"+line[:40]):          "line 2 is no key",
		saved(t, line+line):                     "line 1 is no key",
		saved(t, "key="+line):                   "line 1 is no key",
		saved(t, line+"\x00"):                   "zero bytes",
		saved(t, strings.Repeat("\n", 1<<20+1)): "more than 1 MiB",
		filepath.Join(t.TempDir(), "missing"):   "missing",
		line:                                    "that is a key",
	} {
		_, err := Read(path)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), line[:20]) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestANewKeyComesFirstAndTheOthersStay(t *testing.T) {
	path := saved(t, utf16("# of May\r\n"+line))
	before, _ := Read(path)

	text, keys, err := WithNewKey(path)
	if err != nil || len(keys.IDs()) != 2 || keys.IDs()[1] != before.First().ID || !strings.Contains(text, "\n# of May\n") {
		t.Errorf("got %s, %v", keys, err)
	}

	if _, _, err := WithNewKey(saved(t, "a letter")); err == nil {
		t.Error("another file was taken for a key file")
	}
}

func TestPrintingShowsOnlyIDs(t *testing.T) {
	keys, _ := Parse(line)
	id := keys.First().ID
	if got := fmt.Sprintf("%v %+v", keys, keys.First()); got != id+" "+id {
		t.Errorf("got %s", got)
	}
}

func TestAKeyThatDiffersFromItsCommentIsRefused(t *testing.T) {
	text, _, err := WithNewKey(filepath.Join(t.TempDir(), "key"))
	if err != nil {
		t.Fatal(err)
	}

	comment, _, _ := strings.Cut(text, "\n")
	if _, err := Parse(comment + "\n" + strings.Repeat("ab", keyBytes)); err == nil || !strings.Contains(err.Error(), "line 2 is not the key") {
		t.Errorf("got %v", err)
	}
}
