package credentials

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"unicode/utf16"
)

func wide(order binary.AppendByteOrder, text string) string {
	var saved []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		saved = order.AppendUint16(saved, unit)
	}
	return string(saved)
}

const password = "grün s3cret"

var savedForms = []string{
	password, password + "\n", password + "\r\n", password + "\r", "\n" + password + "\n \n\n", "\ufeff" + password + "\r\n",
	wide(binary.LittleEndian, "\ufeff"+password+"\r\n"), wide(binary.BigEndian, "\ufeff"+password),
}

func TestAPasswordAsPeopleSaveIt(t *testing.T) {
	for _, saved := range savedForms {
		if got, err := Read(strings.NewReader(saved)); got != password || err != nil {
			t.Errorf("%q: %q, %v", saved, got, err)
		}
	}
}

// S17: no error quotes the file.
func TestEachMistakeInAFileHasItsMessage(t *testing.T) {
	for saved, want := range map[string]string{
		" \r\n":                              "empty",
		"user=a\npassword=s3cret\n":          "2 lines",
		wide(binary.LittleEndian, "s3cret"):  "UTF-16",
		"gr\xfcn s3cret":                     "not UTF-8",
		"s3cret\x1a":                         "control character",
		strings.Repeat("s3cret", 64<<10/6+1): "larger than 64 KiB",
	} {
		if _, err := Read(strings.NewReader(saved)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("want %q: %v", want, err)
		}
	}
}

func TestToken(t *testing.T) {
	for line, want := range map[string]string{"a.b.c ": "a.b.c", "bearer a.b.c": "a.b.c", `{"access_token":"a.b.c"}`: "", "a b": ""} {
		if got, err := Token(line); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", line, got, err)
		}
	}
}

// S17
func TestThePasswordIsNeitherPrintedNorSentInClear(t *testing.T) {
	c := Credentials{Mechanism: SCRAM256, User: "alice", Secret: func() string { return password }}
	if text := fmt.Sprintf("%+v %#[1]v %+v", c, c.Options()); strings.Contains(text, "s3cret") {
		t.Error(text)
	}
	for url, want := range map[string]string{"http://broker/": "", "https://broker/": password} {
		request, err := http.NewRequest(http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Authorize(request)
		if _, got, _ := request.BasicAuth(); got != want {
			t.Errorf("%s gets %q", url, got)
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, saved := range savedForms {
		f.Add(saved)
	}
	f.Fuzz(func(t *testing.T, saved string) {
		secret, err := Read(strings.NewReader(saved))
		if err == nil && (secret == "" || strings.ContainsAny(secret, "\r\n\x00")) {
			t.Errorf("%q gives %q", saved, secret)
		}
		Oddity(secret)
	})
}
