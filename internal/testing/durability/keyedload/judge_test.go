package keyedload

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const legal, illegal = "<nil>", "not linearizable"

// Each history begins with an append of "a" at offset 7.
func TestJudgeKey(t *testing.T) {
	for name, c := range map[string]struct {
		ops  []operation
		log  []stored
		want string
	}{
		"one rival wins":         {[]operation{{passed, 3, 6, 7, "b", 8}, {conflict, 4, 5, 8, "c", 0}}, []stored{{3, 8}}, legal},
		"both win":               {[]operation{{passed, 3, 6, 7, "b", 8}, {passed, 4, 5, 7, "c", 9}}, []stored{{3, 8}, {4, 9}}, illegal},
		"a stale read":           {[]operation{{got, 3, 4, absent, "", 0}}, nil, illegal},
		"a wrong value":          {[]operation{{got, 3, 4, 7, "b", 0}}, nil, illegal},
		"a late tombstone":       {[]operation{{unknown, 3, 4, 7, "", 0}, {got, 5, 6, 7, "a", 0}, {got, 7, 8, absent, "", 0}}, []stored{{3, 8}}, legal},
		"an unknown one is gone": {[]operation{{unknown, 3, 4, 7, "b", 0}, {got, 5, 6, 7, "a", 0}}, nil, legal},
		"a conflict with that":   {[]operation{{unknown, 3, 4, 7, "b", 0}, {conflict, 5, 6, 8, "c", 0}}, nil, illegal},
		"a lost append":          {[]operation{{passed, 3, 4, 7, "b", 8}}, nil, "the log lacks"},
		"a stored conflict":      {[]operation{{conflict, 3, 4, 7, "b", 0}}, []stored{{3, 8}}, "rejected"},
		"a duplicate":            {nil, []stored{{1, 8}}, "one append"},
	} {
		err := judgeKey(append(c.ops, operation{passed, 1, 2, absent, "a", 7}), append([]stored{{1, 7}}, c.log...))
		if !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
}

// The key gets "a" at offset 7, a tombstone at 8 and "b" at 9. An append of "lost" was not committed.
func TestJudgeStaleReads(t *testing.T) {
	const uncommitted, tooOld = "a stale read returned what was not committed", "a stale read missed a write"
	ops := []operation{{call: 1, value: "a"}, {call: 3}, {call: 5, value: "lost"}, {call: 7, value: "b"}}
	log := []stored{{call: 1, offset: 7}, {call: 3, offset: 8}, {call: 7, offset: 9}}

	for name, c := range map[string]struct {
		read staleRead
		want string
	}{
		"the newest record":            {staleRead{version: 9, value: "b", required: 9, back: 8}, legal},
		"it misses the last second":    {staleRead{version: 7, value: "a", required: 7, back: 8}, legal},
		"it misses the first write":    {staleRead{version: absent, required: absent, back: 2}, legal},
		"the tombstone":                {staleRead{version: absent, required: 8, back: 8}, legal},
		"a record that was truncated":  {staleRead{version: 9, value: "lost", required: absent, back: 8}, uncommitted},
		"a record at another offset":   {staleRead{version: 8, value: "b", required: absent, back: 8}, uncommitted},
		"a record that was sent later": {staleRead{version: 9, value: "b", required: absent, back: 6}, uncommitted},
		"it misses an older tombstone": {staleRead{version: 7, value: "a", required: 8, back: 8}, tooOld},
		"absent after an older write":  {staleRead{version: absent, required: 9, back: 8}, tooOld},
		"absent before it was deleted": {staleRead{version: absent, required: 7, back: 2}, tooOld},
	} {
		err := judgeStaleReads([]staleRead{c.read}, ops, log)
		if !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
}

func TestJudgeDeliveries(t *testing.T) {
	p := plan{map[string]int64{"a": 5, "b": 5, "c": 6}, true}
	for values, want := range map[string]string{"a": legal, "": "lost", "aa": "duplicated", "ab": "duplicated", "c": "early", "d": "revived"} {
		var arrived []*kgo.Record
		for _, value := range []byte(values) {
			arrived = append(arrived, &kgo.Record{Value: []byte{value}, Timestamp: time.UnixMilli(5)})
		}
		if err := p.judge(arrived); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", values, err, want)
		}
	}
}
