package apitest

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// Pipeliner writes to a partition whose rounds take a fixed time.
type Pipeliner struct {
	*Client
	Partition *Partition
	round     time.Duration
	Paused    time.Duration // between the outcome of its last batch and its last response
	queued    []time.Time   // when each batch of the last burst reached it
}

// NewPipeliner creates the topic t on a node that listens on pipes.
func NewPipeliner(t *testing.T, n *Node, round time.Duration) *Pipeliner {
	n.Topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
	p := &Pipeliner{Client: n.Dial(), round: round, Partition: n.Cluster.Replica("t", 0)}
	t.Cleanup(func() { p.Close() })
	p.Partition.Decide(func(_ []byte, result *Proposal) bool {
		place := segment.Offset(len(p.queued))
		p.queued = append(p.queued, time.Now())
		time.AfterFunc(round, func() { result.Resolve(OKResult(place), nil) })
		return true
	})
	return p
}

// Burst sends requests with a gap between them and then reads their responses. It returns how long
// the first request lingered, and how many replication rounds they took.
func (p *Pipeliner) Burst(t *testing.T, requests, size int, gap time.Duration) (held time.Duration, rounds int) {
	t.Helper()
	p.queued = nil
	began, request := time.Now(), ProduceRequest("t", 0, ZeroBatch(size))
	for range requests {
		p.Send(t, request)
		Elapse(gap)
	}
	for i := range requests {
		_, body := p.Receive(t)
		got := DecodeResponse(t, request, body).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		if got.ErrorCode != 0 || got.BaseOffset != int64(i) {
			t.Fatalf("answer %d: %+v", i, got)
		}
	}
	p.Paused = (time.Since(p.queued[requests-1]) - p.round).Round(time.Millisecond)
	return p.queued[0].Sub(began).Round(time.Millisecond), len(slices.Compact(p.queued))
}
