package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// wave is how many records are written at a time.
const wave = 300

// produces: the client writes the corpus in each of its codecs, and it is stored
// that way. Then the client reads it all back.
func produces(t *testing.T, s *stage, c client) string {
	topic := s.create(t, c.name+".produce", "millrace.compression=none")
	var names []string
	var sent []record
	var stored []*kgo.Record
	for _, in := range c.codecs {
		before := ends(recordsOf(stored))
		more := recordsOf(corpus(0, wave))
		c.produce(t, s, topic, in.name, more)
		sent, names, stored = append(sent, more...), append(names, in.name), s.stored(t, topic)
		check(t, judge(sent, recordsOf(stored)))
		// Not all: clients leave a batch as it is if it would not get smaller.
		if !slices.ContainsFunc(stored, func(r *kgo.Record) bool {
			return r.Offset >= before[r.Partition] && r.Attrs.CompressionType() == in.kind
		}) {
			t.Fatalf("no batch is stored as %s", in.name)
		}
	}
	if !c.setsNoTime {
		check(t, judge(sent, recordsOf(stored), timed))
	}
	c.consume(t, s, "offset", topic, 0, recordsOf(stored))
	return strings.Join(names, ",")
}

// tombstones: the client's null values delete their keys from a compacted topic, and
// it reads what is left, across gaps in and between batches.
func tombstones(t *testing.T, s *stage, c client) string {
	topic := s.create(t, c.name+".table", "cleanup.policy=compact", "max.compaction.lag.ms=1", "delete.retention.ms=0")
	var first, deletions, last, left []*kgo.Record
	for i := range 120 {
		r := &kgo.Record{Timestamp: epoch, Key: fmt.Appendf(nil, "key-%d", i), Value: fmt.Appendf(nil, "%0100d", i)}
		switch {
		case i >= 90:
			last, left = append(last, r), append(left, r)
		case i%2 == 0:
			first, left = append(first, r), append(left, r)
		default:
			first, deletions = append(first, r), append(deletions, &kgo.Record{Timestamp: epoch, Key: r.Key})
		}
	}
	c.produce(t, s, topic, plain.name, recordsOf(first))
	c.produce(t, s, topic, plain.name, recordsOf(deletions))
	for i, r := range last {
		r.Partition = int32(i % partitions)
	}
	s.write(t, topic, plain, last) // so that a reader sees where each partition ends
	var stored []record
	eventually(t, func() error {
		stored = recordsOf(s.stored(t, topic))
		return judge(recordsOf(left), stored)
	})
	c.consume(t, s, "offset", topic, 0, stored)
	return "ok"
}

// atRest fills a topic with plain records, which the broker stores as zstd.
func (s *stage) atRest(t *testing.T, topic string) (all []record) {
	t.Helper()
	for i := range 3 {
		all = append(all, s.write(t, topic, plain, corpus(i*wave, wave))...)
	}
	for _, r := range s.stored(t, topic) {
		if r.Attrs.CompressionType() != zstd.kind {
			t.Fatalf("offset %d of %s/%d is not stored as zstd", r.Offset, topic, r.Partition)
		}
	}
	return all
}

// byOffset: the client begins in the middle of a batch that is stored as zstd.
func byOffset(t *testing.T, s *stage, c client) string {
	const from = 17
	topic := s.create(t, c.name+".offset")
	c.consume(t, s, "offset", topic, from, s.atRest(t, topic)[from*partitions:])
	return "ok"
}

// byTime: it begins at a time between two records of a later batch.
func byTime(t *testing.T, s *stage, c client) string {
	topic := s.create(t, c.name+".time")
	want := s.atRest(t, topic)[wave+wave/2+1:]
	c.consume(t, s, "time", topic, want[0].time-1, want)
	return "ok"
}

// rebalances: a second member joins, then the first one leaves. Between them they
// read every record once.
func rebalances(t *testing.T, s *stage, c client) string {
	name := s.create(t, c.name+".rebalance")
	var all []record
	share := func(members ...*driver) {
		s.balanced(t, name, len(members))
		all = s.share(t, name, all, members...)
	}
	first := c.start(t, "group", s.brokers, name, name)
	share(first)
	second := c.start(t, "group", s.brokers, name, name)
	share(first, second)
	if n := len(second.read(t)); n == 0 || n == wave {
		t.Errorf("the second member read %d of the %d records that the two shared", n, wave)
	}
	ofFirst := first.finish(t)
	share(second)
	c.hasRead(t, all, ofFirst, second.finish(t))
	return "ok"
}

// share adds a wave to the records of a topic, and waits until the members of the group of the same
// name have read and committed it.
func (s *stage) share(t *testing.T, name string, all []record, members ...*driver) []record {
	t.Helper()
	all = append(all, s.write(t, name, plain, corpus(len(all), wave))...)
	await(t, all, members...)
	s.committed(t, name, name, all)
	return all
}

// positions: the client goes on from positions that the witness committed, and a
// client of another library from those that it leaves.
func positions(t *testing.T, s *stage, c client) string {
	const skipped = 40
	name := s.create(t, c.name+".positions")
	all := s.write(t, name, plain, corpus(0, wave))
	var begin kadm.Offsets
	for p, at := range ends(all[:skipped]) {
		begin.AddOffset(name, int32(p), at, -1)
	}
	eventually(t, func() error { return s.admin.CommitAllOffsets(t.Context(), name, begin) })
	c.consume(t, s, "group", name, name, all[skipped:])
	s.committed(t, name, name, all)
	c.successor().consume(t, s, "group", name, name, s.write(t, name, plain, corpus(wave, wave)))
	return "ok"
}
