package fetch

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// racked is broker 1 of three, in the racks r1 to r3. Its replica of t/0 has a record at offset 0,
// an open transaction at 1, and an uncommitted record at 2.
type racked struct {
	*testNode
	topic   *metadata.Topic
	replica *apitest.Partition
	req     *kmsg.FetchRequest
	want    *kmsg.FetchRequestTopicPartition
}

func newRacked(t *testing.T, selector string, leader metadata.NodeID, rack string) *racked {
	n := &racked{testNode: newNode(t, apitest.Options{Cluster: apitest.NewRackedCluster(t, "r1", "r2", "r3"),
		Settings: map[string]string{"replica.selector.class": selector}})}
	n.ListenOnPipes(t, n.listener, 1024)
	n.topic = n.Topic(t, "t", 1, nil, leader, leader%3+1, (leader+1)%3+1)
	n.replica = n.Cluster.Replica("t", 0)
	n.replica.Fill(apitest.Batch(0), apitest.TransactionalBatch(1, 0, 0, "open"), apitest.Batch(2))
	n.replica.Records.Uncommitted = 1
	if leader != 1 {
		n.replica.Role.Store(&replication.Leadership{})
	}
	n.req = apitest.FetchRequest(12, apitest.FetchTopic("t", n.topic.ID, 0))
	n.req.Rack, n.want = rack, &n.req.Topics[0].Partitions[0]
	n.want.CurrentLeaderEpoch = 5
	return n
}

func (n *racked) lead(node metadata.NodeID, inSync ...metadata.NodeID) {
	n.Cluster.Lead("t", 0, replication.LeaderInfo{Node: node, Term: 5, InSync: inSync})
}

func (n *racked) outcome(resp kmsg.Response) (text string) {
	p, batches := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0], 0
	for _, frame := range n.replica.Records.Stored() {
		batches += bytes.Count(p.RecordBatches, frame)
	}
	if text = fmt.Sprint(batches, " batches"); p.ErrorCode != 0 {
		text = kerr.TypedErrorForCode(p.ErrorCode).Message
	}
	if p.PreferredReadReplica >= 0 {
		text += fmt.Sprint(", go to ", p.PreferredReadReplica)
	}
	return text
}

const sentBack, notLeader = "0 batches, go to 2", "NOT_LEADER_FOR_PARTITION"

func TestFollowerServesOrSendsBack(t *testing.T) {
	for _, row := range []struct {
		name, want string
		change     func(*racked)
	}{
		{"committed records only", "2 batches", func(*racked) {}},
		{"stable records only", "1 batches", func(n *racked) { n.req.IsolationLevel = 1 }},
		{"without an epoch", "2 batches", func(n *racked) { n.want.CurrentLeaderEpoch = -1 }},
		{"commit not heard of yet", "0 batches", func(n *racked) { n.want.FetchOffset = 3 }},
		{"beyond the end", sentBack, func(n *racked) { n.want.FetchOffset = 4 }},
		{"below the start", sentBack, func(n *racked) { n.replica.Records.Start = 1 }},
		{"trimmed during the read", sentBack, func(n *racked) { n.replica.Records.ReadErr = log.ErrOffsetOutOfRange }},
		{"corrupt", sentBack, func(n *racked) { n.replica.Records.ReadErr = &log.CorruptionError{} }},
		{"behind", sentBack, func(n *racked) { n.lead(2, 2, 3) }},
		{"on probation", sentBack, func(n *racked) { n.replica.OnProbation.Store(true) }},
		{"another rack", sentBack, func(n *racked) { n.req.Rack = "r3" }},
		{"no replica", sentBack, func(n *racked) { n.req.Topics[0].Topic = n.Topic(t, "away", 1, nil, 2, 3).Name }},
		{"cut off", notLeader + ", go to 2", func(n *racked) { n.Cluster.Up[2] = false }},
		{"no leader", notLeader, func(n *racked) { n.lead(replication.NoLeader) }},
		{"older epoch", notLeader, func(n *racked) { n.want.CurrentLeaderEpoch = 4 }},
		{"newer epoch", notLeader, func(n *racked) { n.want.CurrentLeaderEpoch = 6 }},
		{"no rack", notLeader, func(n *racked) { n.req.Rack = "" }},
		{"no such partition", "UNKNOWN_TOPIC_OR_PARTITION", func(n *racked) { n.want.Partition = 1 }},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newRacked(t, configs.RackAwareSelector, 2, "r1")
			row.change(n)
			if got := n.outcome(n.Call(t, n.req)); got != row.want {
				t.Errorf("%s: %s, want %s", row.name, got, row.want)
			}
		})
	}
}

func TestLeaderChoosesAFollower(t *testing.T) {
	for _, row := range []struct {
		name, want string
		change     func(*racked)
	}{
		{"in the rack", "0 batches, go to 3", func(*racked) {}},
		{"the leader's rack", "2 batches", func(n *racked) { n.req.Rack = "r1" }},
		{"unknown rack", "2 batches", func(n *racked) { n.req.Rack = "r4" }},
		{"out of sync", "2 batches", func(n *racked) { n.lead(1, 1, 2) }},
		{"down", "2 batches", func(n *racked) { n.Cluster.Up[3] = false }},
		{"lacks the offset", "1 batches", func(n *racked) { n.want.FetchOffset = 1; n.replica.FollowerLag.Store(3) }},
		{"out of range", "OFFSET_OUT_OF_RANGE", func(n *racked) { n.replica.Records.Start = 1 }},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, began := newRacked(t, configs.RackAwareSelector, 1, "r3"), time.Now()
			n.req.MaxWaitMillis = 5000
			row.change(n)
			if got := n.outcome(n.Call(t, n.req)); got != row.want || time.Since(began) > 0 {
				t.Errorf("%s: %s after %v, want %s", row.name, got, time.Since(began), row.want)
			}
		})
	}
}

// The setting reaches one broker after the other, in a rolling restart.
func TestBrokerWithoutTheSelector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, follower := newRacked(t, "com.example.Own", 1, "r3"), newRacked(t, "", 2, "r1")
		for _, n := range []*racked{leader, follower} {
			if got := n.outcome(n.Call(t, n.req)); got != "2 batches" || n.replica.Expedited.Load() != 0 {
				t.Errorf("rack %s: %s", n.req.Rack, got)
			}
		}
		if leader.Logged("the only selector is") != 1 || follower.Logged("selector") != 0 {
			t.Errorf("the logs are %q and %q", leader.Log(), follower.Log())
		}
	})
}

func TestWaitingReaderInASessionIsRedirected(t *testing.T) {
	for _, row := range []struct {
		leader metadata.NodeID
		rack   string
		change func(*racked)
	}{
		{2, "r1", func(n *racked) { n.Stop() }},
		{2, "r1", func(n *racked) { n.lead(2, 2, 3) }},
		{1, "r2", func(n *racked) { n.lead(1, 1, 2, 3) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, began := newRacked(t, configs.RackAwareSelector, row.leader, row.rack), time.Now()
			n.lead(row.leader, 1, row.leader)
			n.want.FetchOffset, n.req.SessionEpoch = 2, 0
			n.req.SessionID = n.Call(t, n.req).(*kmsg.FetchResponse).SessionID
			n.req.SessionEpoch, n.req.Topics, n.req.MaxWaitMillis = 1, nil, 20_000
			time.AfterFunc(time.Second, func() { row.change(n) })
			if got := n.outcome(n.Call(t, n.req)); got != sentBack || time.Since(began) != time.Second {
				t.Errorf("%s after %v", got, time.Since(began))
			}
		})
	}
}

func TestFetchBeyondTheEndOfACopyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, began := newRacked(t, "", 1, ""), time.Now()
		topic := n.Topic(t, "copy", 1, map[string]string{protocol.ImportSourceKey: "source/" + n.topic.ID.String()})
		n.replica, n.req.Topics[0].Topic, n.req.MaxWaitMillis = n.Cluster.Replica("copy", 0), "copy", 5000
		expect := func(offset int64, want string, at time.Duration) {
			t.Helper()
			n.want.FetchOffset = offset
			if got := n.outcome(n.Call(t, n.req)); got != want || time.Since(began) != at {
				t.Errorf("offset %d: %s at %v, want %s at %v", offset, got, time.Since(began), want, at)
			}
		}
		time.AfterFunc(6*time.Second, func() { n.replica.Fill(apitest.Batch(0)) })
		time.AfterFunc(7*time.Second, func() { n.replica.Fill(apitest.Batch(1), apitest.Batch(2)) })
		expect(-1, "OFFSET_OUT_OF_RANGE", 0)
		expect(2, "0 batches", 5*time.Second)
		expect(2, "1 batches", 7*time.Second)
		n.Cluster.MustChange(&metadata.AlterTopicConfigs{ID: topic.ID, Remove: []string{protocol.ImportSourceKey}})
		expect(9, "OFFSET_OUT_OF_RANGE", 7*time.Second)
	})
}
