package doctor

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/tags"
)

func TestUpgradeThatIsNotFinalized(t *testing.T) {
	at := func(level, highest int) member {
		return member{probe: &probe{status: &tags.BrokerStatus{Level: level, MaxLevel: highest}}}
	}
	checks := checkLevel([]member{at(1, 1), at(1, 2)})
	if len(checks) != 1 || checks[0].Status != Warning || !strings.Contains(checks[0].Hint, "millrace cluster upgrade status") {
		t.Errorf("at level 1 of 2: %+v", checks)
	}
	for _, members := range [][]member{nil, {at(2, 2)}, {at(1, 2), at(2, 2)}} { // one broker may lag
		if checks := checkLevel(members); len(checks) > 0 {
			t.Errorf("nothing is left to finalize: %+v", checks)
		}
	}
}
