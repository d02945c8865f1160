package durability

import (
	"hash/maphash"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/millrace/millrace/segment"
)

// contentSeed makes the hashes within one process comparable.
var contentSeed = maphash.MakeSeed()

// maxCheckFaults bounds how many violations one check of a replica reports: a log that lost its
// beginning would yield one for each event.
const maxCheckFaults = 100

// check is one walk over a partition, as a replica has it or as a consumer gets it.
type check struct {
	ledger       *Ledger
	name         string // of what is walked, for messages
	partition    int32
	begin, limit int64
	next         map[streamKey]int64          // for ordered streams: the next expected sequence
	seen         map[streamKey]map[int64]bool // for the other streams
	faults       int
}

func (l *Ledger) newCheck(name string, partition int32, begin, limit int64) *check {
	return &check{
		ledger: l, name: name, partition: partition, begin: begin, limit: limit,
		next: map[streamKey]int64{}, seen: map[streamKey]map[int64]bool{},
	}
}

// Check reads a replica up to an offset and checks it against the ledger. The offset is the high
// watermark of a ready leader; nothing was promised above it. No acknowledged event may be missing,
// no rejected one present, none duplicated or out of order, and what consumers read must be what is
// stored. It is also a violation if the replica ends below the offset, or begins above the highest
// requested trim.
func (l *Ledger) Check(r Replica, limit int64) *Content {
	content := &Content{replica: r}
	begin, err := l.begin(r)
	if err != nil {
		l.faults.Add(OI, "%v", err)
		return content
	}
	content.Begin = begin

	c := l.newCheck(r.String(), r.Partition, begin, limit)
	content.End, err = r.walk(begin, limit, func(h segment.Header, frame []byte) error {
		content.add(contentSeed, h, frame)

		l.mu.Lock()
		defer l.mu.Unlock()
		return frameEvents(l.decode, h, frame, func(offset int64, e Event) {
			content.Records++
			c.event(offset, e)
		})
	})
	if err != nil {
		l.faults.Add(OI, "%v", err)
		return content
	}
	if content.End < limit {
		l.faults.Add(NL, "%s ends at offset %d, the high watermark is %d", r, content.End, limit)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	c.finish()
	return content
}

// CheckServed is Check for the values, by offset, that one consumer has got from a whole partition. begin is
// where the log starts after that.
func (l *Ledger) CheckServed(partition int32, begin int64, values map[int64]string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	c := l.newCheck("the log that is served", partition, begin, math.MaxInt64)
	for _, offset := range slices.Sorted(maps.Keys(values)) {
		e, err := l.decode([]byte(values[offset]))
		if err != nil {
			c.fault(OI, "%s: offset %d: %v", c.name, offset, err)
			continue
		}
		c.event(offset, e)
	}
	c.finish()
}

// finish looks for the acknowledged events that the walk has not met. The caller holds the ledger's lock.
func (c *check) finish() {
	for key, s := range c.ledger.streams {
		if key.partition == c.partition {
			c.missing(key, s, c.next[key], int64(len(s.outcomes)))
		}
	}
}

// event checks an event of the log. The caller holds the ledger's lock.
func (c *check) event(offset int64, e Event) {
	l := c.ledger
	if e.Partition != c.partition {
		c.fault(OI, "%s holds %s at offset %d", c.name, e, offset)
		return
	}
	l.judge(e, offset, c.name)
	if id := l.reading(e.Partition, offset); id != 0 && id != e.id() {
		c.fault(OI, "%s holds %s at offset %d, where a consumer read %s", c.name, e, offset, eventOf(id))
	}
	key := streamKey{e.Producer, e.Partition}
	s := l.streams[key]
	switch {
	case s == nil: // judge has reported it
	case s.promise == InOrder:
		if next := c.next[key]; e.Sequence < next {
			c.fault(ND, "%s holds %s at offset %d after number %d of the same producer", c.name, e, offset, next-1)
			return
		}
		c.missing(key, s, c.next[key], e.Sequence)
		c.next[key] = e.Sequence + 1
	default:
		seen := c.seen[key]
		if seen == nil {
			seen = map[int64]bool{}
			c.seen[key] = seen
		}
		if s.promise == Repeated {
			// Only the copy at the acknowledged offset counts.
			if e.Sequence < int64(len(s.outcomes)) && s.outcomes[e.Sequence] == uint64(offset)+1 {
				seen[e.Sequence] = true
			}
			return
		}
		if seen[e.Sequence] {
			c.fault(ND, "%s holds %s twice, again at offset %d", c.name, e, offset)
		}
		seen[e.Sequence] = true
	}
}

// missing looks for acknowledged events among those that the log has skipped. The caller holds the
// ledger's lock.
func (c *check) missing(key streamKey, s *stream, from, to int64) {
	for sequence := from; sequence < min(to, int64(len(s.outcomes))); sequence++ {
		o := s.outcomes[sequence]
		if o == untold || o == refused {
			continue
		}

		offset := int64(o - 1)
		if offset < c.begin || offset >= c.limit || c.seen[key][sequence] {
			continue
		}
		c.fault(NL, "%s lacks %s, which was acknowledged at %s", c.name, Event{key.producer, key.partition, sequence}, told(o))
	}
}

func (c *check) fault(m Mark, format string, args ...any) {
	if c.faults++; c.faults <= maxCheckFaults {
		c.ledger.faults.Add(m, format, args...)
	}
}

// CheckAll checks all replicas of a partition and compares them with one another.
func (l *Ledger) CheckAll(replicas []Replica, limit int64) []*Content {
	var contents []*Content
	for _, r := range replicas {
		c := l.Check(r, limit)
		if len(contents) > 0 {
			if differs := contents[0].Differs(c); differs != "" {
				l.faults.Add(OI, "%s", differs)
			}
		}
		contents = append(contents, c)
	}
	return contents
}

// CheckMajority checks the disks of all of a partition's replicas, as a power loss on every node
// left them, against the ledger: each acknowledged event must be on a majority of them, unless it
// was trimmed there.
func (l *Ledger) CheckMajority(partition int32, replicas []Replica, voters int) {
	held, begins := make([][]uint64, len(replicas)), make([]int64, len(replicas))
	for i, r := range replicas {
		var err error
		if begins[i], err = l.begin(r); err != nil {
			l.faults.Add(OI, "after the power cut: %v", err)
			continue
		}
		_, err = r.events(l.decode, begins[i], math.MaxInt64, func(offset int64, e Event) {
			held[i] = grown(held[i], offset)
			held[i][offset] = e.id()
		})
		if err != nil {
			l.faults.Add(OI, "after the power cut: %v", err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	faults := 0
	for key, s := range l.streams {
		if key.partition != partition {
			continue
		}
		for sequence, o := range s.outcomes {
			if o == untold || o == refused {
				continue
			}
			e, copies := Event{key.producer, key.partition, int64(sequence)}, 0
			for i, ids := range held {
				if int64(o-1) < begins[i] || o-1 < uint64(len(ids)) && ids[o-1] == e.id() {
					copies++
				}
			}
			if copies > voters/2 {
				continue
			}
			if faults++; faults <= maxCheckFaults {
				l.faults.Add(NL, "after the power cut %d of %d disks hold %s, acknowledged at %s", copies, voters, e, told(o))
			}
		}
	}
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
