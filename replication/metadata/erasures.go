package metadata

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// MaxErasureEntries is the most keys, offsets and partitions that all orders have together.
const MaxErasureEntries = 1_000_000

// erasures is the list of orders. None is ever removed, since an old disk may return at any time.
type erasures struct {
	orders     table[*OrderErasure] // by their places in the list
	byID       table[*OrderErasure]
	byTopic    table[*topicOrders]
	deferred   table[*OrderErasure] // by their ids
	unfinished table[uint64]        // the numbers of such erasures
	// lastNumber is the highest Erasure of the orders, and entries counts against MaxErasureEntries.
	lastNumber uint64
	entries    int
}

// topicOrders is the orders of one topic, as a linked list from the newest to the oldest.
type topicOrders struct {
	newest  *OrderErasure
	earlier *topicOrders
	// partitions is one more than the highest partition that any of them has.
	partitions int32
}

// OrderErasure has the replicas of some partitions remove chosen records. Snapshots have each order, in the same layout.
//
//	u64 id | u64 erasure | i64 time | u64 repeats | 16 salt | keys (16 each) | topics (16 id, 16 origin, u32 length, name,
//	partitions (i32 partition, i64 end, u64 term, i64 source's end, offsets (i64 each), stamps (u32 each)))
type OrderErasure struct {
	// ID is random, and not 0. A replica stores that of its last order: a number would be given again
	// after a recovery of the metadata.
	ID uint64
	// Erasure is the number that users see, which several orders may share. In a command, 0 asks for a new one.
	Erasure uint64
	// Time is when it was ordered, in Unix milliseconds.
	Time int64
	// Repeats is the id of the order in another cluster that a mirror has given anew, or 0.
	Repeats uint64

	// Keys are the hashes of the chosen keys, with Salt. They hold for all the Topics.
	Salt [16]byte
	Keys [][16]byte

	Topics []ErasedTopic
}

// ErasedTopic is one topic's part of an order.
type ErasedTopic struct {
	ID segment.TopicID
	// Origin is the topic to which the records were first written. By it a restore finds the orders of other copies.
	Origin segment.TopicID
	// Name outlasts the topic.
	Name string
	// Partitions are in ascending order.
	Partitions []ErasedPartition
}

// ErasedPartition is one partition's part of an order. Its fields are those of tags.ErasurePartition.
type ErasedPartition struct {
	Partition int32
	End       segment.Offset
	Term      segment.Term
	Offsets   []segment.Offset
	Stamps    []uint16
	SourceEnd segment.Offset
}

const (
	orderErasureSize    = 8 + 8 + 8 + 8 + 16 + 4 + 4
	erasedTopicSize     = 16 + 16 + 4 + 4
	erasedPartitionSize = 4 + 8 + 8 + 8 + 4 + 4
)

func (*OrderErasure) number() number { return numberOrderErasure }

func (o *OrderErasure) fields(c *coder) {
	code64(c, &o.ID)
	code64(c, &o.Erasure)
	code64(c, &o.Time)
	code64(c, &o.Repeats)
	c.fixed(o.Salt[:])
	list(c, &o.Keys, 16, func(c *coder, key *[16]byte) { c.fixed(key[:]) })
	list(c, &o.Topics, erasedTopicSize, codeErasedTopic)
}

func codeErasedTopic(c *coder, t *ErasedTopic) {
	c.fixed(t.ID[:])
	c.fixed(t.Origin[:])
	c.text(&t.Name)
	list(c, &t.Partitions, erasedPartitionSize, func(c *coder, p *ErasedPartition) {
		code32(c, &p.Partition)
		code64(c, &p.End)
		code64(c, &p.Term)
		code64(c, &p.SourceEnd)
		list(c, &p.Offsets, 8, code64[segment.Offset])
		list(c, &p.Stamps, 4, codeStamp)
	})
}

// codeStamp writes to a stamp only if it decodes another, since readers share the orders that a snapshot encodes.
func codeStamp(c *coder, stamp *uint16) {
	wide := uint32(*stamp)
	code32(c, &wide)
	if uint16(wide) != *stamp {
		*stamp = uint16(wide)
	}
}

func (o *OrderErasure) apply(d *draft) Result {
	if d.TargetLevel() < SafeDefaultsLevel {
		// A snapshot would lose it.
		return reject(LevelTooLow, "an erasure needs cluster level %d", SafeDefaultsLevel)
	}
	if d.erasures.knows(o.ID) {
		return Result{}
	}

	if refusal := o.check(&d.View); refusal.Code != OK {
		return refusal
	}

	stored := *o
	stored.Erasure = cmp.Or(o.Erasure, d.erasures.lastNumber+1)
	d.erasures.add(&stored)
	return Result{}
}

// check returns why an order cannot join a view's list.
func (o *OrderErasure) check(v *View) Result {
	switch {
	case o.ID == 0 || len(o.Topics) == 0:
		return reject(Malformed, "an order needs an id and a topic")
	case o.Erasure > v.erasures.lastNumber:
		return reject(Malformed, "there is no erasure %d", o.Erasure)
	case v.erasures.entries+o.entries() > MaxErasureEntries:
		return reject(LimitReached, "the list of erasures holds %d keys, offsets and partitions; it has %d, and this order has %d",
			MaxErasureEntries, v.erasures.entries, o.entries())
	}

	seen := map[segment.TopicID]bool{}
	for _, part := range o.Topics {
		topic, exists := v.Topic(part.ID)
		switch {
		case !exists || topic.Name != part.Name:
			return reject(UnknownTopic, "topic %s was deleted meanwhile", part.Name)
		case topic.Internal:
			return reject(Malformed, "%s is the cluster's own", part.Name)
		case seen[part.ID] || !part.fits(topic):
			return reject(Malformed, "the partitions or offsets of topic %s are out of order or out of range", part.Name)
		}
		seen[part.ID] = true
	}
	return Result{}
}

// fits reports whether the partitions exist, and they and their offsets ascend.
func (t ErasedTopic) fits(topic *Topic) bool {
	previous := int32(-1)
	for _, p := range t.Partitions {
		if p.Partition <= previous || int(p.Partition) >= len(topic.Partitions) || p.End < 0 || !slices.IsSorted(p.Offsets) {
			return false
		}
		if n := len(p.Offsets); n > 0 && (p.Offsets[0] < 0 || p.Offsets[n-1] >= max(p.End, p.SourceEnd)) {
			return false
		}
		if len(p.Stamps) > 0 && len(p.Stamps) != len(p.Offsets) {
			return false
		}
		previous = p.Partition
	}
	return len(t.Partitions) > 0
}

func (o *OrderErasure) entries() int {
	count := len(o.Keys)
	for _, t := range o.Topics {
		for _, p := range t.Partitions {
			count += 1 + len(p.Offsets)
		}
	}
	return count
}

// add appends an order that has its number.
func (e *erasures) add(o *OrderErasure) {
	place := binary.BigEndian.AppendUint64(nil, uint64(tableSize(e.orders)))
	e.orders = tablePut(e.orders, place, o)
	e.byID = tablePut(e.byID, orderKey(o.ID), o)

	for _, t := range o.Topics {
		list := &topicOrders{newest: o}
		if earlier, hasOrders := tableGet(e.byTopic, t.ID[:]); hasOrders {
			list.earlier = earlier
			list.partitions = earlier.partitions
		}

		for _, p := range t.Partitions {
			list.partitions = max(list.partitions, p.Partition+1)
		}
		e.byTopic = tablePut(e.byTopic, t.ID[:], list)
	}

	e.lastNumber = max(e.lastNumber, o.Erasure)
	e.entries += o.entries()
}

// Part returns what an order has for a partition.
func (o *OrderErasure) Part(topic segment.TopicID, partition int32) (ErasedPartition, bool) {
	for _, t := range o.Topics {
		if t.ID != topic {
			continue
		}

		at, found := slices.BinarySearchFunc(t.Partitions, partition, func(p ErasedPartition, n int32) int { return cmp.Compare(p.Partition, n) })
		if found {
			return t.Partitions[at], true
		}
	}
	return ErasedPartition{}, false
}

// Bounds returns the order for a partition's log, without its keys.
func (o *OrderErasure) Bounds(topic segment.TopicID, partition int32) log.Erasure {
	part, _ := o.Part(topic, partition)
	return log.Erasure{ID: o.ID, End: part.End, Term: part.Term, Offsets: part.Offsets, HasTime: tags.ErasureStampMatcher(part.Stamps)}
}

// KeyMatcher returns log.Erasure.HasKey for the order. It is safe for concurrent use.
func (o *OrderErasure) KeyMatcher() func([]byte) bool { return tags.ErasureKeyMatcher(o.Salt, o.Keys) }

// HasOrders reports whether an erasure was ever ordered.
func (v *View) HasOrders() bool { return v.OrderCount() > 0 }

// OrderCount returns the length of the list, which only grows.
func (v *View) OrderCount() int { return tableSize(v.erasures.orders) }

// OrderedPartitions yields each partition that has an order, and the lower ones of its topic.
func (v *View) OrderedPartitions() iter.Seq2[segment.TopicID, int32] {
	return func(yield func(segment.TopicID, int32) bool) {
		for topic, list := range tableAll(v.erasures.byTopic) {
			for partition := range list.partitions {
				if !yield(segment.TopicID(topic), partition) {
					return
				}
			}
		}
	}
}

// Orders yields all orders of erasures, oldest first.
func (v *View) Orders() iter.Seq[*OrderErasure] { return tableValues(v.erasures.orders) }

// Order returns the order with an id.
func (v *View) Order(id uint64) (*OrderErasure, bool) {
	return tableGet(v.erasures.byID, orderKey(id))
}

// OrdersAfter returns a partition's orders that follow the one with an id, oldest first. If none has that id, it
// returns them all.
func (v *View) OrdersAfter(id uint64, topic segment.TopicID, partition int32) (orders []*OrderErasure) {
	list, _ := tableGet(v.erasures.byTopic, topic[:])
	for ; list != nil && list.newest.ID != id; list = list.earlier {
		if _, isCovered := list.newest.Part(topic, partition); isCovered {
			orders = append(orders, list.newest)
		}
	}

	slices.Reverse(orders)
	return orders
}

// MayErase reports whether an order may have chosen the record at an offset. For an order by keys, that is true of
// each offset below its end.
func (v *View) MayErase(topic segment.TopicID, partition int32, offset segment.Offset) bool {
	for _, order := range v.OrdersAfter(0, topic, partition) {
		part, _ := order.Part(topic, partition)
		_, isListed := slices.BinarySearch(part.Offsets, offset)
		if isListed || len(order.Keys) > 0 && offset < part.End {
			return true
		}
	}
	return false
}
