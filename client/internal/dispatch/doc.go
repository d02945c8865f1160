// Package dispatch keeps track of records that finish in any order, so that only offsets without an
// unfinished record before them are committed.
//
// A [Dispatcher] also runs the work: it holds a bounded buffer, and calls a function on several
// goroutines, one call at a time for each partition or key.
//
//	d := dispatch.New(ctx, dispatch.Config{Workers: 8, ByKey: true, Handle: handle, ...})
//	for {
//		room := d.Room(ctx, partitions)
//		for records := range poll(room) {
//			d.Add(records)
//		}
//		commit(d.Offsets())
//	}
//
// A [Ledger] only does the bookkeeping, for a program that runs the work itself.
package dispatch

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Partition names a partition of a topic.
type Partition struct {
	Topic string
	ID    int32
}

// Offsets are offsets to commit, by topic and partition.
type Offsets = map[string]map[int32]kgo.EpochOffset

// Unfinished is a record that is being worked on.
type Unfinished struct {
	Partition
	Offset int64
	Since  time.Time
}

func partitionOf(r *kgo.Record) Partition { return Partition{r.Topic, r.Partition} }

// after is the offset to commit once r and all before it are finished.
func after(r *kgo.Record) kgo.EpochOffset {
	return kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset + 1}
}

func setOffset(offsets Offsets, p Partition, offset kgo.EpochOffset) {
	if offsets[p.Topic] == nil {
		offsets[p.Topic] = map[int32]kgo.EpochOffset{}
	}
	offsets[p.Topic][p.ID] = offset
}

// named yields the states of the named partitions that have one.
func named[T any](states map[Partition]T, names map[string][]int32) iter.Seq2[Partition, T] {
	return func(yield func(Partition, T) bool) {
		for topic, ids := range names {
			for _, id := range ids {
				if state, ok := states[Partition{topic, id}]; ok && !yield(Partition{topic, id}, state) {
					return
				}
			}
		}
	}
}

// await waits on cond, whose lock the caller holds, until done is true, ctx ends or the timeout is
// over. It returns done's last result.
func await(ctx context.Context, cond *sync.Cond, timeout time.Duration, done func() bool) bool {
	if done() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		cond.L.Lock()
		defer cond.L.Unlock()
		cond.Broadcast()
	})()
	for ctx.Err() == nil {
		if cond.Wait(); done() {
			return true
		}
	}
	return false
}
