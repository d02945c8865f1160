package groups

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// TestRandomMembers runs members of both protocols that join, leave and crash, while requests and
// responses are lost, writes fail, the coordinator changes and topics grow. No partition may ever
// have two owners, and once the faults end each must get one.
func TestRandomMembers(t *testing.T) {
	seeds := uint64(12)
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		seeds = 2000
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runRandomMembers(t, seed) })
		})
	}
}

// world is a coordinator, and what the members of its group "g" consume.
type world struct {
	t       testing.TB
	c       *Coordinator
	store   *memStore
	catalog *catalog
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	faulty  atomic.Bool // messages get lost, and members come and go

	mu         sync.Mutex
	owners     map[topicPartition]*groupClient
	subscribed map[*groupClient][]string
}

func newWorld(t testing.TB, topics *catalog) *world {
	w := &world{t: t, store: newMemStore(), catalog: topics, owners: map[topicPartition]*groupClient{}, subscribed: map[*groupClient][]string{}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.c = New(Config{
		Store: w.store, Partitions: func() int32 { return 1 }, Logger: slog.New(slog.DiscardHandler),
		InitialRebalanceDelay: -1, MaxAppendBytes: 48 << 20, Consumer: topics.settings(),
	})
	w.store.elect(0, 1)
	w.c.Lead(0, 1)
	return w
}

func (w *world) close() {
	w.cancel()
	w.running.Wait()
	w.c.Close()
	if left := w.c.footprints.bytes.Load(); left != 0 {
		w.t.Errorf("%d bytes of members are still counted", left)
	}
}

// state returns the type and state of the group.
func (w *world) state() kind {
	listed := w.c.listGroups(&kmsg.ListGroupsRequest{}).(*kmsg.ListGroupsResponse).Groups
	if len(listed) == 0 {
		return kind{}
	}
	return kind{listed[0].GroupType, listed[0].GroupState}
}

func runRandomMembers(t *testing.T, seed uint64) {
	w, random := newWorld(t, newCatalog(5, "t", "u")), rand.New(rand.NewPCG(seed, 0))
	defer w.close()
	w.faulty.Store(true)
	for slot := range 2 + seed%5 {
		w.running.Go(func() { w.restartMembers(fmt.Sprint("m", slot), rand.New(rand.NewPCG(seed, slot+1))) })
	}
	for term := segment.Term(2); term < 40; term++ {
		<-time.After(time.Duration(random.IntN(4000)) * time.Millisecond)
		switch random.IntN(5) {
		case 0:
			w.c.Resign(0)
			w.store.elect(0, term)
			w.store.compact(random)
			w.c.Lead(0, term)
		case 1:
			w.store.fail([]string{"refused", "lost", "late", "landed"}[random.IntN(4)])
		case 2:
			w.catalog.set("u", w.catalog.Load().topics["u"].Partitions+1)
		}
	}
	w.faulty.Store(false)
	<-time.After(time.Minute)
	synctest.Wait()
	if state := w.state(); state.state != "Stable" {
		t.Errorf("the group is %v", state)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, topics := range w.subscribed {
		for _, p := range w.partitionsOf(topics) {
			if m := w.owners[p]; m == nil || !slices.Contains(w.subscribed[m], p.topic) {
				t.Errorf("in the %v group %v has no owner that subscribes to it", w.state(), p)
			}
		}
	}
}

func (w *world) partitionsOf(topics []string) (all []topicPartition) {
	for _, name := range topics {
		for n := range w.catalog.Load().topics[name].Partitions {
			all = append(all, topicPartition{name, n})
		}
	}
	return all
}

// restartMembers runs one member after another, each of a random kind.
func (w *world) restartMembers(name string, random *rand.Rand) {
	static := random.IntN(3) == 0
	for n := 0; w.ctx.Err() == nil; n++ {
		m := &groupClient{
			w: w, name: fmt.Sprint(name, "-", n), random: random, topics: [][]string{{"t"}, {"t", "u"}, {"t", "u"}}[random.IntN(3)],
			until: time.Now().Add(time.Duration(random.IntN(20_000)) * time.Millisecond),
		}
		if static {
			m.instance = &name
		}
		if random.IntN(2) == 0 {
			m.runNew()
		} else {
			// A static member that restarts without a rebalance would leave a cooperative one unfinished.
			m.runClassic(!static && random.IntN(2) == 0)
		}
		m.sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
	}
}

// groupClient is a client of either protocol.
type groupClient struct {
	w        *world
	name     string
	instance *string
	random   *rand.Rand // only used while the world is faulty
	topics   []string
	until    time.Time

	id    string
	epoch int32
	owned []topicPartition
}

func (m *groupClient) alive() bool {
	return m.w.ctx.Err() == nil && (!m.w.faulty.Load() || time.Now().Before(m.until))
}

func (m *groupClient) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-m.w.ctx.Done():
	}
}

func (m *groupClient) oneIn(n int) bool { return m.w.faulty.Load() && m.random.IntN(n) == 0 }

// call sends a request, and returns nil if that or its response is lost.
func call[R any](m *groupClient, r kmsg.Request) *R {
	r.SetVersion(r.MaxVersion())
	if m.oneIn(20) {
		return nil
	}
	resp := any(m.w.c.Handle(m.w.ctx, r, ClientInfo{ID: m.name})).(*R)
	if m.oneIn(8) {
		return nil
	}
	return resp
}

// own makes the member consume exactly these partitions, and reports whether it gave one up.
func (m *groupClient) own(partitions []topicPartition) (revoked bool) {
	revoked = slices.ContainsFunc(m.owned, func(p topicPartition) bool { return !slices.Contains(partitions, p) })
	if revoked && m.oneIn(2) {
		m.sleep(time.Duration(m.random.IntN(1500)) * time.Millisecond)
	}
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	for _, p := range m.owned {
		delete(m.w.owners, p)
	}
	for _, p := range partitions {
		if other := m.w.owners[p]; other != nil {
			m.w.t.Errorf("%s gets %v, which %s consumes", m.name, p, other.name)
		}
		m.w.owners[p] = m
	}
	m.owned, m.w.subscribed[m] = partitions, m.topics
	return revoked
}

func (m *groupClient) stop() {
	m.own(nil)
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	delete(m.w.subscribed, m)
}

// runNew is a client of KIP-848. Like real ones it sends only what has changed, and all after an
// error.
func (m *groupClient) runNew() {
	m.own(nil)
	for full, changed := true, false; m.alive(); {
		if m.oneIn(30) {
			m.topics, full = [][]string{{"t"}, {"t", "u"}}[m.random.IntN(2)], true
			m.own(m.owned)
		}
		resp := call[kmsg.ConsumerGroupHeartbeatResponse](m, m.heartbeat(full, changed))
		if full, changed = resp == nil || resp.ErrorCode != codeNone, false; full {
			if resp != nil && !kerr.IsRetriable(kerr.ErrorForCode(resp.ErrorCode)) {
				m.own(nil)
				m.epoch = 0
			}
			m.sleep(100 * time.Millisecond)
			continue
		}
		if m.epoch = resp.MemberEpoch; resp.Assignment != nil {
			var assigned []topicPartition
			for _, t := range resp.Assignment.Topics {
				for _, p := range t.Partitions {
					assigned = append(assigned, topicPartition{topicNameOf(t.TopicID), p})
				}
			}
			changed = !slices.Equal(assigned, m.owned)
			m.own(assigned)
		}
		if !changed {
			m.sleep(time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond)
		}
	}
	if m.stop(); !m.oneIn(4) { // else it crashes
		if m.epoch = -1; m.instance != nil {
			m.epoch = -2
		}
		call[kmsg.ConsumerGroupHeartbeatResponse](m, m.heartbeat(false, false))
	}
}

func (m *groupClient) heartbeat(full, withOwned bool) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = "g", m.name, m.epoch, m.instance
	if full {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames = 20_000, m.topics
	}
	if full || withOwned {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, p := range m.owned {
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{
				TopicID: m.w.catalog.Load().topics[p.topic].ID, Partitions: []int32{p.partition},
			})
		}
	}
	return r
}

// runClassic is a classic client. An eager one gives up everything before it joins.
func (m *groupClient) runClassic(cooperative bool) {
	m.own(nil)
	var led *catalogVersion // the topics that it assigned as the leader
	for join := true; m.alive(); m.sleep(300 * time.Millisecond) {
		if join {
			if !cooperative {
				m.own(nil)
			}
			join, led = m.rebalance()
			continue
		}
		resp := call[kmsg.HeartbeatResponse](m, &kmsg.HeartbeatRequest{Group: "g", MemberID: m.id, Generation: m.epoch, InstanceID: m.instance})
		join = resp != nil && m.mustJoin(resp.ErrorCode) || led != nil && led != m.w.catalog.Load()
	}
	if m.stop(); m.instance == nil && !m.oneIn(4) {
		call[kmsg.LeaveGroupResponse](m, &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}})
	}
}

// mustJoin does what an error code asks of a classic client.
func (m *groupClient) mustJoin(code int16) bool {
	switch code {
	case codeUnknownMember, codeFencedInstance:
		m.id = ""
		m.own(nil)
	case codeIllegalGeneration:
		m.own(nil)
	default:
		return code == codeRebalance
	}
	return true
}

// rebalance joins and syncs once.
func (m *groupClient) rebalance() (again bool, led *catalogVersion) {
	joined := call[kmsg.JoinGroupResponse](m, &kmsg.JoinGroupRequest{
		Group: "g", MemberID: m.id, InstanceID: m.instance, SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 20_000,
		ProtocolType: consumerType, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "test", Metadata: embedSubscription(m.topics, m.owned)}},
	})
	if joined == nil {
		return true, nil
	}
	if m.mustJoin(joined.ErrorCode); joined.ErrorCode == codeNone || joined.ErrorCode == codeMemberIDRequired {
		m.id, m.epoch = joined.MemberID, joined.Generation
	}
	if joined.ErrorCode != codeNone {
		return true, nil
	}
	sync := &kmsg.SyncGroupRequest{Group: "g", MemberID: m.id, InstanceID: m.instance, Generation: m.epoch}
	if joined.LeaderID == m.id {
		led, sync.GroupAssignment = m.w.catalog.Load(), m.assign(joined.Members)
	}
	synced := call[kmsg.SyncGroupResponse](m, sync)
	if synced == nil || m.mustJoin(synced.ErrorCode) || synced.ErrorCode != codeNone {
		return true, nil
	}
	assigned, _ := embeddedAssignment(synced.MemberAssignment)
	return m.own(assigned) || joined.SkipAssignment, led
}

// assign deals the partitions out in turn, and holds back those that another member still owns.
func (m *groupClient) assign(members []kmsg.JoinGroupResponseMember) (all []kmsg.SyncGroupRequestGroupAssignment) {
	subscribers, owners, assigned := map[string][]string{}, map[topicPartition]string{}, map[string][]topicPartition{}
	for _, other := range members {
		var s kmsg.ConsumerMemberMetadata
		if err := s.ReadFrom(other.ProtocolMetadata); err != nil {
			m.w.t.Errorf("the subscription of %s: %v", other.MemberID, err)
		}
		for _, topic := range s.Topics {
			subscribers[topic] = append(subscribers[topic], other.MemberID)
		}
		for _, t := range s.OwnedPartitions {
			owners[topicPartition{t.Topic, t.Partitions[0]}] = other.MemberID
		}
	}
	for _, p := range m.w.partitionsOf(slices.Collect(maps.Keys(subscribers))) {
		ids := slices.Sorted(slices.Values(subscribers[p.topic]))
		if id := ids[int(p.partition)%len(ids)]; owners[p] == "" || owners[p] == id {
			assigned[id] = append(assigned[id], p)
		}
	}
	for id, partitions := range assigned {
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: embedAssignment(partitions, nil)})
	}
	return all
}
