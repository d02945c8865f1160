package raftgroup

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// pipelineDisk is a member's log store. It reports a leader's entries as the broker's store does.
type pipelineDisk struct {
	*memLog
	member *member

	syncTime    atomic.Int64 // of a follower's append
	syncs       atomic.Int64
	full        atomic.Bool
	syncedUntil atomic.Pointer[time.Time] // when the leader's sync ends, if it takes any time
}

// StoreLogs implements raft.LogStore.
func (d *pipelineDisk) StoreLogs(entries []*raft.Log) error {
	proposed := len(entries[0].Extensions) > 0
	d.syncs.Add(1)
	wait(time.Duration(d.syncTime.Load()))

	err := d.memLog.StoreLogs(entries)
	if err == nil && proposed {
		d.member.facade.EntriesStored(segment.Index(d.last()))
	}
	return err
}

// admit is Config.Admit.
func (d *pipelineDisk) admit([]*raft.Log, bool) (stored func(), ok bool) {
	return func() {}, !d.full.Load()
}

// behind is Config.Behind.
func (d *pipelineDisk) behind(index segment.Index) (bytes int64) {
	for i := int(index) + 1; i <= d.last(); i++ {
		bytes += int64(len(d.frame(uint64(i))))
	}
	return bytes
}

// awaitSync is Config.AwaitSync. The sync covers the log's last entry.
func (d *pipelineDisk) awaitSync(_ context.Context, through segment.Index) error {
	until := d.syncedUntil.Load()
	if until != nil && int(through) >= d.last() {
		wait(time.Until(*until))
	}
	return nil
}

// wait lets a time of the bubble pass.
func wait(d time.Duration) {
	if d > 0 {
		<-time.After(d)
	}
}

// sendCall makes a call that a pipelineFault has been asked about.
type sendCall func() ([]byte, error)

// pipelineFault stands in for the leader's pipelined call of that number, from 1, to a node.
type pipelineFault func(to metadata.NodeID, number int, send sendCall) ([]byte, error)

// distantNode is a node whose calls take a round trip, and whose pipelined calls can go wrong.
type distantNode struct {
	Server

	mu         sync.Mutex
	roundTrips map[metadata.NodeID]time.Duration
	fault      pipelineFault
	pipelined  map[metadata.NodeID]int // calls so far
	sentBytes  map[metadata.NodeID]int64
	inFlight   int // pipelined calls
	mostAtOnce int
}

// Call implements Network.
func (n *distantNode) Call(ctx context.Context, to metadata.NodeID, class transport.Class, method transport.Method, body ...[]byte) ([]byte, error) {
	n.mu.Lock()
	oneWay, fault := n.roundTrips[to]/2, n.fault
	n.sentBytes[to] += transport.TotalLength(body)
	n.mu.Unlock()

	send := func() ([]byte, error) {
		wait(oneWay)
		defer wait(oneWay)
		return n.Server.Call(ctx, to, class, method, body...)
	}
	if method != transport.MethodRaftAppendPipelined {
		return send()
	}

	number := n.beginPipelined(to)
	defer n.endPipelined()
	if fault == nil {
		return send()
	}
	return fault(to, number, send)
}

func (n *distantNode) beginPipelined(to metadata.NodeID) (number int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pipelined[to]++
	n.inFlight++
	n.mostAtOnce = max(n.mostAtOnce, n.inFlight)
	return n.pipelined[to]
}

func (n *distantNode) endPipelined() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.inFlight--
}

// change changes the node under its lock.
func (n *distantNode) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// pipelinedTo returns the number of pipelined calls to a node so far.
func (n *distantNode) pipelinedTo(to metadata.NodeID) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.pipelined[to]
}

// distantGroup is led by node 1. All times are those of a synctest bubble.
type distantGroup struct {
	*group
	leader  *distantNode
	links   *pipeline.Links // the leader's
	budget  *rate.Limiter   // of its catch-up
	written int
}

// withDistantGroup runs a test on a group whose leader has these round trips to nodes 2 and 3.
func withDistantGroup(t *testing.T, second, third time.Duration, test func(*testing.T, *distantGroup)) {
	synctest.Test(t, func(t *testing.T) {
		g := newDistantGroup(t, pipeline.NewLinks(transport.DefaultPeerMemory), second, third)
		defer wait(time.Minute) // for the calls that still travel
		defer g.stop()

		test(t, g)
	})
}

// newDistantGroup starts a group in a bubble. Its leader may share its links with those of others.
func newDistantGroup(t *testing.T, links *pipeline.Links, second, third time.Duration) *distantGroup {
	g := &distantGroup{links: links, budget: rate.NewLimiter(rate.Inf, 64<<10), leader: &distantNode{
		roundTrips: map[metadata.NodeID]time.Duration{2: second, 3: third},
		pipelined:  map[metadata.NodeID]int{},
		sentBytes:  map[metadata.NodeID]int64{},
	}}
	g.group = newGroup(t, g.prepare)

	g.elect(0)
	wait(2 * max(second, third))
	return g
}

// prepare makes a member pipeline, over links that have seen timely responses.
func (g *distantGroup) prepare(m *member) {
	m.links = pipeline.NewLinks(transport.DefaultPeerMemory)
	m.disk = &pipelineDisk{memLog: m.log, member: m}
	m.catchupIn = rate.NewLimiter(rate.Inf, 64<<10)
	if m.node != 1 {
		return
	}

	g.leader.Server = m.server
	m.server = g.leader
	m.links = g.links
	m.catchup = NewCatchup(g.budget)
	for node, roundTrip := range g.leader.roundTrips {
		m.links.To(node).NotePing(roundTrip, time.Now())
		m.links.To(node).NoteResponse(pipeline.MaxLinkBytes, time.Now(), time.Now())
	}
}

// onlySecond cuts node 3 off, so that each commit depends on node 2.
func (g *distantGroup) onlySecond() { g.network.isolate(3, false) }

// setFault decides the leader's pipelined calls from now on.
func (g *distantGroup) setFault(fault pipelineFault) {
	g.leader.change(func() { g.leader.fault = fault })
}

// write proposes records of a size at an interval, and returns how long each took to commit. It
// fails the test if a record commits that no follower has.
func (g *distantGroup) write(records, size int, interval time.Duration) []time.Duration {
	took := make([]time.Duration, records)
	var commits sync.WaitGroup
	for i := range records {
		began := time.Now()
		future := g.members[0].raft.ApplyLog(fresh(strings.Repeat("x", size)), 0)
		commits.Go(func() {
			g.checkCommit(future)
			took[i] = time.Since(began)
		})
		wait(interval)
	}

	commits.Wait()
	g.written += records
	return took
}

// checkCommit waits for a record's commit, which needs a follower that has the record.
func (g *distantGroup) checkCommit(future raft.ApplyFuture) {
	err := future.Error()
	if err != nil {
		g.t.Errorf("a record failed: %v", err)
		return
	}

	held := max(g.members[1].log.last(), g.members[2].log.last())
	if future.Index() > uint64(held) {
		g.t.Errorf("entry %d is committed, and the followers have %d", future.Index(), held)
	}
}

// converge heals the network, and checks that all replicas come to hold the same.
func (g *distantGroup) converge() {
	g.t.Helper()
	g.network.isolate(3, true)
	g.level(g.written, 20*time.Second)
	g.same()
}

// wantAtMost fails the test if a commit took longer than the limit.
func wantAtMost(t *testing.T, took []time.Duration, limit time.Duration) {
	t.Helper()
	longest := slices.Max(took)
	if longest > limit {
		t.Errorf("commit %d of %d took %v, want at most %v", slices.Index(took, longest), len(took), longest, limit)
	}
}
