package segment

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"testing"
)

// TestFormatsAreOneList: NewestFormat counts the lines of the list, so none may be skipped.
func TestFormatsAreOneList(t *testing.T) {
	source, err := os.ReadFile("format.go")
	if err != nil {
		t.Fatal(err)
	}
	list := regexp.MustCompile(`(?m)^\t(Format\w+) +Format = (\d+)`).FindAllStringSubmatch(string(source), -1)
	for i, format := range list {
		if format[2] != strconv.Itoa(i+1) {
			t.Errorf("%s is %s, at place %d of the list", format[1], format[2], i+1)
		}
	}
	if len(list) != int(NewestFormat) {
		t.Errorf("%d formats, and the newest is %d", len(list), NewestFormat)
	}
}

func TestNewerFormatIsNotDamage(t *testing.T) {
	if _, err := Unwrap(FormatHeader1, Wrap(NewestFormat+1, nil)); !errors.Is(err, ErrNewerFormat) || errors.Is(err, ErrFormat) {
		t.Errorf("a newer format: %v", err)
	}
	flipped := Wrap(FormatHeader1, nil)
	flipped[5] ^= 1
	if _, err := Unwrap(FormatHeader1, flipped); errors.Is(err, ErrNewerFormat) || !errors.Is(err, ErrFormat) {
		t.Errorf("a flipped bit in the number: %v", err)
	}
}
