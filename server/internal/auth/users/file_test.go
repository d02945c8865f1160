package users

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/replication/metadata"
)

func fingerprintOf(t *testing.T, text, cluster string) metadata.Fingerprint {
	t.Helper()
	b, err := Parse([]byte(text))
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	f, err := b.fingerprint(cluster)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestOnlyContentMakesAFileNew(t *testing.T) {
	const plain = "user=admin\npassword=a=b #c\n"
	want := fingerprintOf(t, plain, "c")
	for _, text := range []string{"\ufeffuser=admin\r\npassword=a=b #c", "# admin\r\r Password = a=b #c \rUSER\t=admin\r"} {
		if fingerprintOf(t, text, "c") != want {
			t.Errorf("%q counts as another file", text)
		}
	}
	for _, other := range [][2]string{{"user=admin\npassword=a=b", "c"}, {"user=root\npassword=a=b #c", "c"}, {plain, "d"}} {
		if fingerprintOf(t, other[0], other[1]) == want {
			t.Errorf("%q counts as the same file", other)
		}
	}
}

// S17
func TestFormatHasVerifiersAndNoPassword(t *testing.T) {
	b, err := Parse([]byte("user=admin\npassword=MARKED"))
	if err != nil {
		t.Fatal(err)
	}
	read, err := Parse(b.Format())
	if err != nil || read.Name != "admin" || len(read.Credentials) != 2 || !cmp.Equal(read.Credentials, b.Credentials) {
		t.Errorf("read back as %v (%v)", read, err)
	}
	if text := fmt.Sprintf("%s %+v %#v", b.Format(), b, b); strings.Contains(text, "MARKED") {
		t.Errorf("the password is in %s", text)
	}
}

var badFiles = map[string]string{
	"":                                             "names no user",
	"MARKED\n":                                     "line 1: want user=NAME",
	"user=a\nMARKED=\n":                            "line 2: want user=NAME",
	"user: a\npassword: MARKED\n":                  "line 1: want user=NAME",
	"user=a\n":                                     "no password",
	"user=a\npassword=\n":                          "line 2: password is empty",
	"password=MARKED\n":                            "names no user",
	"user=a  # MARKED\npassword=b\n":               "line 1: a comment follows the value of user",
	"user=a\npassword=b # MARKED\n":                "line 2: a comment follows the value of password",
	"user=a\npassword=\"MARKED\"\n":                "line 2: the value of password is in quotes",
	"user=a\npassword=MARKED\nuser=b\n":            "line 3: a second line for user",
	"user=ANONYMOUS\npassword=MARKED\n":            "choose another",
	"user=a\npassword=MARKED\nSCRAM-SHA-256=x\n":   "both a password and a verifier",
	"user=a\nSCRAM-SHA-256=MARKED\n":               "want ITERATIONS:SALT",
	"user=a\nSCRAM-SHA-512=4096:cw==$cw==:cw==\n":  "SCRAM-SHA-512 has 64",
	"user=a\nSCRAM-SHA-512=1:cw==$cw==:cw==\n":     "want 4096 to 16384",
	"u\x00s\x00e\x00r\x00=\x00a\x00":               "UTF-16",
	"user=a\npassword=MARKED\xe4\n":                "not UTF-8",
	"user=a\npassword=" + strings.Repeat("x", 1e5): "more than 16384 bytes",
}

// S17
func TestBadFilesAreExplainedAndNotQuoted(t *testing.T) {
	for text, want := range badFiles {
		_, err := Parse([]byte(text))
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(strings.ToUpper(got), "MARKED") {
			t.Errorf("%.60q: %v, want %s", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range badFiles {
		f.Add([]byte(text[:min(len(text), 100)]))
	}
	key := strings.Repeat("A", 43) + "="
	f.Add([]byte("user=a\nscram-sha-256=4096:cw==$" + key + ":" + key))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := Parse(data)
		if err != nil {
			return
		}
		again, err := Parse(b.Format())
		if err != nil || again.Name != b.Name || len(b.Credentials) == 0 || !cmp.Equal(again.Credentials, b.Credentials) {
			t.Errorf("%v is read back as %v (%v)", b, again, err)
		}
	})
}
