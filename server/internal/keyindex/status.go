package keyindex

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// loadedEnd returns the offset below which the index has all records, or -1 until it has loaded.
func (x *Index) loadedEnd() segment.Offset {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.loaded {
		return -1
	}
	return x.end
}

func (x *Index) reached(offset segment.Offset) bool { return x.loadedEnd() >= max(offset, 0) }

// loading also covers a follower whose log has caught up faster than its index.
func (x *Index) loading() bool { return !x.reached(x.log.HighWatermark() - 10*maxLag) }

// CompactionLimit returns the offset up to which a log may be compacted, or -1 for a pause. An index
// that has seen a record must also see its tombstone.
func (s *Set) CompactionLimit(id replication.GroupID) segment.Offset {
	t, exists := s.router.View().Topic(id.Topic)
	if !exists || !t.Keyed() {
		return math.MaxInt64
	} else if x := s.index(t, id.Partition); x != nil {
		return x.loadedEnd()
	}
	return -1
}

// LoadingOn reports whether another broker could not yet serve a keyed partition, or does not say.
func (s *Set) LoadingOn(ctx context.Context, node metadata.NodeID, id replication.GroupID) bool {
	if t, exists := s.router.View().Topic(id.Topic); !exists || !t.Keyed() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, Wait)
	defer cancel()
	body, _ := binary.Append(nil, binary.BigEndian, id) // its size is fixed
	reply, err := s.host.Call(ctx, node, replication.Control, replication.MethodKeyIndex, body)
	return err != nil || len(reply) == 0
}

// serveLoading responds with one byte if the index has loaded, and otherwise with none.
func (s *Set) serveLoading(r *replication.Request) {
	var id replication.GroupID
	_, err := binary.Decode(r.Body, binary.BigEndian, &id)
	if t, exists := s.router.View().Topic(id.Topic); err == nil && exists && t.Keyed() {
		if x := s.index(t, id.Partition); x != nil && !x.loading() {
			r.Reply([]byte{1})
			return
		}
	}
	r.Reply(nil)
}

// Memory returns the bytes that the indexes count, and their limit.
func (s *Set) Memory() (used, limit int64) { return s.budget.used.Load(), s.budget.limit() }

// Limit is Memory as a limit of the broker, which is reached once another key may not fit.
func (s *Set) Limit() tags.Limit {
	l := tags.Limit{Key: configs.KeyedMemoryKey, Of: "bytes for key indexes"}
	if l.Used, l.Max = s.Memory(); l.Used > 0 && l.Used+keyBytes+timerBytes > l.Max {
		l.Used = max(l.Used, l.Max)
	}
	return l
}

// Largest returns the name of the topic whose indexes take the most memory.
func (s *Set) Largest() (name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sizes := map[string]int64{}
	for id, x := range s.indexes {
		if t, exists := s.router.View().Topic(id.Topic); exists {
			if sizes[t.Name] += x.counted.Load(); sizes[t.Name] > sizes[name] {
				name = t.Name
			}
		}
	}
	return name
}

// Warnings reports indexes that have not loaded.
func (s *Set) Warnings() (all []tags.Warning) {
	var loading []string
	for t := range s.router.View().Topics() {
		for i := 0; t.Keyed() && i < len(t.Partitions); i++ {
			if x := s.index(t, int32(i)); x != nil && x.loading() {
				loading = append(loading, fmt.Sprintf("%s/%d", t.Name, i))
			}
		}
	}
	if len(loading) > 0 {
		remedy := tags.Wait("they have, before you stop another broker").
			WithNote("a load reads the whole partition, and stops at corruption until that is repaired")
		all = append(all, tags.Warning{Name: tags.KeyIndexWarning, Failure: true,
			Message: fmt.Sprintf("key indexes that have not loaded: %d, the first is of %s", len(loading), loading[0]),
		}.WithRemedy(remedy))
	}
	return all
}
