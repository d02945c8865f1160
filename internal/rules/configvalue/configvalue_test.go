package configvalue

import "testing"

func TestSpellingsOfOneValue(t *testing.T) {
	for _, c := range []struct {
		want, have string
		same       bool
	}{
		{"compact, delete,compact", "compact,delete", true},
		{"True", "true", true},
		{"0.10", "0.1", true},
		{"1", "1.0", true},
		{"010", "10", true},
		{"1", "true", false},
		{"Delete", "delete", false},
		{"9223372036854775806", "9223372036854775807", false},
	} {
		if got := Same(c.want, c.have); got != c.same {
			t.Errorf("Same(%q, %q) is %t", c.want, c.have, got)
		}
	}
}
