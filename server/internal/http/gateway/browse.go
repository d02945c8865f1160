package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// ExcerptBytes is how much Browse keeps of a value, and of the key and the headers together.
	ExcerptBytes = 16 << 10
	// maxExcerpts bounds the records that one Browse keeps of all partitions.
	maxExcerpts = 1000
	// windowBytes is about how much of one partition is read at a time.
	windowBytes = 8 << 20
	// searchWindow is the offsets that a search reads first, while it knows no sizes.
	searchWindow = 250
)

// errEnough ends a read early.
var errEnough = errors.New("enough records")

var errBusySearching = errorf(kerr.BrokerNotAvailable, "this broker is busy with the searches of others")

// Excerpt is a copy of the beginning of a record.
type Excerpt struct {
	kgo.Record
	// ValueSize is that of the whole value. Cut says that something of the record is missing.
	ValueSize int
	Cut       bool
	// SchemaIDs and DecodeError are those of a schemacodec.Decoded.
	SchemaIDs   [2]int32
	DecodeError string
}

// ExcerptOf copies a record, up to ExcerptBytes.
func ExcerptOf(r *kgo.Record) *Excerpt {
	e := &Excerpt{Record: kgo.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp}, ValueSize: len(r.Value)}
	room := ExcerptBytes
	take := func(b []byte) []byte {
		n := min(len(b), room)
		for least := n - utf8.UTFMax; n > max(least, 0) && n < len(b) && !utf8.RuneStart(b[n]); {
			n--
		}
		room, e.Cut = room-n, e.Cut || n < len(b)
		return bytes.Clone(b[:n])
	}
	e.Value = take(r.Value)
	room = ExcerptBytes
	e.Key = take(r.Key)
	for _, h := range r.Headers {
		if room -= HeaderOverhead; room <= 0 {
			e.Cut = true
			break
		}
		e.Headers = append(e.Headers, kgo.RecordHeader{Key: string(take([]byte(h.Key))), Value: take(h.Value)})
	}
	return e
}

// Page says what Browse returns.
type Page struct {
	Search   *Search
	Backward bool
	Limit    int
	// Time is for how long Browse begins further reads.
	Time time.Duration
}

// scan is the state of one partition during Browse.
type scan struct {
	left    *offsetRange // in the cursor: what was neither returned nor rejected
	unread  offsetRange
	found   []*Excerpt // from between the two, in the order of the page
	window  int64      // how many offsets to read next
	reached int64      // the rank of the last record that was read
	ownsKey bool
}

// rank orders records by their timestamps; the lowest comes first.
func (p Page) rank(r *kgo.Record) int64 {
	if p.Backward {
		return -r.Timestamp.UnixMilli()
	}
	return r.Timestamp.UnixMilli()
}

// Browse returns the next records from one end of a cursor, and takes what it has passed out of the
// cursor. Each partition's records are in the order of their offsets, and the partitions are merged by
// timestamps. A short page is the last only if nothing is left in the cursor.
func (t *Topic) Browse(ctx context.Context, c *Cursor, p Page) (page []*Excerpt, err error) {
	slots := t.gateway.browsing
	if p.Search.Selects() {
		slots = t.gateway.searching
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return nil, errBusySearching
	}
	scans, keep := make([]*scan, len(c.ranges)), min(p.Limit, maxExcerpts/len(c.ranges))
	window := int64(keep)
	if p.Search.Selects() {
		window = searchWindow
	}
	for i, r := range c.ranges {
		scans[i] = &scan{left: &c.ranges[i], unread: r, window: window, reached: math.MinInt64,
			ownsKey: p.Search.key != nil && int(r.partition) == byKey.Partition(&kgo.Record{Key: p.Search.key}, int(t.Partitions()))}
	}
	for began, reads := time.Now(), true; len(page) < p.Limit; {
		s := p.first(scans, reads)
		switch {
		case s == nil:
			return page, nil
		case len(s.found) == 0:
			if err := t.readWindow(ctx, s, p, keep); err != nil {
				return nil, err
			}
			reads = time.Since(began) < p.Time
		case p.Backward:
			page, s.left.until, s.found = append(page, s.found[0]), s.found[0].Offset, s.found[1:]
		default:
			page, s.left.next, s.found = append(page, s.found[0]), s.found[0].Offset+1, s.found[1:]
		}
		if len(s.found) == 0 {
			*s.left = s.unread
		}
	}
	return page, nil
}

// first returns the partition that has the next record of the page, or may have it if more is read.
func (p Page) first(scans []*scan, reads bool) (first *scan) {
	var lowest int64
	for _, s := range scans {
		rank := s.reached
		if len(s.found) > 0 {
			rank = p.rank(&s.found[0].Record)
		} else if !reads || s.unread.next >= s.unread.until {
			continue
		}
		if s.ownsKey {
			return s
		}
		if first == nil || rank < lowest {
			first, lowest = s, rank
		}
	}
	return first
}

// readWindow reads the next offsets of a partition, and keeps so many of their matches.
func (t *Topic) readWindow(ctx context.Context, s *scan, p Page, keep int) error {
	window, size := s.unread, int64(1)
	if count := min(s.window, window.until-window.next); p.Backward {
		window.next = window.until - count
	} else {
		window.until = window.next + count
	}
	err := t.readAhead(ctx, window, func(r *kgo.Record) error {
		if !p.Backward || size == 1 {
			s.reached = p.rank(r)
		}
		if size += int64(Memory(r)); p.Backward && size > 8*windowBytes && s.window > 1 {
			return errEnough
		}
		if d := p.Search.Decode(ctx, r); p.Search.Match(r, d) {
			s.found = append(s.found, DecodedExcerpt(r, d))
		}
		if len(s.found) > keep {
			window.next = s.found[0].Offset + 1
			s.found = slices.Delete(s.found, 0, 1)
		} else if !p.Backward && (len(s.found) == keep || size > windowBytes) {
			window.until = r.Offset + 1
			return errEnough
		}
		return nil
	})
	switch {
	case err == errEnough && p.Backward: // the records are far larger than those that followed them
		s.found, s.window, s.reached = nil, max(s.window/16, 1), math.MinInt64
		return t.readWindow(ctx, s, p, keep)
	case err != nil && err != errEnough:
		return err
	case p.Backward:
		slices.Reverse(s.found)
		s.unread.until = window.next
	default:
		s.unread.next = window.until
	}
	if len(s.found) < keep {
		s.window = max(min(8*s.window, s.window*windowBytes/size, math.MaxInt32), 1)
	}
	return nil
}

// recordsOnly is a Visitor that passes gaps in silence.
type recordsOnly func(*kgo.Record) error

// Record implements Visitor.
func (f recordsOnly) Record(r *kgo.Record) error { return f(r) }

// Gap implements Visitor.
func (recordsOnly) Gap(Gap) error { return nil }

// readAhead visits a range, and fetches the next response while it visits one. The memory of that
// one is bounded only by the slots of Browse.
func (t *Topic) readAhead(ctx context.Context, offsets offsetRange, visit recordsOnly) error {
	ctx, cancel := context.WithCancel(ctx)
	var failure error
	responses := make(chan []*kgo.Record)
	go func() {
		defer close(responses)
		reader := t.NewReader(ctx, &Cursor{topic: t.meta.ID, ranges: []offsetRange{offsets}})
		defer reader.Close()
		for failure == nil && !reader.CaughtUp() {
			var records []*kgo.Record
			failure = reader.Poll(leaderTimeout, recordsOnly(func(r *kgo.Record) error {
				records = append(records, r)
				return nil
			}))
			responses <- records
		}
	}()
	defer func() { // also after a panic, or the reader would keep its memory for good
		cancel()
		for range responses {
		}
	}()
	for records := range responses {
		for _, r := range records {
			if err := cmp.Or(visit(r), ctx.Err()); err != nil {
				return err
			}
		}
	}
	return failure
}

// WithRecord calls use with one record, whose memory counts until use returns.
func (t *Topic) WithRecord(ctx context.Context, partition int32, offset int64, use func(*kgo.Record) error) error {
	return t.WithRecords(ctx, partition, []int64{offset}, use)
}

// WithRecords is WithRecord for ascending offsets. Those that are near each other share a fetch.
func (t *Topic) WithRecords(ctx context.Context, partition int32, offsets []int64, use func(*kgo.Record) error) (err error) {
	if err := t.checkPartition(partition); err != nil {
		return err
	}
	cursor := t.CursorAt(map[int32]int64{partition: 0})
	reader, unread := t.NewReader(ctx, cursor), &cursor.ranges[0]
	defer reader.Close()
	var ofUse error
	visit := recordsOnly(func(r *kgo.Record) error {
		if r.Offset == offsets[0] {
			if ofUse, offsets = use(r), offsets[1:]; ofUse != nil || len(offsets) == 0 {
				return errEnough
			}
		}
		return nil
	})
	for err == nil && len(offsets) > 0 && unread.next <= offsets[0] {
		if unread.next = offsets[0]; reader.CaughtUp() {
			break
		}
		err = reader.Poll(leaderTimeout, visit)
	}
	switch {
	case ofUse != nil || len(offsets) == 0:
		return ofUse
	case err != nil && !HasCode(err, kerr.OffsetOutOfRange):
		return err
	}
	return errorf(kerr.OffsetOutOfRange, "partition %d has no record at offset %d: it is not written yet, was deleted or compacted, "+
		"is a transaction's marker, or is not committed", partition, offsets[0])
}
