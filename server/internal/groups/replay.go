package groups

import (
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// applyOffset applies a plain commit or a tombstone.
func (img *image) applyOffset(key recordKey, r segment.Record) {
	if r.Value != nil {
		img.setOffset(key.group, key.target, img.readOffset(r))
		img.pending.supersede(key.group, key.target)
		return
	}
	offsets := img.offsets[key.group]
	if delete(offsets, key.target); len(offsets) == 0 {
		delete(img.offsets, key.group)
	}
	img.pending.erase(key.group, key.target)
}

// readOffset returns the offset of a record, or a corrupt one.
func (img *image) readOffset(r segment.Record) offsetEntry {
	p, err := decodeOffset(r)
	if err != nil {
		img.corrupt++
		return offsetEntry{corrupt: true, at: time.UnixMilli(r.Timestamp)}
	}
	return p
}

func (img *image) setOffset(group string, target topicPartition, p offsetEntry) {
	if img.offsets[group] == nil {
		img.offsets[group] = make(map[topicPartition]offsetEntry)
	}
	img.offsets[group][target] = p
}

// applyTransactional adds a record of a transaction: a pending offset, or a marker.
func (img *image) applyTransactional(h segment.Header, r segment.Record) {
	if h.Attributes.Control() {
		img.applyMarker(h, r)
		return
	}
	key, err := decodeKey(r.Key)
	if err != nil || key.version != offsetKeyV0 && key.version != offsetKeyV1 {
		img.skipped++
		return
	}
	p := &pendingOffset{
		offsetEntry: img.readOffset(r), group: key.group, target: key.target, producer: h.ProducerID, producerEpoch: h.ProducerEpoch,
	}
	img.pending.add(p)
	img.pending.setDurable(p)
}

// applyMarker ends a transaction, of which compaction may have left any part. If the marker cannot
// be read, either of two offsets may be the committed one, so the image keeps a corrupt one.
func (img *image) applyMarker(h segment.Header, r segment.Record) {
	marker, err := segment.MarkerOf(h, r)
	if err != nil {
		img.corrupt++
	}
	for p := range img.pending.byProducer[h.ProducerID] {
		p.corrupt = p.corrupt || err != nil
		if img.pending.end(p, marker.Commit || err != nil) {
			img.setOffset(p.group, p.target, p.offsetEntry)
		}
	}
}

// installOffsets gives the shard the committed and the pending offsets of an image.
func (s *shard) installOffsets(img *image) {
	next := s.c.cfg.NextConnection() // see late.go
	for id, offsets := range img.offsets {
		for target, p := range offsets {
			p.connection = next
			offsets[target] = p
		}
		g := s.group(id, true)
		g.offsets, g.hadOffsets = offsets, true
		g.countOffsets(len(offsets))
	}
	s.pending = img.pending
	s.dropEnded()
	for id, targets := range s.pending.byGroup {
		g := s.group(id, true)
		g.hadOffsets = true
		for target, offsets := range targets {
			for _, p := range offsets {
				p.connection = next
			}
			g.countOffsets(len(offsets))
			if _, durable := g.offsets[target]; durable { // counted above
				g.countOffsets(-1)
			}
		}
	}
}

// dropEnded removes the loaded offsets of transactions that the log knows to have ended, which
// would otherwise be unstable for good. Compaction may remove a marker after the load has read its
// records, and a repair may lose one.
func (s *shard) dropEnded() {
	store, ok := s.c.cfg.Store.(coordinator.TransactionStore)
	if !ok {
		return
	}
	for _, offsets := range s.pending.byProducer {
		for p := range offsets {
			if open, err := store.InTransaction(s.Partition(), s.Term(), p.producer, p.producerEpoch); open || err != nil {
				continue
			}
			if !p.superseded {
				s.warn(p.group, "the marker of a transaction is missing: its offsets count as aborted", "producer", p.producer)
			}
			s.pending.end(p, false)
		}
	}
}
