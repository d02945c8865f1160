package deadletter

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOnlyTheSameCommandGoesOnWithAResend(t *testing.T) {
	interrupted := Selection{Group: "a", Filter: "timestamp < now()", Now: 1}
	progress := Progress{Offset: 9}.BeginResend(interrupted)
	progress.Resend.Next = 5

	for name, c := range map[string]struct {
		selection Selection
		wantNext  int64
	}{
		"the same, later": {Selection{Group: "a", Filter: "timestamp < now()", Now: 2}, 5},
		"another filter":  {Selection{Group: "a", Filter: "true"}, 0},
		"no filter":       {Selection{Group: "a"}, 0},
		"another group":   {Selection{Group: "b", Filter: "timestamp < now()", Now: 1}, 0},
	} {
		if next := progress.BeginResend(c.selection).Resend.Next; next != c.wantNext {
			t.Errorf("%s: it begins at %d, want %d", name, next, c.wantNext)
		}
	}
}

func TestAResendStopsAtARejectedLetter(t *testing.T) {
	// All letters have been sent before. The fourth batch has the offsets 4 to 7.
	c := &testCluster{letters: make([]testLetter, 10), maxMetadata: math.MaxInt}
	c.letters[5] = testLetter{target: 1, outcome: Rejected}
	run := Run{Cluster: c, Selection: Selection{Group: "a"}, Tally: &Tally{}, Resends: true}
	sender := run.Sender(0, Progress{Offset: 10}.BeginResend(run.Selection))

	for i, letter := range c.letters {
		record := &kgo.Record{Partition: letter.target, Offset: int64(i)}
		if sender.Add(t.Context(), Letter{Offset: record.Offset, Record: record}) != nil {
			break
		}
	}

	if stored := c.progress(); stored.Offset != 10 || stored.Resend.Next != 5 {
		t.Errorf("the progress is %+v, want the offset 10 and a Resend at 5", stored)
	}
	if run.Tally.Repeats != 2 {
		t.Errorf("%d are counted as repeats, want those at 6 and 7", run.Tally.Repeats)
	}
}

func TestPaddingLeavesRoomForAResend(t *testing.T) {
	const end = 1_000_000
	selection := Selection{Group: "a"}
	begun := Progress{Offset: end}.BeginResend(selection)

	last := begun.After(selection, end, end)
	last.Resend.Next = end
	if room, needed := len(begun.Padded(selection, end)), len(last.Metadata()); room != needed {
		t.Errorf("there is room for %d bytes, and the last commit has %d", room, needed)
	}
}
