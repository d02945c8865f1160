package archiver

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication/metadata"
)

func TestPlanKey(t *testing.T) {
	type keys = map[metadata.NodeID]string
	upgrading := errors.New("the level is too low")

	for name, c := range map[string]struct {
		facts            keyFacts
		rotates          bool
		waiting, refusal string
	}{
		"no key":              {facts: keyFacts{begun: true, levelErr: upgrading}},
		"the key in use":      {facts: keyFacts{begun: true, inUse: "a", wanted: "a"}},
		"all have a new key":  {facts: keyFacts{begun: true, inUse: "a", wanted: "b", firstKeys: keys{1: "b", 2: "b"}}, rotates: true},
		"one has the old key": {facts: keyFacts{begun: true, inUse: "a", wanted: "b", firstKeys: keys{1: "b", 2: "a"}}, waiting: "broker 2 has key a"},
		"one is down":         {facts: keyFacts{begun: true, wanted: "a", firstKeys: keys{1: "a"}}, waiting: "broker 2 does not respond"},
		"during an upgrade":   {facts: keyFacts{begun: true, wanted: "a", firstKeys: keys{1: "a", 2: "a"}, levelErr: upgrading}, waiting: "level"},

		"new, without keys, during an upgrade": {facts: keyFacts{firstKeys: keys{1: "", 2: ""}, levelErr: upgrading}},
		"new, without a key, and one is down":  {facts: keyFacts{firstKeys: keys{1: ""}}, refusal: "broker 2 does not respond"},
		"new, and one is down":                 {facts: keyFacts{wanted: "a", firstKeys: keys{1: "a"}}, rotates: true},
		"new, and only another has a key":      {facts: keyFacts{firstKeys: keys{1: "", 2: "a"}}, refusal: "broker 2 has key a"},
		"new, with a key, during an upgrade":   {facts: keyFacts{wanted: "a", firstKeys: keys{1: "a"}, levelErr: upgrading}, refusal: "level"},
	} {
		c.facts.brokers = []metadata.NodeID{1, 2}
		plan, err := planKey(c.facts)

		if c.refusal != "" {
			if !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%s: got %v, want the error %q", name, err, c.refusal)
			}
			continue
		}
		if err != nil || plan.rotates != c.rotates || (plan.waiting == "") != (c.waiting == "") || !strings.Contains(plan.waiting, c.waiting) {
			t.Errorf("%s: got %+v, %v", name, plan, err)
		}
	}
}

func TestOnlyASweepEndsTheClearPoints(t *testing.T) {
	from7, from9 := archive.ClearPoints{Next: 7}, archive.ClearPoints{Next: 9}
	for name, c := range map[string]struct {
		facts clearFacts
		want  archive.ClearPoints
	}{
		"encrypted from the start": {facts: clearFacts{next: from9}},
		"still rewriting":          {facts: clearFacts{baseWasClear: true, next: from9, nextIsClear: true}},
		"just rewritten":           {facts: clearFacts{baseWasClear: true, next: from9, keptFrom: 8}, want: from9},
		"a clear point is kept":    {facts: clearFacts{base: from7, next: from9, keptFrom: 6}, want: from7},
		"all are swept":            {facts: clearFacts{base: from7, next: from9, keptFrom: 7}},
	} {
		if got := clearPoints(c.facts); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
