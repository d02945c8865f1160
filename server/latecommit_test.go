package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// commit commits a position of a consumer outside of any group on a connection.
func (w *rawClient) commit(t *testing.T, offset int64) int16 {
	t.Helper()
	req, topic := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopic()
	req.SetVersion(8)
	req.Group, req.Generation, topic.Topic = "g", -1, "t"
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset = offset
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	return w.request(t, req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

// committed is the group's position, asked for until its coordinator can tell.
func (n *testNode) committed(t *testing.T) (offset int64) {
	t.Helper()
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version, fetch.Group = 7, "g"
	eventually(t, "the coordinator has loaded", func() bool {
		resp := n.call(t, fetch).(*kmsg.OffsetFetchResponse)
		if resp.ErrorCode != 0 || len(resp.Topics) != 1 {
			return resp.ErrorCode == 0
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return true
	})
	return offset
}

// leadAgain makes this broker lead a partition in a later term, after another did.
func (n *testNode) leadAgain(p *fakePartition, term segment.Term) {
	for _, l := range []replication.Leadership{{Term: term - 1}, {Leader: true, Ready: true, Term: term}} {
		p.leadership.Store(&l)
		n.cluster.mustChange(&metadata.RegisterBroker{Node: 1, Incarnation: 1, Session: uint64(l.Term), Start: uint64(l.Term),
			RPCAddress: "host1:33145", KafkaAddress: "host1:9092"}) // wakes who watches
	}
}

// TestLateCommit: a commit that was under way while its client went elsewhere takes no
// position back, neither in the term in which it was sent nor when this broker coordinates
// the group again; its connection ends, and the client can say on a new one that it means
// it. What goes forward is taken from any connection.
func TestLateCommit(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, offsetsTopic, 1, nil)
	n.topic(t, "t", 1, nil)
	connect := func() *rawClient {
		c := dial(t, n.addr)
		t.Cleanup(c.close)
		c.request(t, kmsg.NewPtrApiVersionsRequest()) // it is accepted, and numbered
		return c
	}
	must := func(what string, c *rawClient, offset int64, code int16, want int64) {
		t.Helper()
		if got := c.commit(t, offset); got != code {
			t.Fatalf("%s: %v", what, kerr.ErrorForCode(got))
		}
		if got := n.committed(t); got != want {
			t.Fatalf("%s: the position is %d, want %d", what, got, want)
		}
	}
	n.committed(t)
	oldest, old, second := connect(), connect(), connect()
	must("the first", old, 100, 0, 100)
	must("on the next connection", second, 200, 0, 200)
	must("back on the same", second, 190, 0, 190)
	must("late", old, 150, kerr.NotCoordinator.Code, 190)
	old.expectClosed(t)
	must("sent again", connect(), 150, 0, 150)

	n.leadAgain(n.cluster.partition(offsetsTopic, 0), 7)
	if got := n.committed(t); got != 150 { // nobody else than the shard of the new term is confirmed
		t.Fatalf("after the change the position is %d", got)
	}
	must("forward on an old connection", oldest, 160, 0, 160)
	must("late by a change of coordinator", second, 140, kerr.NotCoordinator.Code, 160)
	second.expectClosed(t)
	must("sent again after the change", connect(), 140, 0, 140)
}

// TestClientMayGoBack: a client that has been connected for long takes its position back
// behind a change of coordinator, and notices nothing of the rule against late commits.
func TestClientMayGoBack(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, offsetsTopic, 1, nil)
	n.topic(t, "t", 1, nil)
	client := newClient(t, []string{n.addr})
	for i, offset := range []int64{100, 90, 40} {
		positions := kadm.Offsets{}
		positions.AddOffset("t", 0, offset, -1)
		if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", positions); err != nil {
			t.Fatalf("commit %d: %v", offset, err)
		}
		if got := n.committed(t); got != offset {
			t.Fatalf("the position is %d, want %d", got, offset)
		}
		n.leadAgain(n.cluster.partition(offsetsTopic, 0), segment.Term(7+2*i))
		n.committed(t)
	}
}
