package quota

import (
	"maps"
	"sync"
	"time"
)

const (
	// maxBuckets bounds the buckets that a default quota gives to each client id or address, since
	// clients choose those. Further ones use the overflow bucket of their rule.
	maxBuckets = 50_000
	// sweepInterval is how often the buckets that are full are dropped.
	sweepInterval = 10 * time.Second
)

// bucketKey names a bucket. user and client are 0 if the quota does not tell them apart.
type bucketKey struct {
	kind         Kind
	user, client uint64
}

// sharedClient takes the place of the clients that found the table full. No nameKey is even.
const sharedClient = 2

// bucket is a token bucket. The one of x/time/rate rejects a charge above its burst, and a request
// must be charged whatever its size.
type bucket struct {
	tokens, rate float64
	at           time.Time
}

// refill adds the tokens that have come since the last call, at the rate that holds now.
func (b *bucket) refill(k Kind, rate float64, now time.Time) {
	b.tokens += rate * now.Sub(b.at).Seconds()
	b.tokens, b.rate, b.at = min(b.tokens, rate*kinds[k].burst.Seconds()), rate, now
}

// delay returns how long the bucket needs to be at zero again.
func (b *bucket) delay(k Kind) time.Duration {
	return time.Duration(min(max(-b.tokens/b.rate, 0), kinds[k].maxDelay.Seconds()) * float64(time.Second))
}

// buckets holds the buckets that are not full. It is safe for concurrent use.
type buckets struct {
	mu    sync.Mutex // a leaf
	byKey map[bucketKey]*bucket
	swept time.Time
}

// charge takes tokens from a rule's bucket, and returns how long the client must wait. If mayReject is
// set and that would be longer than the longest delay, it takes nothing.
func (s *buckets) charge(r rule, amount float64, mayReject bool) (delay time.Duration, taken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k, b := r.bucket.kind, s.findLocked(r, time.Now())
	left, lowest := b.tokens-amount, -r.rate*kinds[k].maxDelay.Seconds()
	if mayReject && left < lowest {
		return b.delay(k), false
	}
	b.tokens = max(left, lowest)
	return b.delay(k), true
}

// findLocked returns a rule's bucket, refilled. A new one is full.
func (s *buckets) findLocked(r rule, now time.Time) *bucket {
	if now.Sub(s.swept) >= sweepInterval {
		s.sweepLocked(now)
	}
	key := r.bucket
	if len(s.byKey) >= maxBuckets && r.overflow != (bucketKey{}) && s.byKey[key] == nil {
		key = r.overflow
	}
	b := s.byKey[key]
	if b == nil {
		b = &bucket{tokens: r.rate * kinds[key.kind].burst.Seconds(), at: now}
		s.byKey[key] = b
	}
	b.refill(key.kind, r.rate, now)
	return b
}

// sweepLocked drops the buckets that are full, since those are the same as new ones.
func (s *buckets) sweepLocked(now time.Time) {
	if s.swept = now; s.byKey == nil {
		s.byKey = map[bucketKey]*bucket{}
	}
	maps.DeleteFunc(s.byKey, func(key bucketKey, b *bucket) bool {
		return b.tokens+b.rate*now.Sub(b.at).Seconds() >= b.rate*kinds[key.kind].burst.Seconds()
	})
}
