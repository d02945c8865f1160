package produce

import (
	"sync"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// rejectionTTL is the minimum time for which a rejection is remembered.
	rejectionTTL = time.Minute
	// maxRejections bounds each generation. Beyond it every producer counts as rejected, which errs
	// on the side of a retry.
	maxRejections = 10_000
)

// rejections remembers, by partition, which idempotent producers had a batch rejected. It is safe
// for concurrent use.
//
// When a client has five batches in flight and the first is rejected, the others leave a gap in its
// sequence. OUT_OF_ORDER_SEQUENCE_NUMBER, which clients take for data loss, would then be wrong;
// NOT_LEADER_OR_FOLLOWER, after which they resend all five, is right. Also, if the log does not
// know the producer, and so accepts any first sequence, it must not take the second of the five for
// the beginning. So the partition is given the earliest rejected batch (replication.Guard).
type rejections struct {
	now func() time.Time

	mu    sync.Mutex
	began time.Time
	young rejectionSet
	old   rejectionSet // the previous generation
}

// rejectionKey identifies a producer in a partition. It holds the topic as the client named it,
// because this broker may not know the topic yet when it rejects the first batch.
type rejectionKey struct {
	topic     routing.TopicRef
	partition int32
	producer  int64
}

// rejectionSet holds each producer's earliest batch that its client will resend, or nil if the
// client will resend none.
type rejectionSet struct {
	keys map[rejectionKey]*replication.Refusal
	full bool
}

func newRejections(now func() time.Time) *rejections { return &rejections{now: now} }

// note records a rejection. again is the batch, or nil if its client will not resend it.
func (r *rejections) note(k rejectionKey, again *replication.Refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ageLocked()
	known, ok := r.young.keys[k]
	switch {
	case !ok && len(r.young.keys) >= maxRejections:
		r.young.full = true
		return
	case r.young.keys == nil:
		r.young.keys = map[rejectionKey]*replication.Refusal{}
	}
	r.young.keys[k] = earlier(known, again)
}

// earlier returns the earlier of two rejected batches, either of which may be nil.
func earlier(a, b *replication.Refusal) *replication.Refusal {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	first := a.Earlier(*b)
	return &first
}

// recent reports whether the producer had a batch rejected in the last minute. Rejections of up to
// two minutes ago may count.
func (r *rejections) recent(k rejectionKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ageLocked()
	_, young := r.young.keys[k]
	_, old := r.old.keys[k]
	return young || old || r.young.full || r.old.full
}

// before returns the earliest recently rejected batch that precedes the one with header h and that
// its client will resend, or nil.
func (r *rejections) before(k rejectionKey, h segment.Header) *replication.Refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ageLocked()
	young, known := r.young.keys[k]
	old, knownBefore := r.old.keys[k]
	if (r.young.full || r.old.full) && !known && !knownBefore {
		// The set has overflowed: assume that the preceding batch was rejected.
		return &replication.Refusal{Epoch: h.ProducerEpoch, Sequence: max(h.BaseSequence-1, 0)}
	}
	return earlier(old, young)
}

func (r *rejections) ageLocked() {
	now := r.now()
	switch age := now.Sub(r.began); {
	case age < rejectionTTL:
		return
	case age < 2*rejectionTTL:
		r.old = r.young
	default:
		r.old = rejectionSet{}
	}
	r.young, r.began = rejectionSet{}, now
}
