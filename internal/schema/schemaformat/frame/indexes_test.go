package frame

import (
	"slices"
	"testing"
)

func TestIndexes(t *testing.T) {
	for wire, path := range map[string][]int{"\x00": {0}, "\x02\x02": {1}, "\x04\x00\x06": {0, 3}} {
		if got := AppendIndexes(nil, path); string(got) != wire {
			t.Errorf("AppendIndexes(%v) = %q, want %q", path, got, wire)
		}
		got, rest, err := Indexes([]byte(wire + "x"))
		if !slices.Equal(got, path) || string(rest) != "x" {
			t.Errorf("Indexes(%q) = %v, %q, %v", wire, got, rest, err)
		}
	}
	tooDeep := string(AppendIndexes(nil, make([]int, maxIndexes+1)))
	for _, wire := range []string{"", "\x01", "\x02", "\x02\x01", "\x80", tooDeep} {
		if _, _, err := Indexes([]byte(wire)); err == nil {
			t.Errorf("Indexes(%q) succeeded", wire)
		}
	}
}
