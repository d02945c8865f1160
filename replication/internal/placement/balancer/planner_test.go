package balancer

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/health/verdict"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// shelf is a cluster of which only the metadata are there, and a rebalancer at work on it.
type shelf struct {
	*testing.T
	state  *metadata.State
	index  uint64
	now    time.Time
	ran    time.Duration // how long the process has run
	down   map[metadata.NodeID]bool
	behind map[metadata.NodeID]bool // its replicas are
	r      planner

	downFor              map[metadata.NodeID]time.Duration
	impaired, unmeasured metadata.NodeID
	racks                string // a letter or "-" for each broker, or empty
	// Each replica takes partitionBytes of a volume of volumeBytes, beside the foreign bytes there.
	partitionBytes int64
	foreign        map[metadata.NodeID]int64
}

// newShelf returns a cluster that was bootstrapped by so many brokers.
func newShelf(t *testing.T, brokers int, config policies.Rebalance) *shelf {
	return newRackedShelf(t, brokers, config, "")
}

const volumeBytes = 100 << 20

func newRackedShelf(t *testing.T, brokers int, config policies.Rebalance, racks string) *shelf {
	s := &shelf{T: t, state: metadata.NewState(), now: time.Now(), down: map[metadata.NodeID]bool{}, behind: map[metadata.NodeID]bool{}}
	s.r = planner{Rebalance: config, leader: s.leader, size: func(transport.GroupID) (int64, bool) { return s.partitionBytes, true }}
	s.r.awake = func() time.Duration { return s.ran }
	s.downFor, s.foreign, s.racks = map[metadata.NodeID]time.Duration{}, map[metadata.NodeID]int64{}, racks
	s.apply(&metadata.BootstrapCluster{ClusterID: "c", Founders: uint32(brokers)})
	s.apply(&metadata.SetLevel{Level: metadata.MinLevel})
	for n := range brokers {
		s.register(metadata.NodeID(n + 1))
	}
	s.apply(&metadata.EndBootstrap{})
	return s
}

func (s *shelf) apply(cmd metadata.Command) {
	s.Helper()
	b, err := metadata.EncodeCommand(metadata.Origin{}, cmd)
	testutil.Must(s, err)
	s.index++
	result, err := s.state.Apply(s.index, b)
	testutil.Must(s, err, result.Err())
}

func (s *shelf) register(n metadata.NodeID) {
	cmd := &metadata.RegisterBroker{Node: n, Incarnation: metadata.Incarnation(n), Start: 1, Session: 1, Version: metadata.JoinVersion("test", metadata.NewestLevel)}
	if s.racks != "" {
		cmd.Rack = strings.Trim(s.racks[n-1:n], "-")
	}
	s.apply(cmd)
}

// observe returns the state of the brokers after some more time.
func (s *shelf) observe(passed time.Duration) (all []brokerState) {
	for b := range s.state.View().Brokers() {
		n := b.Node
		s.downFor[n] += passed
		if !s.down[n] {
			s.downFor[n] = 0
		}

		v := verdict.Verdict{Brokers: map[metadata.NodeID]verdict.Standing{n: {DownFor: s.downFor[n]}}}
		all = append(all, brokerState{
			node: n, up: !s.down[n], drained: b.Drained, gone: v.Gone(b, s.r.ReplaceAfter), impaired: n == s.impaired, volume: s.volume(n),
			unmeasured: n == s.unmeasured,
		})
	}
	return all
}

func (s *shelf) volume(n metadata.NodeID) verdict.Volume {
	free := volumeBytes - s.foreign[n] - int64(s.counts()[n])*s.partitionBytes
	return verdict.Volume{Size: volumeBytes, Free: free, Full: free < volumeBytes/20}
}

func (s *shelf) create(name string, partitions int, nodes ...metadata.NodeID) segment.TopicID {
	topic := &metadata.CreateTopic{Name: name, ID: segment.NewTopicID(), Internal: name[0] == '_'}
	for p := range partitions {
		var replicas []metadata.Replica
		for i := range nodes {
			n := nodes[(p+i)%len(nodes)]
			replicas = append(replicas, metadata.Replica{Node: n, Incarnation: uint64(datadir.NewIncarnation()), NodeIncarnation: metadata.Incarnation(n)})
		}
		topic.Partitions = append(topic.Partitions, metadata.Partition{Replicas: replicas, Automatic: name != "manual"})
	}
	s.apply(topic)
	return topic.ID
}

// leader says that every partition is led by its first replica that is there.
func (s *shelf) leader(id segment.TopicID, partition int32) (info leaders.Info, known bool) {
	topic, _ := s.state.View().Topic(id)
	info.Node = raftutil.NoLeader
	for _, r := range topic.Partitions[partition].Replicas {
		if s.down[r.Node] || s.behind[r.Node] {
			continue
		}
		if info.Node == raftutil.NoLeader {
			info.Node = r.Node
		}
		info.InSync = append(info.InSync, r.Node)
	}
	return info, true
}

// check advances the clock by passed, runs the planner and starts its moves, as a Rebalancer would.
// It returns the moves that were started.
func (s *shelf) check(passed time.Duration) (begun []string) {
	s.Helper()
	s.now = s.now.Add(passed)
	s.ran += min(passed, rebalanceInterval) // A check that comes later follows a pause.
	view := s.state.View()
	moves, filled := s.r.check(view, s.observe(passed), s.now)
	for _, b := range filled {
		s.apply(&metadata.InitialRebalanceDone{Node: b.Node, Incarnation: b.Incarnation})
		begun = append(begun, fmt.Sprintf("%d is filled", b.Node))
	}
	for _, m := range moves {
		topic, _ := view.Topic(m.Topic)
		s.apply(m.command(view))
		s.r.inFlight[transport.GroupID{Topic: m.Topic, Partition: m.Partition}] = m
		begun = append(begun, fmt.Sprintf("%s/%d to %v", topic.Name, m.Partition, m.Nodes))
	}
	return begun
}

// none requires that nothing is begun for so many seconds.
func (s *shelf) none(seconds int, why string) {
	s.Helper()
	for i := range seconds {
		if begun := s.check(time.Second); len(begun) > 0 {
			s.Fatalf("%s, and after %d s it is: %v", why, i+1, begun)
		}
	}
}

// settle makes every move come to its end.
func (s *shelf) settle() {
	for topic := range s.state.View().Topics() {
		for i, p := range topic.Partitions {
			if !p.IsSettled() {
				s.apply(&metadata.ReplicasLeft{Topic: topic.ID, Partition: int32(i), Changed: p.Changed})
			}
		}
	}
}

func (s *shelf) counts() map[metadata.NodeID]int { return s.state.View().ReplicaCounts() }

var fillSoon = policies.Rebalance{Fill: true, InternalFactor: 3, Quiet: 10 * time.Second, Bytes: 1 << 30}

// TestNewBrokerGetsItsShare, a few partitions at a time, after a while of quiet, and once.
func TestNewBrokerGetsItsShare(t *testing.T) {
	s := newShelf(t, 3, fillSoon)
	s.create("t", 12, 1, 2, 3)
	s.none(30, "nobody is new")
	s.register(4)
	s.none(9, "it is new for 9 s")
	total := 0
	for {
		begun := s.check(time.Second)
		if slices.Contains(begun, "4 is filled") {
			break
		}
		if len(s.r.inFlight) > rebalanceParallel {
			t.Fatalf("%d at a time", len(s.r.inFlight))
		}
		if total += len(begun); total > 30 {
			t.Fatal("no end")
		}
		if len(s.r.inFlight) == rebalanceParallel {
			s.none(5, "others are under way")
			s.settle()
		}
		if len(begun) == 0 {
			s.settle()
		}
	}
	if counts := s.counts(); counts[4] != 9 || s.state.View().PreferredLeaders()[4] != 3 {
		t.Errorf("replicas by broker: %v, preferred leaders: %v", counts, s.state.View().PreferredLeaders())
	}
	// What is changed by people stays.
	topic, _ := s.state.View().TopicNamed("t")
	for p := range topic.Partitions {
		now, _ := s.state.View().Topic(topic.ID)
		s.apply(s.state.View().Reassign(now, int32(p), []metadata.NodeID{1, 2, 3}, func() uint64 { return uint64(datadir.NewIncarnation()) }))
		s.settle()
	}
	s.none(60, "it was emptied by hand")
}

// TestNothingMovesByItselfWhile something else is in flight or wrong.
func TestNothingMovesByItselfWhile(t *testing.T) {
	s := newShelf(t, 3, fillSoon)
	id := s.create("t", 12, 1, 2, 3)
	s.register(4)
	s.none(5, "it is new for 5 s")
	s.down[2] = true
	s.none(60, "a broker is down")
	s.down[2] = false
	s.none(9, "a broker was down a moment ago")
	s.behind[3] = true
	s.none(60, "partitions are under-replicated")
	s.behind[3] = false
	topic, _ := s.state.View().Topic(id)
	s.apply(s.state.View().Reassign(topic, 3, []metadata.NodeID{1, 2, 4}, func() uint64 { return uint64(datadir.NewIncarnation()) }))
	s.none(60, "somebody moves a partition")
	s.settle()
	s.check(time.Hour)
	s.none(8, "a pause of the process is no quiet")
	s.apply(&metadata.DrainBroker{Node: 4, Drained: true})
	s.none(60, "it is drained")
	s.apply(&metadata.DrainBroker{Node: 4})
	for range 20 {
		if len(s.check(time.Second)) > 0 {
			return
		}
	}
	t.Error("nothing moves when all is well")
}

// TestMovesThatAreTakenBack are not made again.
func TestMovesThatAreTakenBack(t *testing.T) {
	for _, name := range []string{"t", "__offsets"} {
		s := newShelf(t, 1, fillSoon)
		id := s.create(name, 12, 1)
		s.register(2)
		for range 30 {
			s.check(time.Second)
		}
		if len(s.r.inFlight) != rebalanceParallel {
			t.Fatalf("under way: %v", s.r.inFlight)
		}
		for p := range int32(12) {
			topic, _ := s.state.View().Topic(id)
			if change, moving := s.state.View().CancelReassignment(topic, p); moving {
				s.apply(change)
			}
		}
		s.settle()
		for range 60 {
			for _, what := range s.check(time.Second) {
				if what != "2 is filled" && name == "t" {
					t.Errorf("%s: %s", name, what)
				}
			}
		}
		topic, _ := s.state.View().Topic(id)
		for p := range topic.Partitions {
			if name != "t" && len(topic.Partitions[p].Replicas) > 1 {
				t.Errorf("%s/%d has more replicas again", name, p)
			}
		}
	}
}

// TestInternalTopicsGrow with the cluster, and users' topics do not.
func TestInternalTopicsGrow(t *testing.T) {
	s := newShelf(t, 1, policies.Rebalance{InternalFactor: 3, Quiet: 5 * time.Second, Bytes: 1 << 30})
	internal, users := s.create("__consumer_offsets", 16, 1), s.create("t", 4, 1)
	for brokers := 2; brokers <= 4; brokers++ {
		s.register(metadata.NodeID(brokers))
		for range 30 {
			s.check(time.Second)
			s.settle()
		}
		for id, want := range map[segment.TopicID]int{internal: min(brokers, 3), users: 1} {
			topic, _ := s.state.View().Topic(id)
			for i, p := range topic.Partitions {
				if len(p.Replicas) != want {
					t.Errorf("%d brokers: %s/%d has %d replicas, want %d", brokers, topic.Name, i, len(p.Replicas), want)
				}
			}
		}
	}
	if leaders := s.state.View().PreferredLeaders(); leaders[2] == 0 {
		t.Errorf("preferred leaders: %v", leaders)
	}
}

// TestInternalTopicsGrowAtOnce, whatever else is going on, but not what a client moves.
func TestInternalTopicsGrowAtOnce(t *testing.T) {
	s := newShelf(t, 1, policies.Rebalance{Fill: true, InternalFactor: 3, Quiet: time.Hour, Bytes: 1 << 30})
	internal, users := s.create("__consumer_offsets", 2, 1), s.create("t", 1, 1)
	s.register(2)
	s.register(3)
	s.behind[2] = true
	move := func(id segment.TopicID, nodes ...metadata.NodeID) {
		topic, _ := s.state.View().Topic(id)
		s.apply(s.state.View().Reassign(topic, 0, nodes, func() uint64 { return uint64(datadir.NewIncarnation()) }))
	}
	move(users, 2)
	move(internal, 2)
	if begun := s.check(time.Second); len(begun) != 1 || !strings.HasPrefix(begun[0], "__consumer_offsets/1 to ") {
		t.Errorf("begun: %v", begun)
	}
	s.settle()
	if begun := s.check(time.Second); len(begun) != 1 || !strings.HasPrefix(begun[0], "__consumer_offsets/0 to ") {
		t.Errorf("then: %v", begun)
	}
	s.settle()
	s.none(60, "the rest waits for an hour")
}

// TestDeadBrokerIsReplaced only where that is configured, and not before its time.
func TestDeadBrokerIsReplaced(t *testing.T) {
	config := fillSoon
	config.ReplaceAfter = time.Minute
	for _, configured := range []bool{false, true} {
		if !configured {
			config.ReplaceAfter = 0
		} else {
			config.ReplaceAfter = time.Minute
		}
		s := newShelf(t, 4, config)
		s.create("t", 8, 1, 2, 3, 4)
		s.create("u", 8, 1, 2, 3)
		s.down[2] = true
		s.none(59, "it is down for less than a minute")
		if !configured {
			s.none(600, "its replicas stay")
			continue
		}
		for range 60 {
			s.check(time.Second)
			s.settle()
		}
		// Those of t have no fourth broker left.
		if counts := s.counts(); counts[2] != 8 {
			t.Errorf("replicas by broker: %v", counts)
		}
	}
}

// TestDeadBrokerHoldsNothingUp: a broker was given replicas and died before it had them, by a
// move of the rebalancer's own, by a client's, or in the place of lost ones. These
// moves never come to their end. They are no reason to leave everything else as it is.
func TestDeadBrokerHoldsNothingUp(t *testing.T) {
	config := fillSoon
	config.ReplaceAfter = time.Minute
	for name, begin := range map[string]func(s *shelf, id segment.TopicID){
		"a move of its own": func(s *shelf, _ segment.TopicID) {
			s.register(5)
			for len(s.r.inFlight) < rebalanceParallel {
				s.check(time.Second)
			}
			s.down[5] = true
		},
		"somebody's move": func(s *shelf, id segment.TopicID) {
			s.register(5)
			s.apply(&metadata.InitialRebalanceDone{Node: 5, Incarnation: 5})
			topic, _ := s.state.View().Topic(id)
			s.apply(s.state.View().Reassign(topic, 0, []metadata.NodeID{1, 5, 3}, func() uint64 { return uint64(datadir.NewIncarnation()) }))
			s.down[5] = true
		},
		"lost replicas": func(s *shelf, id segment.TopicID) {
			topic, _ := s.state.View().Topic(id)
			lost, _ := topic.Partitions[0].On(2)
			s.apply(&metadata.ReplaceReplicas{Node: 2, NodeIncarnation: 2, Lost: []metadata.LostReplica{{Topic: id, Incarnation: lost.Incarnation, Successor: 0x77}}})
			s.down[2] = true
		},
	} {
		s := newShelf(t, 4, config)
		id := s.create("t", 12, 1, 2, 3)
		begin(s, id)
		for range 120 {
			s.check(time.Second)
			s.finish()
		}
		for node := range s.down {
			if count := s.counts()[node]; count > 0 {
				t.Errorf("%s: broker %d has %d replicas, two minutes after its death", name, node, count)
			}
		}
	}
}

// finish completes the moves whose target brokers are all up.
func (s *shelf) finish() {
	for topic := range s.state.View().Topics() {
		for i, p := range topic.Partitions {
			if !p.IsSettled() && !slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return s.down[r.Node] }) {
				s.apply(&metadata.ReplicasLeft{Topic: topic.ID, Partition: int32(i), Changed: p.Changed})
			}
		}
	}
}

// TestByteBudget: moves begin together only within the budget, and one that exceeds it alone.
func TestByteBudget(t *testing.T) {
	r := planner{Rebalance: policies.Rebalance{Bytes: 100}, inFlight: map[transport.GroupID]replicaMove{}}
	for i, c := range []struct {
		bytes int64
		fits  bool
	}{{500, true}, {1, false}, {0, false}} {
		if got := r.fits(replicaMove{cause: newBroker, bytes: c.bytes}); got != c.fits {
			t.Errorf("%d: %d bytes beside %d moves: %t", i, c.bytes, len(r.inFlight), got)
		} else if got {
			r.inFlight[transport.GroupID{Partition: int32(i)}] = replicaMove{bytes: c.bytes}
		}
	}
	r.inFlight = map[transport.GroupID]replicaMove{{}: {bytes: 60}}
	if !r.fits(replicaMove{cause: newBroker, bytes: 40}) || r.fits(replicaMove{cause: newBroker, bytes: 41}) {
		t.Error("the budget is not used up, or exceeded")
	}
}
