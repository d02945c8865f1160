package deadletter

import (
	"reflect"
	"testing"
)

func TestProgressIsStoredAsInTheRelease(t *testing.T) {
	const stored = `redriven:[{"group":"a","until":5},{"group":"b","filter":"x < now()","now":7,"until":9}]`
	filtered := Selection{Group: "b", Filter: "x < now()", Now: 7}

	before := Progress{}.After(Selection{Group: "a"}, 5, 2)
	p := before.After(filtered, 9, 3)
	if p.Offset != 3 || p.Metadata() != stored {
		t.Errorf("stored offset %d with %s", p.Offset, p.Metadata())
	}
	if padded := before.Padded(filtered, 9); len(padded) != len(stored) {
		t.Errorf("padded to %d bytes, want %d", len(padded), len(stored))
	}

	parsed, err := ParseProgress(3, stored)
	if err != nil || !reflect.DeepEqual(parsed, p) {
		t.Errorf("parsed %+v, %v; want %+v", parsed, err, p)
	}
	if next, exact := p.Next("a"); next != 5 || !exact {
		t.Errorf("group a goes on at %d, exactly: %t", next, exact)
	}
	if next, exact := p.Next("b"); next != 3 || exact {
		t.Errorf("group b goes on at %d, exactly: %t", next, exact)
	}
}
