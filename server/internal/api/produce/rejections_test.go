package produce

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// A gap in a producer's sequence that this broker's own rejection made must not
// look like a loss of data.
func TestSequenceGapAfterRejection(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	gap := func(_ []byte, p *apitest.Proposal) bool {
		p.Resolve(replication.Result{}, &replication.VoidError{Void: segment.Void{Code: segment.VoidOutOfOrderSequence}})
		return true
	}
	p.Decide(gap)
	for range 2 { // this error itself must not count as a rejection that explains the next gap
		if got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, idempotentBatch(7, 5))); got.ErrorCode != kerr.OutOfOrderSequenceNumber.Code {
			t.Fatalf("a gap of the client's own: code %d", got.ErrorCode)
		}
	}
	p.Decide(func(_ []byte, p *apitest.Proposal) bool {
		p.Resolve(replication.Result{}, replication.ErrNotLeader)
		return true
	})
	n.ProduceOne(t, apitest.ProduceRequest("t", 0, idempotentBatch(7, 5)))
	p.Decide(gap)
	if got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, idempotentBatch(7, 6))); got.ErrorCode != kerr.NotLeaderForPartition.Code {
		t.Fatalf("a gap after a refusal: code %d", got.ErrorCode)
	}
	if got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, idempotentBatch(8, 6))); got.ErrorCode != kerr.OutOfOrderSequenceNumber.Code {
		t.Fatalf("a gap of another producer: code %d", got.ErrorCode)
	}
}

// The next request queues its batches before the previous response is built. The partition must
// know by then what was rejected, because a log that does not know a producer accepts any batch as
// its first.
func TestProposalsCarryEarlierRejections(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	lead := *p.Role.Load()
	refuse := func(frame []byte, want *kerr.Error) {
		t.Helper()
		if got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, frame)); got.ErrorCode != want.Code {
			t.Fatalf("code %v, want %v", kerr.ErrorForCode(got.ErrorCode), want)
		}
	}
	guard := func(frame []byte) *replication.Refusal {
		t.Helper()
		if got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, frame)); got.ErrorCode != 0 {
			t.Fatalf("code %d", got.ErrorCode)
		}
		p.Mu.Lock()
		defer p.Mu.Unlock()
		return p.Guards[len(p.Guards)-1].Refused
	}
	if got := guard(idempotentBatch(7, 3)); got != nil {
		t.Fatalf("nothing was refused: %+v", got)
	}
	p.Role.Store(&replication.Leadership{})
	refuse(idempotentBatch(7, 5), kerr.NotLeaderForPartition)
	refuse(idempotentBatch(7, 6), kerr.NotLeaderForPartition)
	p.Role.Store(&lead)
	want := &replication.Refusal{Epoch: 0, Sequence: 5}
	if diff := cmp.Diff(want, guard(idempotentBatch(7, 7))); diff != "" {
		t.Fatal(diff)
	}
	if got := guard(idempotentBatch(8, 7)); got != nil {
		t.Fatalf("another producer: %+v", got)
	}
	// The client does not send again what is its own fault.
	late := segment.Build([]segment.Record{{Timestamp: time.Now().Add(1000 * time.Hour).UnixMilli(), Value: []byte("v")}},
		segment.BuildOptions{Producer: &segment.Producer{ID: 9}})
	refuse(late, kerr.InvalidTimestamp)
	if got := guard(idempotentBatch(9, 1)); got != nil {
		t.Fatalf("after a definite error: %+v", got)
	}
}

// Two requests in one write: the second is in flight before the first is served.
func TestRejectionIsKnownBeforeTheNextRequestQueues(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	corrupt := idempotentBatch(7, 0)
	corrupt[len(corrupt)-1] ^= 1
	c := apitest.Dial(t, n.Addr)
	defer c.Close()
	c.Send(t, apitest.ProduceRequest("t", 0, corrupt))
	c.Send(t, apitest.ProduceRequest("t", 0, idempotentBatch(7, 1)))
	for _, want := range []*kerr.Error{kerr.CorruptMessage, nil} {
		_, body := c.Receive(t)
		resp := apitest.DecodeResponse(t, apitest.ProduceRequest("t", 0), body).(*kmsg.ProduceResponse)
		if got := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); want != nil && got != want || want == nil && got != nil {
			t.Fatalf("%v, want %v", got, want)
		}
	}
	p.Mu.Lock()
	defer p.Mu.Unlock()
	if got := p.Guards[0].Refused; got == nil || got.Sequence != 0 {
		t.Fatalf("the partition was told %+v", got)
	}
}

func TestRejectionsExpireAndAreBounded(t *testing.T) {
	now := time.Unix(1000, 0)
	r := newRejections(func() time.Time { return now })
	key := func(i int) rejectionKey { return rejectionKey{producer: int64(i)} }
	r.note(key(1), nil)
	now = now.Add(59 * time.Second)
	if !r.recent(key(1)) || r.recent(key(2)) {
		t.Fatal("not remembered for a minute")
	}
	now = now.Add(2 * time.Minute)
	if r.recent(key(1)) {
		t.Fatal("never forgotten")
	}
	for i := range maxRejections + 5 {
		r.note(key(i), nil)
	}
	if len(r.young.keys) > maxRejections || !r.recent(key(-1)) {
		t.Fatalf("%d kept; an overflow must count as refused", len(r.young.keys))
	}
}
