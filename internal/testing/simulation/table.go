package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

const (
	// tableTopic is compacted continuously. It has one writer, so that each record follows from its
	// offset: see row.
	tableTopic = "table"
	tablePause = 100 * time.Millisecond
	// tableLives is how many keys are live at a time.
	tableLives = 8
	// tableKeyless is how many records without a key the topic begins with. They must stay.
	tableKeyless = 2
)

var (
	// eagerly is how tableTopic and positionsTopic are compacted.
	eagerly = log.Compaction{MaxLag: time.Second, DeleteRetention: 200 * time.Millisecond, MergeBytes: 2 << 10}
	// cleaner has room for fewer keys than there are.
	cleaner = policies.Cleaner{Interval: 300 * time.Millisecond, Horizons: time.Second, MapBytes: 256}
)

// row returns the record at an offset. A key is set, set again, deleted and never used again, so
// that no later write can hide a resurrected value.
func row(offset segment.Offset) segment.Record {
	n := int(offset)
	if n < tableKeyless {
		return segment.Record{Value: []byte(strconv.Itoa(n))}
	}

	r := segment.Record{Key: []byte(strconv.Itoa(n/3 - n%3*tableLives/2))}
	if n%3 < 2 {
		r.Value = []byte(strconv.Itoa(n))
	}
	return r
}

// rows are the values of the live keys, and of the records without a key.
type rows map[string]string

func (s rows) apply(r segment.Record) {
	if r.Key == nil {
		s["without a key: "+string(r.Value)] = string(r.Value)
		return
	}

	if s[string(r.Key)] = string(r.Value); r.Value == nil {
		delete(s, string(r.Key))
	}
}

// table is tableTopic in one run.
type table struct {
	*cluster
	id    segment.TopicID
	acked atomic.Int64 // records
}

// startTable creates the topic, and writes to it and checks it until the load ends.
func (s *simulation) startTable() error {
	t, err := s.cluster.create(tableTopic, 1, nil, s.rng.Uint64)
	if err != nil {
		return err
	}
	s.table = &table{cluster: s.cluster, id: t.ID}
	s.load.wait.Go(func() {
		for turn := 0; !closed(s.load.finish); turn++ {
			s.table.write()
			s.table.check(s.cluster.nodes[turn%len(s.cluster.nodes)])
			time.Sleep(tablePause)
		}
	})
	return nil
}

func (t *table) write() { t.writeNext(tableTopic, t.id, &t.acked, row) }

// writeNext proposes the next record of a topic with one writer to the replicas that believe they lead.
func (c *cluster) writeNext(name string, id segment.TopicID, acked *atomic.Int64, recordAt func(segment.Offset) segment.Record) {
	for _, n := range c.nodes {
		if r, _ := n.replicaOf(id, 0); r != nil && r.Leadership().Leader {
			next := segment.Offset(acked.Load())
			batch := segment.Build([]segment.Record{recordAt(next)}, segment.BuildOptions{Producer: &segment.Producer{ID: 1, Sequence: int32(next)}})
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			result, err := await(ctx, r.Propose(ctx, batch, replication.Guard{}))
			cancel()
			if err != nil {
				continue
			}

			acked.Add(1)
			if result.Base != next {
				c.faults.Add(durability.OI, "%s: record %d was acknowledged at offset %d", name, next, result.Base)
			}
		}
	}
}

// check reads a node's replica, which must show no value that is overwritten or deleted as of its
// log end. After a snapshot transfer it may lack a value whose successor it has yet to receive.
// whole reports that it lacks nothing, and is compacted.
func (t *table) check(n *node) (whole bool) {
	r, _ := n.replicaOf(t.id, 0)
	if r == nil {
		return false
	}
	l, got, want := r.Log(), rows{}, rows{}
	end, count := l.HighWatermark(), 0
	for from := segment.Offset(0); from < end; {
		records, next, err := readSome(r, from, end)
		if err != nil || next <= from {
			return false
		}
		for _, record := range records {
			got.apply(record)
		}
		from, count = next, count+len(records)
	}
	if r.Log() != l || l.HighWatermark() != end {
		return false // the log changed during the read
	}
	for offset := range end {
		want.apply(row(offset))
	}
	for key, value := range got {
		if want[key] != value {
			t.faults.Add(durability.NP, "%s: below offset %d %s shows %s=%s, which is %q", tableTopic, end, n, key, value, want[key])
		}
	}
	return int64(end) >= t.acked.Load() && maps.Equal(got, want) && count <= len(want)+1 // the last tombstone stays
}

// last waits, when all faults are over, until every replica is whole. t may be nil.
func (t *table) last() error {
	for limit := time.Now().Add(recovery); t != nil; time.Sleep(tablePause) {
		var whole []fmt.Stringer
		for _, n := range t.nodes {
			if t.check(n) {
				whole = append(whole, n)
			}
		}
		if len(whole) >= members {
			break
		}
		if time.Now().After(limit) {
			t.faults.Add(durability.NL, "%s: only %v have every key, and each once", tableTopic, whole)
			return errors.New(tableTopic + " is not whole")
		}
	}
	return nil
}
