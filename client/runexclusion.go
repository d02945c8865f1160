package client

import (
	"context"
	"hash/maphash"
	"sync"
)

// exclusion keeps two dispatchers from calling the handler at once for one partition, or with ByKey for
// one key. RetryTopics gives that promise up; a program that only finds retry topics still counts on it.
type exclusion struct {
	byKey bool
	seed  maphash.Seed

	mu sync.Mutex
	// running has each call under way, with a channel if another waits for its end.
	running map[orderKey]chan struct{}
}

// orderKey is what two calls must not share.
type orderKey struct {
	topicPartition
	keyHash uint64 // 0 without ByKey
}

func newExclusion(byKey bool) *exclusion {
	return &exclusion{byKey: byKey, seed: maphash.MakeSeed(), running: map[orderKey]chan struct{}{}}
}

// keyOf returns the orderKey of a record as the handler gets it. With ByKey a null key has none.
func (e *exclusion) keyOf(r *Record) (_ orderKey, ordered bool) {
	key := orderKey{topicPartition: topicPartition{r.Topic, r.Partition}}
	if !e.byKey {
		return key, true
	}

	key.keyHash = maphash.Bytes(e.seed, r.Key)
	return key, r.Key != nil
}

// enter waits until no call with the key is under way. Unless it fails, the caller must leave.
func (e *exclusion) enter(ctx context.Context, key orderKey) error {
	for {
		ended := e.tryEnter(key)
		if ended == nil {
			return nil
		}

		select {
		case <-ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryEnter returns nil if it has entered, and otherwise a channel that is closed when the other call ends.
func (e *exclusion) tryEnter(key orderKey) <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()

	ended, taken := e.running[key]
	if taken && ended == nil {
		ended = make(chan struct{})
	}
	e.running[key] = ended
	return ended
}

func (e *exclusion) leave(key orderKey) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if ended := e.running[key]; ended != nil {
		close(ended)
	}
	delete(e.running, key)
}
