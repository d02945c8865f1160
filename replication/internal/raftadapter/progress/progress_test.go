package progress

import (
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
)

// A step is one transition.
type step func(*Progress)

func acknowledges(index segment.Index) step {
	return func(p *Progress) { p.Acknowledge(Acknowledgement{Index: index, Term: 1, Commit: commit}, now) }
}

func lacks(index segment.Index) step {
	return func(p *Progress) { p.RejectEntry(index, now) }
}

func TestTransitions(t *testing.T) {
	var (
		leaves         step = (*Progress).Leave
		returns        step = (*Progress).Return
		restarts       step = (*Progress).ForgetCommit
		takesHeartbeat step = func(p *Progress) { p.AcceptLeader(now) }
	)

	cases := map[string]struct {
		steps         []step
		state         State
		index, commit segment.Index
	}{
		"a heartbeat proves no match":          {[]step{takesHeartbeat}, Probing, 0, 0},
		"a rejection proves no match":          {[]step{lacks(5)}, Probing, 0, 0},
		"an acknowledgement bounds the commit": {[]step{acknowledges(5)}, Replicating, 5, 5},
		"an earlier entry lowers nothing":      {[]step{acknowledges(last), acknowledges(5)}, Replicating, last, commit},
		"it lacks a later entry":               {[]step{acknowledges(5), lacks(6)}, Replicating, 5, 5},
		"it has lost an entry":                 {[]step{acknowledges(5), lacks(5)}, Probing, 0, 0},
		"it restarts":                          {[]step{acknowledges(5), restarts}, Replicating, 5, 0},
		"a heartbeat does not end Away":        {[]step{acknowledges(5), leaves, takesHeartbeat}, Away, 5, 5},
		"a late response does not end Away":    {[]step{leaves, acknowledges(5)}, Away, 5, 5},
		"it returns with its match":            {[]step{acknowledges(5), leaves, returns}, Replicating, 5, 5},
		"it returns without a match":           {[]step{leaves, returns}, Probing, 0, 0},
		"a rejection ends Away":                {[]step{acknowledges(5), leaves, lacks(6)}, Replicating, 5, 5},
		"it returns, and has lost an entry":    {[]step{acknowledges(5), leaves, lacks(5)}, Probing, 0, 0},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			var p Progress
			for _, step := range c.steps {
				step(&p)
			}

			m := p.Match()
			if m.State != c.state || m.Index != c.index || p.Commit() != c.commit {
				t.Errorf("state %d, index %d, commit %d; want %d, %d, %d", m.State, m.Index, p.Commit(), c.state, c.index, c.commit)
			}
		})
	}
}

func TestFollowerIsCaughtUpAsOfTheSampleThatItReaches(t *testing.T) {
	var p Progress
	sent := now.Add(-time.Second)
	p.Send(10, sent)
	p.Send(20, now)

	acknowledges(9)(&p)
	if at := p.Match().CaughtUpAt; !at.IsZero() {
		t.Errorf("without the sampled entry it was caught up at %v", at)
	}

	acknowledges(10)(&p)
	p.CompareWithLeader(20, now)
	if at := p.Match().CaughtUpAt; !at.Equal(sent) {
		t.Errorf("with the sampled entry it was caught up at %v, want %v", at, sent)
	}

	acknowledges(20)(&p)
	p.CompareWithLeader(20, now)
	if at := p.Match().CaughtUpAt; !at.Equal(now) {
		t.Errorf("with the whole log it was caught up at %v, want %v", at, now)
	}
}

func TestThrottlingEndsAtALowerLagThanItStarts(t *testing.T) {
	var c Catchup
	for i, request := range []struct {
		lag       int64
		throttled bool
	}{{FarBehind, false}, {FarBehind + 1, true}, {CloseBehind + 1, true}, {CloseBehind, false}, {CloseBehind + 1, false}} {
		if got := c.Measure(1, request.lag); got != request.throttled {
			t.Errorf("request %d, with a lag of %d: throttled is %v", i, request.lag, got)
		}
	}
}

func TestFollowerThatLostEntriesWhileAwayMustGetWhatItMissed(t *testing.T) {
	var p Progress
	acknowledges(10)(&p)
	p.Send(12, now.Add(-time.Second))
	p.Leave()

	// The leader's log has grown to 20 meanwhile.
	lacks(10)(&p)
	p.Send(20, now)

	acknowledges(12)(&p)
	if p.Match().InSyncForClients(now) {
		t.Error("it is in sync with only what the leader had before it left")
	}

	acknowledges(20)(&p)
	if !p.Match().InSyncForClients(now) {
		t.Error("it is not in sync with the whole log")
	}
}
