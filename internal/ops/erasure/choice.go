package erasure

import (
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file keeps what is chosen in one topic.

// kind says what a record means to the later ones with its key.
type kind int

const (
	// A plain topic keeps each record for itself.
	plainTopic kind = iota
	// In compacted and keyed topics a key has one value, so an older one must not return.
	compactedTopic
	keyedTopic
	// A schedule is keyed by the ids of its records.
	scheduleTopic
)

// topic is one that the user may describe, with what is chosen in it.
type topic struct {
	logreader.Topic
	kind    kind
	allowed ops.Operations
	// isSelected says that the request names it. Any other has only copies of chosen records.
	isSelected bool

	partitions []*partition
	// keys has the stored forms of the keys that are erased whole.
	keys map[string]bool
	// origins are the topics whose dead letters or retries are chosen here.
	origins map[string]bool

	// hasLetters says that a record was read which names an origin.
	hasLetters bool
	// isProjected says that a projection has written a record, and projection is the last group that one names.
	isProjected bool
	projection  string
}

// partition has the chosen records of one partition.
type partition struct {
	// end is the high watermark at the first reading, and latestEnd that at the last.
	end, latestEnd int64
	wasRead        bool
	// start is the log's first offset when it was last read whole.
	start int64

	records map[int64]*chosen
	// rows has the last record of each key that is erased whole. Only compacted and keyed topics have any.
	rows map[string]row
	// tombstones has those that a deferred order removes, by their offsets.
	tombstones map[int64]*chosen
}

// chosen is what is kept of a chosen record.
type chosen struct {
	term      int32
	timestamp int64
	// content and key are hashes, by which the record's dead letters are known.
	content, key [sha256.Size]byte
	// needsOffset says that no order has the record yet, and that none by key will.
	needsOffset bool
}

// row is what the tombstone of a key needs.
type row struct {
	version int64
	// headers name the key's schema, if its bytes do not.
	headers []kgo.RecordHeader
}

func newTopic(listed logreader.Topic, k kind, allowed ops.Operations) *topic {
	t := &topic{Topic: listed, kind: k, allowed: allowed, keys: map[string]bool{}, origins: map[string]bool{}}
	for range listed.Leaders {
		t.partitions = append(t.partitions, &partition{records: map[int64]*chosen{}, rows: map[string]row{}, tombstones: map[int64]*chosen{}})
	}
	return t
}

func (t *topic) isTable() bool { return t.kind == compactedTopic || t.kind == keyedTopic }

// noteEnd takes the high watermark up to which a partition is about to be read.
func (p *partition) noteEnd(end int64) {
	if !p.wasRead {
		p.end = end
	}
	p.wasRead = true
	p.latestEnd = end
}

// noteWriter takes any record of the topic, and keeps what its headers say about who writes here.
func (t *topic) noteWriter(r *kgo.Record) {
	for _, h := range r.Headers {
		switch h.Key {
		case protocol.HeaderErrorTopic:
			t.hasLetters = true
		case protocol.ProjectionHeader:
			t.isProjected = true

			var position struct{ Group string }
			if json.Unmarshal(h.Value, &position) == nil && position.Group != "" {
				t.projection = position.Group
			}
		}
	}
}

// chooseRecord chooses a record by its offset. It reports false if that was chosen before.
func (t *topic) chooseRecord(r *kgo.Record) bool {
	p := t.partitions[r.Partition]
	if p.records[r.Offset] != nil {
		return false
	}

	p.records[r.Offset] = newChosen(r)
	return true
}

func newChosen(r *kgo.Record) *chosen {
	return &chosen{
		term: r.LeaderEpoch, timestamp: r.Timestamp.UnixMilli(), needsOffset: true,
		content: tags.ContentHash(r.Key, r.Value), key: sha256.Sum256(r.Key),
	}
}

// chooseKey chooses a record, and all others with its key. The records of a key must come in their order.
func (t *topic) chooseKey(r *kgo.Record) {
	t.keys[string(r.Key)] = true

	p := t.partitions[r.Partition]
	p.records[r.Offset] = newChosen(r)
	p.records[r.Offset].needsOffset = false

	if t.isTable() {
		p.rows[string(r.Key)] = rowOf(r)
	}
}

func rowOf(r *kgo.Record) row {
	last := row{version: r.Offset}
	if r.Value == nil {
		last.version = protocol.NoVersion
	}

	for _, h := range r.Headers {
		if h.Key == schemas.Headers[schemas.Key] {
			last.headers = append(last.headers, kgo.RecordHeader{Key: h.Key, Value: slices.Clone(h.Value)})
		}
	}
	return last
}

// erasesKeyOf reports whether a record has a key that is erased whole.
func (t *topic) erasesKeyOf(r *kgo.Record) bool { return r.Key != nil && t.keys[string(r.Key)] }

// recordAt returns the chosen record at a place of the topic, or nil.
func (t *topic) recordAt(partition int32, offset int64) *chosen {
	if partition < 0 || int(partition) >= len(t.partitions) {
		return nil
	}
	return t.partitions[partition].records[offset]
}

func (t *topic) countRecords() (n int) {
	for _, p := range t.partitions {
		n += len(p.records)
	}
	return n
}

func (t *topic) countTombstones() (n int) {
	for _, p := range t.partitions {
		n += len(p.rows)
	}
	return n
}

// unordered returns the offsets that still need an order, ascending, and the highest term among their records.
func (p *partition) unordered() (offsets []int64, term int32) {
	for _, offset := range slices.Sorted(maps.Keys(p.records)) {
		if record := p.records[offset]; record.needsOffset {
			offsets = append(offsets, offset)
			term = max(term, record.term)
		}
	}
	return offsets, term
}

// needsMarker reports whether a partition's log may end without a record.
func (t *topic) needsMarker(index int32) bool {
	p := t.partitions[index]
	_, endsInTombstone := p.tombstones[p.latestEnd-1]

	// An id's old tombstones are erased with it, and are not among the chosen records.
	losesIDs := t.kind == scheduleTopic && len(t.keys) > 0
	return endsInTombstone || losesIDs || p.records[p.latestEnd-1] != nil
}
