package server

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/configs"
)

// lead has a broker lead a partition in a term, or nobody.
func (c *fakeCluster) lead(topic string, number int32, info replication.LeaderInfo) {
	t, _ := c.View().TopicNamed(topic)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaders[partitionName(t.ID, number)] = info
	for ch := range c.watchers {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

// TestAnswersWaitForTheNextLeader: who asks while there is none is told of the next, and
// not that there is none.
func TestAnswersWaitForTheNextLeader(t *testing.T) {
	next := replication.LeaderInfo{Node: 2, Term: 6}
	for _, row := range []struct {
		name string
		ask  func(t *testing.T, n *testNode) (leader, epoch int32)
	}{
		{"produce", func(t *testing.T, n *testNode) (leader, epoch int32) {
			got := n.produceOne(t, produceRequest("t", 0, batchOf(0)))
			if got.ErrorCode != kerr.NotLeaderForPartition.Code {
				t.Errorf("code %d", got.ErrorCode)
			}
			return got.CurrentLeader.LeaderID, got.CurrentLeader.LeaderEpoch
		}},
		{"fetch", func(t *testing.T, n *testNode) (leader, epoch int32) {
			req := kmsg.NewPtrFetchRequest()
			req.SetVersion(12)
			req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 10_000, 1, 1<<20, -1
			ft, fp := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
			ft.Topic, fp.PartitionMaxBytes = "t", 1<<20
			ft.Partitions = append(ft.Partitions, fp)
			req.Topics = append(req.Topics, ft)
			got := n.call(t, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			return got.CurrentLeader.LeaderID, got.CurrentLeader.LeaderEpoch
		}},
		{"metadata", func(t *testing.T, n *testNode) (leader, epoch int32) {
			req := kmsg.NewPtrMetadataRequest()
			req.SetVersion(12)
			got := n.call(t, req).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
			return got.Leader, got.LeaderEpoch
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			n := newTestNode(t, 3, nil)
			n.topic(t, "t", 1, nil, 1, 2, 3)
			n.cluster.partition("t", 0).leadership.Store(&replication.Leadership{})
			n.cluster.lead("t", 0, replication.LeaderInfo{Node: replication.NoLeader, Term: 5})
			answered, elected := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(elected)
				for n.vacancies.count() == 0 { // it does not wait yet
					select {
					case <-answered:
						return
					case <-time.After(time.Millisecond):
					}
				}
				n.cluster.lead("t", 0, next)
			}()
			leader, epoch := row.ask(t, n)
			close(answered)
			if <-elected; leader != 2 || epoch != 6 {
				t.Errorf("told of leader %d in term %d", leader, epoch)
			}
		})
	}
}

// TestVacantSeatIsNotAwaitedForLong: only the first answers wait, for an election's time;
// and anew when the partition had a leader in between.
func TestVacantSeatIsNotAwaitedForLong(t *testing.T) {
	var v vacancies
	s, begin := seat{number: 3}, time.Now()
	for _, step := range []struct {
		after time.Duration
		taken bool
		last  segment.Term
		left  time.Duration
	}{
		{0, true, 4, 0},
		{time.Minute, false, 4, leaderPatience},
		{time.Minute + leaderPatience/4, false, 4, 3 * leaderPatience / 4},
		{2 * time.Minute, false, 4, 0},
		{3 * time.Minute, true, 4, 0}, // the same one can be reached again
		{3*time.Minute + 1, false, 4, leaderPatience},
		{4 * time.Minute, false, 4, 0},
		{5 * time.Minute, false, 5, leaderPatience}, // nobody asked while there was a leader
		{6 * time.Minute, false, 5, 0},
	} {
		if left := v.left(s, step.taken, step.last, begin.Add(step.after)); left != step.left {
			t.Errorf("after %s: waits %s, not %s", step.after, left, step.left)
		}
	}
}

// count is how many seats are known to be vacant.
func (v *vacancies) count() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.seats)
}

// quietNode is a node without connections and goroutines, for a test in a bubble of time,
// and counts how often it is asked for a leader.
type quietNode struct {
	*node
	*countedCluster
}

type countedCluster struct {
	*fakeCluster
	asked atomic.Int64
}

func (c *countedCluster) Leader(topic segment.TopicID, number int32) (replication.LeaderInfo, bool) {
	c.asked.Add(1)
	return c.fakeCluster.Leader(topic, number)
}

func newQuietNode(t *testing.T) quietNode {
	t.Helper()
	settings, err := configs.NewBroker(nil)
	if err != nil {
		t.Fatal(err)
	}
	c := &countedCluster{fakeCluster: newFakeCluster(t, 3)}
	n := newNode(c, settings, slog.New(slog.DiscardHandler))
	n.stopping, n.draining = t.Context(), t.Context()
	return quietNode{n, c}
}

// vacate makes a topic of which this broker leads as many partitions, and nobody the others.
func (n quietNode) vacate(t *testing.T, led, vacant int) *metadata.Topic {
	t.Helper()
	spec := &topicSpec{name: "t"}
	for range led + vacant {
		spec.assignment = append(spec.assignment, []metadata.NodeID{1, 2, 3})
	}
	topic, failure := n.create(t.Context(), spec)
	if failure != nil {
		t.Fatal(failure)
	}
	for number := int32(led); number < int32(led+vacant); number++ {
		n.partition("t", number).leadership.Store(&replication.Leadership{})
		n.lead("t", number, replication.LeaderInfo{Node: replication.NoLeader, Term: 5})
	}
	return topic
}

// TestManySeatsAreAwaitedAtOnce: many vacant partitions hold an answer up for as long as one,
// and who waits for them does not look at all of them whenever one gets its leader.
func TestManySeatsAreAwaitedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 300
		n := newQuietNode(t)
		topic := n.vacate(t, 0, count)
		seats := func() map[seat]segment.Term {
			all := map[seat]segment.Term{}
			for number := range int32(count) {
				all[seat{topic.ID, number}] = 0
			}
			return all
		}
		go func() { // the last one gets none
			for number := range int32(count - 1) {
				time.Sleep(time.Millisecond)
				n.lead("t", number, replication.LeaderInfo{Node: 2, Term: 6})
			}
		}()
		n.asked.Store(0)
		for _, want := range []time.Duration{leaderPatience, 0} {
			begin := time.Now()
			if waited := n.awaitSuccessors(t.Context(), seats(), time.Minute, nil); waited != (want > 0) || time.Since(begin) != want {
				t.Errorf("waited %t, for %s, not %s", waited, time.Since(begin), want)
			}
		}
		if asked, most := n.asked.Load(), int64(3*count+leaderPatience/leaderPoll); asked > most {
			t.Errorf("looked at %d seats, more than %d", asked, most)
		}
	})
}

// TestVacantSeatHoldsUpNothingElse: an acknowledgement and records are sent at once, whatever
// else an answer has to say, and a refusal when the client's own time is over.
func TestVacantSeatHoldsUpNothingElse(t *testing.T) {
	const patience = 300 * time.Millisecond // of the client
	for name, ask := range map[string]func(t *testing.T, n quietNode, r *request, topic *metadata.Topic){
		"produce": func(t *testing.T, n quietNode, r *request, topic *metadata.Topic) {
			// Of a codec without channels, since others use the encoders of a bubble after it.
			sent, _, err := segment.Compress(bigBatch(), segment.CodecSnappy)
			if err != nil {
				t.Fatal(err)
			}
			req := produceRequest("t", 0, sent)
			for number := int32(1); int(number) < len(topic.Partitions); number++ {
				req.Topics = append(req.Topics, produceRequest("t", number, sent).Topics...)
			}
			req.TimeoutMillis = int32(patience.Milliseconds())
			r.Body = req
			if _, err := beginProduce(t.Context(), n.node, r)(t.Context()); err != nil {
				t.Error(err)
			}
		},
		"fetch": func(t *testing.T, n quietNode, r *request, topic *metadata.Topic) {
			req := fetchRequest(12, fetchTopicOf("t", topic.ID, 0))
			for number := int32(1); int(number) < len(topic.Partitions); number++ {
				req.Topics = append(req.Topics, *fetchTopicOf("t", topic.ID, number))
			}
			req.MaxWaitMillis = int32(patience.Milliseconds())
			r.Body = req
			if _, err := handleFetch(t.Context(), n.node, r); err != nil {
				t.Error(err)
			}
		},
	} {
		for row, want := range []time.Duration{patience, 0, patience} {
			led, leaving := min(row, 1), row == 2
			t.Run(fmt.Sprintf("%s, %d led here, leaving %v", name, led, leaving), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newQuietNode(t)
					topic := n.vacate(t, led, 2)
					if leaving { // then the next leader is worth more, see farewell.go
						stopping, stop := context.WithCancel(t.Context())
						n.stopping = stopping
						stop()
					}
					if led > 0 {
						n.partition("t", 0).fill(batchOf(1))
					}
					begin := time.Now()
					ask(t, n, newRequest(nil), topic)
					if took := time.Since(begin); took != want {
						t.Errorf("answered after %s, not %s", took, want)
					}
				})
			})
		}
	}
}

// TestMetadataHoldsNoOthersUp: an answer of metadata does not wait for a leader while the client
// has sent more on the same connection.
func TestMetadataHoldsNoOthersUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newQuietNode(t)
		n.vacate(t, 0, 1)
		begin := time.Now()
		sent := func() bool { return time.Since(begin) >= 50*time.Millisecond }
		r := newRequest(kmsg.NewPtrMetadataRequest())
		r.client.Backlogged = sent
		if _, err := handleMetadata(t.Context(), n.node, r); err != nil {
			t.Error(err)
		}
		if took := time.Since(begin); took != 50*time.Millisecond {
			t.Errorf("answered after %s, not when the next request came", took)
		}
	})
}

// TestStoppingBrokerHoldsFetches until it has handed over what it led: clients whose partitions
// stay would ask again at once, all the time.
func TestStoppingBrokerHoldsFetches(t *testing.T) {
	const patience = 300 * time.Millisecond
	for _, draining := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := newQuietNode(t)
			topic := n.vacate(t, 1, 0)
			over, end := context.WithCancel(t.Context())
			end()
			want := patience
			if n.stopping = over; draining {
				n.draining, want = over, 0
			}
			req := fetchRequest(12, fetchTopicOf("t", topic.ID, 0))
			req.MaxWaitMillis, req.MinBytes = int32(patience.Milliseconds()), 1
			begin := time.Now()
			if _, err := handleFetch(t.Context(), n.node, newRequest(req)); err != nil {
				t.Error(err)
			}
			if took := time.Since(begin); took != want {
				t.Errorf("draining %t: answered after %s, not %s", draining, took, want)
			}
		})
	}
}

// TestStoppingBrokerSendsAConsumerOnOnce: for all its partitions, unless one of them stays.
func TestStoppingBrokerSendsAConsumerOnOnce(t *testing.T) {
	for goes, want := range map[time.Duration]time.Duration{4*farewellPoll + 1: 5 * farewellPoll, time.Minute: farewellTogether} {
		synctest.Test(t, func(t *testing.T) {
			n := newQuietNode(t)
			topic := n.vacate(t, 2, 0)
			handOver := func(number int32) {
				n.partition("t", number).leadership.Store(&replication.Leadership{})
				n.lead("t", number, replication.LeaderInfo{Node: 2, Term: 6})
			}
			stopping, stop := context.WithCancel(t.Context())
			n.stopping = stopping
			stop()
			handOver(0)
			defer time.AfterFunc(goes, func() { handOver(1) }).Stop()
			req := fetchRequest(12, fetchTopicOf("t", topic.ID, 0, 1))
			req.MaxWaitMillis = 5000
			begin := time.Now()
			if _, err := handleFetch(t.Context(), n.node, newRequest(req)); err != nil {
				t.Error(err)
			}
			if took := time.Since(begin); took != want {
				t.Errorf("the second goes after %s: answered after %s, not %s", goes, took, want)
			}
		})
	}
}
