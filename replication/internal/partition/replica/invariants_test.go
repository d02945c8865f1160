package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/invariants"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

var (
	checkedID = raftgroup.ServerID(1, 0x11)
	secondID  = raftgroup.ServerID(2, 0x22)
	thirdID   = raftgroup.ServerID(3, 0x33)
)

// checkedReplica stores what raft would, for one of three voters in term 5.
type checkedReplica struct {
	*checker
	t       *testing.T
	members []raft.ServerID
	reports []string
}

func newCheckedReplica(t *testing.T) *checkedReplica {
	l, err := log.Create(log.Options{FS: crashfs.New(1), Dir: "/replica", Identity: log.Identity{Topic: "events", Incarnation: 0x11}})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, l.Close()) })
	p := &Replica{config: Config{Local: checkedID}}
	p.log.Store(l)

	r := &checkedReplica{checker: newChecker(p), t: t, members: []raft.ServerID{checkedID, secondID, thirdID}}
	r.voters = func() ([]raft.ServerID, bool) { return r.members, true }

	before := invariants.OnViolation
	invariants.OnViolation = func(report string) { r.reports = append(r.reports, report) }
	t.Cleanup(func() { invariants.OnViolation = before })

	r.enter(5)
	return r
}

func (r *checkedReplica) enter(term uint64) {
	testutil.Must(r.t, checkedVotes{raft.NewInmemStore(), r.checker}.SetUint64(votes.KeyCurrentTerm, term))
}

func (r *checkedReplica) vote(candidate raft.ServerID) {
	testutil.Must(r.t, checkedVotes{raft.NewInmemStore(), r.checker}.Set([]byte("LastVoteCand"), []byte(candidate)))
}

func (r *checkedReplica) appendAsLeader(term uint64) {
	r.storing(&raft.Log{Term: term, AppendedAt: time.Now()})
}

func (r *checkedReplica) appendAsFollower(term uint64) { r.storing(&raft.Log{Term: term}) }

// lead wins the election of term 5.
func (r *checkedReplica) lead() {
	r.vote(checkedID)
	r.appendAsLeader(5)
}

func (r *checkedReplica) beginProbation() { r.replica.probation.since.Store(4) }

// resignAndTake resigns term 5, and stores a batch that was offered some time after that.
func (r *checkedReplica) resignAndTake(after time.Duration) {
	now := time.Now()
	r.resigned.Store(&resignation{term: 5, at: now})
	r.proposalStored(&Proposal{offered: now.Add(after)})
}

func TestEachInvariantFires(t *testing.T) {
	for rule, breaks := range map[string]func(*checkedReplica){
		"the term never goes back":            func(r *checkedReplica) { r.enter(4) },
		"a term is stored before its entries": func(r *checkedReplica) { r.appendAsFollower(6) },
		"a leader has voted for itself":       func(r *checkedReplica) { r.appendAsLeader(5) },
		"a replica votes for one candidate in a term": func(r *checkedReplica) {
			r.vote(secondID)
			r.vote(thirdID)
		},
		"a replica on probation grants no vote": func(r *checkedReplica) {
			r.beginProbation()
			r.vote(secondID)
		},
		"a term has one leader": func(r *checkedReplica) {
			r.lead()
			r.appendAsFollower(5)
		},
		"a leader appends in its current term": func(r *checkedReplica) {
			r.lead()
			r.enter(6)
			r.appendAsLeader(5)
		},
		"only a voter leads": func(r *checkedReplica) {
			r.members = []raft.ServerID{secondID, thirdID}
			r.lead()
		},
		"a replica on probation leads only as the sole voter": func(r *checkedReplica) {
			r.beginProbation()
			r.lead()
		},
		"a leader that has resigned takes no more batches": func(r *checkedReplica) {
			r.lead()
			r.resignAndTake(time.Second)
		},
	} {
		t.Run(rule, func(t *testing.T) {
			r := newCheckedReplica(t)
			breaks(r)
			if len(r.reports) != 1 || !strings.Contains(r.reports[0], rule+": partition events/0, broker 1,") {
				t.Errorf("got the violations %q", r.reports)
			}
		})
	}
}

func TestExceptionsBreakNoInvariant(t *testing.T) {
	for name, does := range map[string]func(*checkedReplica){
		"a vote is repeated": func(r *checkedReplica) {
			r.vote(secondID)
			r.vote(secondID)
		},
		"the sole voter leads on probation": func(r *checkedReplica) {
			r.members = []raft.ServerID{checkedID}
			r.beginProbation()
			r.lead()
		},
		"a vote was let in while the longest log was known": func(r *checkedReplica) {
			r.beginProbation()
			r.probationEased.Store(true)
			r.vote(secondID)
		},
		"a leader removes itself": func(r *checkedReplica) {
			r.lead()
			r.members = []raft.ServerID{secondID, thirdID}
			r.appendAsLeader(5)
		},
		"raft had a batch before the resignation": func(r *checkedReplica) {
			r.lead()
			r.resignAndTake(-time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCheckedReplica(t)
			does(r)
			if len(r.reports) > 0 {
				t.Errorf("got the violations %q", r.reports)
			}
		})
	}
}

func TestOnlyABuildWithTheTagWatchesRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		leader := g.leader().partition
		term, local := uint64(leader.Leadership().Term), leader.ServerID()
		g.stop()

		if !invariants.Enabled {
			if leader.checker != nil {
				t.Error("the replica has a checker")
			}
			return
		}

		want := storedState{term: term, voteTerm: term, candidate: local, ledTerm: term}
		if got := leader.checker.stored; got != want {
			t.Errorf("the checker saw %+v, want %+v", got, want)
		}
	})
}
