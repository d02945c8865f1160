package textfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestSavedFormsGiveOneText(t *testing.T) {
	for saved, want := range map[string]string{
		"\ufeffabcdefgh\r\n": "abcdefgh\n", "\xff\xfe\xe9\x00\r\x00\n\x00": "é\n", "\xfe\xff\x00\xe9": "é", "\x00a\x00b": "it has zero bytes",
		"a\n\xe9": "line 2 is not UTF-8", "\xff\xfea\x00b": "it is UTF-16 that is cut off", " \n": "it is empty",
	} {
		if text, err := decode([]byte(saved)); text != want && !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: %q, %v", saved, text, err)
		}
	}
}
