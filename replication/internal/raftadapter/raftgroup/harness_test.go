package raftgroup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/timeouts"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// testGroup is the partition of the tests.
var testGroup = transport.GroupID{Topic: segment.TopicID{1, 2, 3, 0x40, 5, 6, 7, 8, 0x80}, Partition: 7}

// quiet is a logger that says nothing.
var quiet = slog.New(slog.DiscardHandler)

// testID is the server id of a node's replica in the tests.
func testID(node metadata.NodeID) raft.ServerID { return ServerID(node, 0xa0+uint64(node)) }

// member is one replica with a real raft instance.
type member struct {
	t        *testing.T
	node     metadata.NodeID
	server   Server
	router   *Router
	log      *memLog
	stable   *raft.InmemStore
	beats    *Heartbeats  // if set, the transport keeps raft's time
	syncTime atomic.Int64 // of each term that it stores
	// links, if set, lets it pipeline; disk then stands between raft and the log.
	links *pipeline.Links
	disk  *pipelineDisk
	// catchup is Config.Catchup. It needs links.
	catchup *Catchup
	// catchupIn is what Config.CatchupIn returns.
	catchupIn *rate.Limiter
	// admitLeader is Config.AdmitLeader, from the next start.
	admitLeader func(context.Context, metadata.NodeID) error
	// Of the running instance.
	facade  *Transport
	machine *machine
	raft    *raft.Raft
}

type slowStable struct {
	raft.StableStore
	syncTime *atomic.Int64
}

func (s slowStable) SetUint64(key []byte, value uint64) error {
	if d := s.syncTime.Load(); d > 0 {
		<-time.After(time.Duration(d))
	}
	return s.StableStore.SetUint64(key, value)
}

// group is three replicas of one partition.
type group struct {
	t       *testing.T
	network *fakeNetwork
	members []*member
}

// commitTimeout of the tests is so long that what a follower hears sooner comes
// from elsewhere.
const commitTimeout = 30 * time.Second

// raftSettings are those of docs/internals/raft.md#adapters.
func raftSettings(id raft.ServerID) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = id
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = time.Second, time.Second, time.Second
	c.CommitTimeout = commitTimeout
	c.MaxAppendEntries = 256
	c.BatchApplyCh = true
	c.TrailingLogs, c.SnapshotThreshold, c.SnapshotInterval = math.MaxUint64, math.MaxUint64, 24*time.Hour
	c.NoSnapshotRestoreOnStart = true
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	c.Logger = hclog.NewNullLogger()
	return c
}

// Snapshot implements raft.FSM.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("no snapshots") }

// Restore implements raft.FSM.
func (m *machine) Restore(r io.ReadCloser) error { return errors.New("no snapshots") }

// testConfiguration has voters on nodes 1 to n.
func testConfiguration(n int) (c raft.Configuration) {
	for i := 1; i <= n; i++ {
		id := testID(metadata.NodeID(i))
		c.Servers = append(c.Servers, raft.Server{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)})
	}
	return c
}

// newMember makes a replica, not started.
func newMember(t *testing.T, node metadata.NodeID, server Server) *member {
	m := &member{t: t, node: node, server: server, log: &memLog{}, stable: raft.NewInmemStore()}
	m.router = NewRouter(RouterConfig{Server: server})
	return m
}

// start runs a new raft instance on the log as it is.
func (m *member) start() {
	m.t.Helper()
	var err error
	var clock *timeouts.Group
	settings, logs := raftSettings(testID(m.node)), raft.LogStore(m.log)
	if m.beats != nil {
		clock = &timeouts.Group{Election: time.Second, Lease: testLease, Commit: time.Second, LastTerm: func() segment.Term {
			var last raft.Log
			m.log.GetLog(uint64(m.log.last()), &last)
			return segment.Term(last.Term)
		}}
		settings.CommitTimeout, logs = clock.Commit, clock.TakeOver(settings, logs)
	}
	config := Config{Group: testGroup, LocalID: testID(m.node), Network: m.server, Source: m.log, Logger: quiet, MaxEntriesBytes: 64 << 10,
		Heartbeats: m.beats, Timeouts: clock, AdmitLeader: m.admitLeader}
	if m.links != nil {
		config.Links, config.Behind, config.AwaitSync = m.links, m.disk.behind, m.disk.awaitSync
		config.Admit, config.Catchup = m.disk.admit, m.catchup
		config.CatchupIn = func(metadata.NodeID) *rate.Limiter { return m.catchupIn }
		logs = m.disk
	}
	m.facade, err = NewTransport(config)
	if err != nil {
		m.t.Fatal(err)
	}
	if err := m.router.Register(m.facade); err != nil {
		m.t.Fatal(err)
	}
	m.machine = &machine{log: m.log, moved: m.facade.CommitMoved}
	m.raft, err = raft.NewRaft(settings, m.machine, logs, slowStable{m.stable, &m.syncTime}, raft.NewDiscardSnapshotStore(), clock.Wrap(m.facade))
	if err != nil {
		m.t.Fatal(err)
	}
	m.facade.Bind(m.raft)
}

// stop ends the instance in the order that the design asks for.
func (m *member) stop() {
	m.t.Helper()
	done := m.raft.Shutdown()
	m.facade.Close()
	if err := done.Error(); err != nil {
		m.t.Errorf("shutdown: %v", err)
	}
	if m.machine.fault != nil {
		m.t.Error(m.machine.fault)
	}
}

// announce tells the other members that this one's instance has started.
func (m *member) announce(others ...*member) {
	for _, other := range others {
		if other != m {
			m.router.Announce(m.t.Context(), other.node, GroupUp{Group: testGroup, Replica: testID(m.node)})
		}
	}
}

// bootstrap gives a replica the group's first configuration.
func (m *member) bootstrap(voters int) {
	m.t.Helper()
	err := raft.BootstrapCluster(raftSettings(testID(m.node)), m.log, m.stable, raft.NewDiscardSnapshotStore(), nil, testConfiguration(voters))
	if err != nil {
		m.t.Fatal(err)
	}
}

// newGroup starts three replicas over a fake network; stop it before the test
// ends.
func newGroup(t *testing.T, prepare ...func(*member)) *group {
	g := &group{t: t, network: newFakeNetwork(t)}
	for node := metadata.NodeID(1); node <= 3; node++ {
		m := newMember(t, node, g.network.node(node))
		m.bootstrap(3)
		for _, f := range prepare {
			f(m)
		}
		g.members = append(g.members, m)
	}
	for _, m := range g.members {
		m.start()
	}
	return g
}

// stop ends all replicas.
func (g *group) stop() {
	g.t.Helper()
	for _, m := range g.members {
		m.stop()
		m.router.Close()
	}
	g.network.work.Wait()
}

// elect makes a replica the leader and waits until it is ready.
func (g *group) elect(i int) *member {
	g.t.Helper()
	m := g.members[i]
	if err := m.facade.Campaign(g.t.Context()); err != nil {
		g.t.Fatal(err)
	}
	eventually(g.t, 5*time.Second, "the campaigner leads", func() bool { return m.raft.State() == raft.Leader })
	if err := m.raft.Barrier(0).Error(); err != nil {
		g.t.Fatal(err)
	}
	return m
}

// propose appends n records and waits for all of them.
func (m *member) propose(from, n int) {
	m.t.Helper()
	futures := make([]raft.ApplyFuture, n)
	for i := range futures {
		futures[i] = m.raft.ApplyLog(fresh(fmt.Sprint("value ", from+i)), 0)
	}
	for i, f := range futures {
		if err := f.Error(); err != nil {
			m.t.Fatalf("record %d: %v", from+i, err)
		}
	}
}

// same checks that all replicas hold equal frames and applied the same.
func (g *group) same() {
	g.t.Helper()
	want := g.members[0]
	for _, m := range g.members[1:] {
		if m.log.last() != want.log.last() {
			g.t.Fatalf("node %d has %d entries, node %d %d", m.node, m.log.last(), want.node, want.log.last())
		}
		for i := uint64(1); i <= uint64(want.log.last()); i++ {
			if !bytes.Equal(want.log.frame(i), m.log.frame(i)) {
				g.t.Fatalf("entry %d of node %d differs:\n%s", i, m.node, cmp.Diff(want.log.frame(i), m.log.frame(i)))
			}
		}
		if !reflect.DeepEqual(want.machine.applied, m.machine.applied) {
			g.t.Fatalf("node %d applied something else:\n%s", m.node, cmp.Diff(want.machine.applied, m.machine.applied))
		}
	}
}

// level waits until every replica has applied n records.
func (g *group) level(n int, within time.Duration) {
	g.t.Helper()
	eventually(g.t, within, fmt.Sprintf("all replicas have applied %d records", n), func() bool {
		for _, m := range g.members {
			if m.machine.count() != n {
				return false
			}
		}
		return true
	})
}
