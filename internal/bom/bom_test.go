package bom

import "testing"

func TestOnlyAMarkChangesTheText(t *testing.T) {
	for saved, want := range map[string]string{
		"":                         "",
		"é":                        "é",
		"\ufeffé":                  "é",
		"\xff\xfe\xe9\x00":         "é",
		"\xfe\xff\x00\xe9":         "é",
		"\xff\xfe\x3d\xd8\x00\xde": "😀",
		"\ufeffa\n\ufeffb\ufeff":   "a\nb\ufeff",
		"caf\xe9":                  "caf\xe9",
		"\ufeffcaf\xe9\ufffd":      "caf\xe9\ufffd",
	} {
		if text, err := Decode([]byte(saved)); string(text) != want || err != nil {
			t.Errorf("%q: got %q and %v, want %q", saved, text, err, want)
		}
	}
}

func TestWhatWouldBeMisreadIsAnError(t *testing.T) {
	for saved, want := range map[string]error{
		"a\x00b\x00":                    errZeroBytes,
		"\x00a\x00b":                    errZeroBytes,
		"\xff\xfe\x00\x00a\x00\x00\x00": errZeroBytes,
		"\xff\xfea\x00b":                errBroken,
		"\xff\xfe\x3d\xd8a\x00":         errBroken,
	} {
		if _, err := Decode([]byte(saved)); err != want {
			t.Errorf("%q: got %v, want %v", saved, err, want)
		}
	}
}
