package gateway

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
)

const (
	// MaxPartitions bounds a cursor, so that it fits into a header.
	MaxPartitions = 1000
	// noEnd is the until of a range that has none.
	noEnd         = math.MaxInt64
	cursorVersion = 1
)

// Cursor is where a reader stands. It grants nothing, so it has a checksum and no signature.
type Cursor struct {
	topic segment.TopicID
	// grows says that it has all partitions, and takes up those that are added.
	grows  bool
	ranges []offsetRange // by ascending partition
}

// offsetRange is what is left to read of a partition.
type offsetRange struct {
	partition   int32
	next, until int64
}

// String returns the cursor in characters that need no escape in a URL:
//
//	version | grows | topic id | for each range, varints of partition, next, and until + 1 or 0 | CRC-32
func (c *Cursor) String() string {
	b := append([]byte{cursorVersion, 0}, c.topic[:]...)
	if c.grows {
		b[1] = 1
	}
	for _, r := range c.ranges {
		for _, n := range [...]uint64{uint64(r.partition), uint64(r.next), (uint64(r.until) + 1) & noEnd} {
			b = binary.AppendUvarint(b, n)
		}
	}
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// parseCursor returns nil unless String could have written the text.
func parseCursor(text string) *Cursor {
	const head = 2 + len(segment.TopicID{})
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) <= head+crc32.Size {
		return nil
	}
	c := &Cursor{topic: segment.TopicID(b[2:head]), grows: b[1] == 1}
	for b = b[head : len(b)-crc32.Size]; len(b) > 0; {
		var fields [3]int64
		for i := range fields {
			value, n := binary.Uvarint(b)
			if n <= 0 || value >= noEnd {
				return nil
			}
			fields[i], b = int64(value), b[n:]
		}
		r, n := offsetRange{int32(fields[0]), fields[1], (fields[2] - 1) & noEnd}, len(c.ranges)
		if n == MaxPartitions || n > 0 && r.partition <= c.ranges[n-1].partition || c.grows && int(r.partition) != n {
			return nil
		}
		c.ranges = append(c.ranges, r)
	}
	if c.String() != text { // this checks the version and the checksum too
		return nil
	}
	return c
}

// Resume reads a cursor of this topic.
func (t *Topic) Resume(ctx context.Context, text string) (*Cursor, error) {
	c := parseCursor(text)
	if c != nil && (c.topic != t.meta.ID || c.ranges[len(c.ranges)-1].partition >= t.Partitions()) {
		if err := t.refresh(ctx, t.Name()); err != nil {
			return nil, err
		}
	}
	switch {
	case c == nil:
		return nil, errorf(kerr.InvalidRequest, "the cursor is empty, cut off or altered: send it as it came, or start anew with from")
	case c.topic != t.meta.ID:
		return nil, errorf(kerr.InconsistentTopicID, "the cursor is of another topic, or of a deleted one named %q: start anew with from", t.Name())
	}
	return c, t.checkPartition(c.ranges[len(c.ranges)-1].partition)
}

// Offsets returns the next offset of each partition.
func (c *Cursor) Offsets() map[int32]int64 {
	offsets := map[int32]int64{}
	for _, r := range c.ranges {
		offsets[r.partition] = r.next
	}
	return offsets
}

// Left counts the offsets that a cursor with an end has yet to pass.
func (c *Cursor) Left() (offsets int64) {
	for _, r := range c.ranges {
		offsets += max(r.until-r.next, 0)
	}
	return offsets
}

// Following returns a cursor without an end, which begins where this one ends.
func (c *Cursor) Following() *Cursor {
	following := &Cursor{topic: c.topic}
	for _, r := range c.ranges {
		following.ranges = append(following.ranges, offsetRange{r.partition, r.until, noEnd})
	}
	return following
}

// CursorAt returns a cursor without an end, at these offsets of these partitions.
func (t *Topic) CursorAt(offsets map[int32]int64) *Cursor {
	c := &Cursor{topic: t.meta.ID}
	for _, partition := range slices.Sorted(maps.Keys(offsets)) {
		c.ranges = append(c.ranges, offsetRange{partition, offsets[partition], noEnd})
	}
	return c
}

// Growing makes a cursor that has all partitions take up those that are added, and returns it.
func (t *Topic) Growing(c *Cursor) *Cursor {
	c.grows = len(c.ranges) >= int(t.Partitions())
	return c
}

// Until makes a cursor end at these offsets, and returns it.
func (c *Cursor) Until(ends map[int32]int64) *Cursor {
	for i, r := range c.ranges {
		c.ranges[i].until = ends[r.partition]
	}
	return c
}
