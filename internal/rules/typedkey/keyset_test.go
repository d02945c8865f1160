package typedkey

import (
	"slices"
	"testing"
)

func TestKeySetFindsWhatItsFindersFind(t *testing.T) {
	typed := []string{"c-7", "4711", "0x00ff", `{"a":1,"b":"<é>"}`, `[1, 2]`, "007"}
	stored := []string{
		"c-7", "c-77", "4711", "\x00\x00\x00\x00\x00\x00\x12\x67", "\x00\xff", "0x00ff", "7", "",
		`{ "b": "\u003c\u00e9>", "a": 1 }`, `{"a":1.0,"b":"<é>"}`, `[1,2]`, `[2,1]`, `{"a":`,
	}

	set := NewSet(typed)
	for _, key := range stored {
		var want []int
		for i := range typed {
			if NewFinder([]byte(typed[i])).IsStored([]byte(key)) {
				want = append(want, i)
			}
		}

		if got := slices.Compact(set.Stored([]byte(key))); !slices.Equal(got, want) {
			t.Errorf("%q is found as the keys %v, want %v", key, got, want)
		}
	}
}
