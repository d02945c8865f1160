package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// An acknowledgement shares its write with the next one only if that is there.
func TestAcknowledgementWaitsForNothing(t *testing.T) {
	poll := apitest.FetchRequest(12, apitest.FetchTopic("t", segment.TopicID{}, 0))
	poll.MinBytes, poll.MaxWaitMillis = 1<<20, 5000
	quick, stuck := apitest.ProduceRequest("t", 0, apitest.ZeroBatch(10)), apitest.ProduceRequest("t", 0, apitest.ZeroBatch(1000))
	for name, second := range map[string]kmsg.Request{"a long poll": poll, "a batch that is not committed": stuck} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := apitest.NewPipeliner(t, newPipedNode(t, 1024, nil).Node, time.Millisecond)
				p.Burst(t, 5, 100, 0)
				p.Partition.Decide(func(frame []byte, _ *apitest.Proposal) bool { return len(frame) > 1000 })
				began := time.Now()
				for _, request := range []kmsg.Request{quick, second, quick} {
					p.Send(t, request)
				}
				if p.Receive(t); time.Since(began) > time.Second {
					t.Errorf("answered after %v", time.Since(began))
				}
			})
		})
	}
}

// acks=0 gets no response; a rejection closes the connection, as in Kafka.
func TestAcksZero(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	c := apitest.Dial(t, n.Addr)
	defer c.Close()
	req := apitest.ProduceRequest("t", 0, apitest.Batch(1))
	req.Acks = 0
	c.Send(t, req)
	c.Request(t, kmsg.NewPtrApiVersionsRequest()) // the next response is this one's
	if got := n.Cluster.Replica("t", 0).Records.NextOffset(); got != 1 {
		t.Fatalf("log end %d", got)
	}
	req.Topics[0].Topic = "nope"
	c.Send(t, req)
	c.ExpectClosed(t)
}

// With acks=0 a full disk closes the connection, like any other rejection.
func TestAcksZeroThatThePartitionRejects(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	n.Cluster.Replica("t", 0).Decide(func(_ []byte, p *apitest.Proposal) bool {
		p.Resolve(replication.Result{}, vfs.ErrNoSpace)
		return true
	})
	c := apitest.Dial(t, n.Addr)
	defer c.Close()
	req := apitest.ProduceRequest("t", 0, apitest.Batch(1))
	req.Acks = 0
	c.MustWrite(t, append(apitest.Frame(1, req), apitest.Frame(2, kmsg.NewPtrApiVersionsRequest())...))
	c.ExpectClosed(t)
}
