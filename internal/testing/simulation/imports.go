package simulation

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

const (
	// copyTopic gets the same records from two importers. Each record's value is its offset.
	copyTopic   = "copy"
	importPause = 200 * time.Millisecond
)

// imports is copyTopic in one run.
type imports struct {
	*cluster
	id    segment.TopicID
	acked [2]atomic.Int64 // the end of each importer's last success
}

// startImports creates the topic, and imports into it until the load ends.
func (s *simulation) startImports() error {
	t, err := s.cluster.create(copyTopic, 1, nil, s.rng.Uint64)
	if err != nil {
		return err
	}
	s.imports = &imports{cluster: s.cluster, id: t.ID}
	for importer := range s.imports.acked {
		s.load.wait.Go(func() {
			for turn := 0; !closed(s.load.finish); turn++ {
				s.imports.write(importer, s.cluster.nodes[turn%len(s.cluster.nodes)])
			}
		})
	}
	return nil
}

// write imports three batches at the end that a replica had a moment ago. The importers cut their
// batches differently.
func (im *imports) write(importer int, n *node) {
	r, _ := n.replicaOf(im.id, 0)
	if r == nil || !r.Leadership().Leader {
		time.Sleep(importPause / 4)
		return
	}
	term, end := r.Leadership().Term, r.Log().NextOffset()
	guard := replication.Guard{Term: term, ImportAt: new(end)}
	time.Sleep(importPause / time.Duration(1+importer))
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var last *replication.Proposal
	for range 3 {
		base, records := end, make([]segment.Record, 1+importer)
		for i := range records {
			records[i].Value = []byte(strconv.Itoa(int(end)))
			end++
		}
		last = r.Propose(ctx, segment.Build(records, segment.BuildOptions{BaseOffset: base}), guard)
	}
	if _, err := await(ctx, last); err == nil {
		im.acked[importer].Store(max(im.acked[importer].Load(), int64(end)))
	}
}

// check reads a node's replica, and reports whether it has all that was acknowledged.
func (im *imports) check(n *node) bool {
	r, _ := n.replicaOf(im.id, 0)
	if r == nil {
		return false
	}
	end := r.Log().HighWatermark()
	for from := segment.Offset(0); from < end; {
		records, next, err := readSome(r, from, end)
		if err != nil || next <= from {
			return false
		}
		for _, record := range records {
			if string(record.Value) != strconv.Itoa(int(record.Offset)) {
				im.faults.Add(durability.OI, "%s: %s has the source's record %s at offset %d", copyTopic, n, record.Value, record.Offset)
				return true
			}
		}
		from = next
	}
	return int64(end) >= max(im.acked[0].Load(), im.acked[1].Load())
}

// last waits, when all faults are over, until every replica is whole. im may be nil.
func (im *imports) last() error {
	for limit := time.Now().Add(recovery); im != nil; time.Sleep(importPause) {
		whole := 0
		for _, n := range im.nodes {
			if im.check(n) {
				whole++
			}
		}
		if whole >= members {
			break
		}
		if time.Now().After(limit) {
			im.faults.Add(durability.NL, "%s: only %d replicas have all that was acknowledged", copyTopic, whole)
			return errors.New(copyTopic + " is not whole")
		}
	}
	return nil
}
