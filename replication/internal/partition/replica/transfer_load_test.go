package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestTransferAtLoad: a transfer waits for proposals that raft has but has not appended. Otherwise
// the successor lacks an entry appended after the check of the log end and gets no vote, and the
// shutdown costs an election timeout (seen in the soak test: one SIGTERM in ten).
func TestTransferAtLoad(t *testing.T) {
	const syncTime = 2 * time.Millisecond // disks as slow as real ones
	g := newTestGroup(t)
	for _, n := range g.nodes {
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: ".log", Repeat: true, Do: func() { <-time.After(syncTime) }})
	}
	w := startWorkload(g, 4, 2)
	began := time.Now()
	for found := 0; found < 20; {
		if time.Since(began) > testutil.Timeout {
			t.Fatalf("a successor was found %d times in %v", found, testutil.Timeout)
		}
		w.progress(20)
		n := g.leader()
		p := n.partition
		in, role := p.current(), p.Leadership()
		if in == nil || !role.Leader {
			continue
		}
		testutil.Must(t, p.holdQueue(t.Context()))
		successor, err := p.awaitSuccessor(t.Context(), in, raftutil.NoLeader, n.mux.Up)
		end := p.Log().LastIndex()
		match := in.transport.Matches(role.Term)[successor]
		if err == nil {
			<-time.After(5 * syncTime) // what raft had would be in the log now
		}
		later, still := p.Log().LastIndex(), p.Leadership() == role
		p.releaseQueue()
		switch {
		case !still, errors.Is(err, ErrNoSuccessor): // the machine is busy
		case err != nil:
			t.Fatal(err)
		case match.Index < end || later != end:
			t.Fatalf("%s holds all up to entry %d and is to succeed; the log ended at %d, and then at %d", successor, match.Index, end, later)
		default:
			found++
		}
	}
	w.finish()
}
