package simulation

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// erasedTopic loses records to erasures. It has one writer, so that each record follows from its offset.
	erasedTopic = "people"
	erasedPause = 100 * time.Millisecond
	// erasedKeys is how many keys the records take in turn, and turnsPerOrder how many pauses lie between two orders.
	erasedKeys    = 5
	turnsPerOrder = 12

	// The kinds of orders, as the tally counts them.
	orderByKey      = "an erasure is ordered by a key"
	orderByOffsets  = "an erasure is ordered by offsets"
	orderOfLostTerm = "an erasure is ordered for offsets that a later term has used again"
)

// erasedValue finds the values of erasedTopic in a file, and has the offset as its group.
var erasedValue = regexp.MustCompile(`personal<(\d+)>`)

// erasing reports whether a seed's run has erasedTopic.
func erasing(seed uint64) bool { return !transactional(seed) && seed%7%3 == 0 }

func personalRecord(offset segment.Offset) segment.Record {
	return segment.Record{Key: fmt.Append(nil, "person-", offset%erasedKeys), Value: fmt.Appendf(nil, "personal<%d>", offset)}
}

// erasures is erasedTopic in one run. One goroutine at a time uses it.
type erasures struct {
	*cluster
	id    segment.TopicID
	rng   *rand.Rand
	acked atomic.Int64 // records

	// chosen has the offsets of each order that was proposed, by its id. given counts the confirmed orders by their kinds.
	chosen map[uint64][]segment.Offset
	given  map[string]int
}

// startErasures creates the topic, and writes to it, erases from it and checks it until the load ends.
func (s *simulation) startErasures() error {
	rng := rand.New(rand.NewPCG(s.seed, 7))
	t, err := s.cluster.create(erasedTopic, 1, nil, rng.Uint64)
	if err != nil {
		return err
	}

	e := &erasures{cluster: s.cluster, id: t.ID, rng: rng, chosen: map[uint64][]segment.Offset{}, given: map[string]int{}}
	s.erasures = e
	s.load.wait.Go(func() {
		for turn := 1; !closed(s.load.finish); turn++ {
			e.write()
			if turn%turnsPerOrder == 0 {
				e.order()
			}

			e.check(e.nodes[turn%len(e.nodes)])
			time.Sleep(erasedPause)
		}
	})
	return nil
}

func (e *erasures) write() { e.writeNext(erasedTopic, e.id, &e.acked, personalRecord) }

// order gives a random order, as the command does.
func (e *erasures) order() {
	end := segment.Offset(e.acked.Load())
	if end == 0 {
		return
	}

	// These later records share a segment with chosen ones.
	for range e.rng.IntN(erasedKeys) {
		e.write()
	}

	term, isRolled := e.roll()
	if !isRolled {
		return
	}

	order := &metadata.OrderErasure{ID: uint64(len(e.chosen) + 1)}
	part := metadata.ErasedPartition{End: end, Term: term}
	kind, chosen := e.choose(order, &part)
	order.Topics = []metadata.ErasedTopic{{ID: e.id, Name: erasedTopic, Partitions: []metadata.ErasedPartition{part}}}

	e.chosen[order.ID] = chosen
	e.trace.add("%s: order %d has the offsets %v of %s", kind, order.ID, chosen, erasedTopic)
	if e.change(func(*metadata.View) metadata.Command { return order }) {
		e.given[kind]++
	}
}

// choose completes an order, and returns its kind and the offsets of its records.
func (e *erasures) choose(order *metadata.OrderErasure, part *metadata.ErasedPartition) (kind string, chosen []segment.Offset) {
	switch e.rng.IntN(4) {
	case 0:
		part.Offsets = []segment.Offset{segment.Offset(e.rng.Int64N(int64(part.End)))}
		return orderByOffsets, part.Offsets
	case 1:
		// So an order looks once a forced recovery has lost its records, and others get their offsets.
		next := segment.Offset(e.acked.Load()) + 1
		*part = metadata.ErasedPartition{End: next + 2, Term: part.Term - 1, Offsets: []segment.Offset{next, next + 1}}
		return orderOfLostTerm, nil
	}

	first := segment.Offset(e.rng.IntN(erasedKeys))
	order.Keys = [][16]byte{tags.ErasureKeyHash(order.Salt, personalRecord(first).Key)}
	for offset := first; offset < part.End; offset += erasedKeys {
		chosen = append(chosen, offset)
	}
	return orderByKey, chosen
}

// roll has the leader seal the segment, and returns its term.
func (e *erasures) roll() (_ segment.Term, isRolled bool) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()

	for _, n := range e.nodes {
		if p := n.current(); p != nil {
			if term, err := p.host.Roll(ctx, e.id, 0, false); err == nil {
				return term, true
			}
		}
	}
	return 0, false
}

// mayLack reports whether some order that was proposed has chosen an offset.
func (e *erasures) mayLack(offset segment.Offset) bool {
	for _, chosen := range e.chosen {
		if slices.Contains(chosen, offset) {
			return true
		}
	}
	return false
}

// check reads a node's replica. It must have each record that no order has chosen, and none of an order that it has finished.
func (e *erasures) check(n *node) {
	r, p := n.replicaOf(e.id, 0)
	if r == nil {
		return
	}

	l := r.Log()
	orders := p.host.Meta().View().OrdersAfter(0, e.id, 0)
	finished := orders[:1+slices.IndexFunc(orders, func(o *metadata.OrderErasure) bool { return o.ID == l.Erased() })]

	isThere, isRead := e.read(n, r)
	if !isRead || r.Log() != l || p.dead.Load() {
		return
	}

	for offset := range segment.Offset(len(isThere)) {
		isChosenBy := func(o *metadata.OrderErasure) bool { return slices.Contains(e.chosen[o.ID], offset) }
		switch {
		case !isThere[offset] && !e.mayLack(offset):
			e.faults.Add(durability.ER, "%s: %s lacks offset %d, which nobody has chosen", erasedTopic, n, offset)
		case isThere[offset] && slices.ContainsFunc(finished, isChosenBy):
			e.faults.Add(durability.ER, "%s: %s has finished order %d, and still has offset %d", erasedTopic, n, l.Erased(), offset)
		}
	}
}

// read returns for each committed offset of a replica whether it has a record.
func (e *erasures) read(n *node, r *replication.Partition) (isThere []bool, isRead bool) {
	end := r.Log().HighWatermark()
	isThere = make([]bool, end)

	for from := segment.Offset(0); from < end; {
		records, next, err := readSome(r, from, end)
		if err != nil || next <= from {
			return nil, false
		}

		for _, record := range records {
			isThere[record.Offset] = true
			if want := personalRecord(record.Offset); !slices.Equal(record.Value, want.Value) {
				e.faults.Add(durability.OI, "%s: %s has %q in place of %q", erasedTopic, n, record.Value, want.Value)
			}
		}
		from = next
	}
	return isThere, true
}

// last waits, when all faults are over, until each node says that it is clean, and then searches its disk. e may be nil.
func (e *erasures) last() error {
	if e == nil {
		return nil
	}

	orders := e.view().OrdersAfter(0, e.id, 0)
	limit := time.Now().Add(recovery)
	for _, n := range e.nodes {
		for _, order := range orders {
			if err := e.awaitClean(n, order.Erasure, limit); err != nil {
				e.faults.Add(durability.ER, "%s is not clean %v after the last fault: %v", n, recovery, err)
				return err
			}
		}

		e.check(n)
		if err := e.searchDisk(n, orders); err != nil {
			return err
		}
	}
	return nil
}

// awaitClean waits until a node says that its replica has carried out an erasure.
func (e *erasures) awaitClean(n *node, number uint64, limit time.Time) error {
	for ; ; time.Sleep(erasedPause) {
		host := n.current().host
		status, err := host.ErasureStatus(host.Meta().View(), number)
		for _, r := range status.Replicas {
			if r.Pending != "" {
				err = errors.New(r.Pending)
			}
		}
		if err == nil && status.Orders == 0 {
			err = fmt.Errorf("it does not know erasure %d", number)
		}

		if err == nil || time.Now().After(limit) {
			return err
		}
	}
}

// searchDisk requires that no file of a node has a record of some orders.
func (e *erasures) searchDisk(n *node, orders []*metadata.OrderErasure) error {
	synctest.Wait() // Clone must not race with a call to the disk.
	paths, err := erasetest.SearchFiles(n.Disk().Clone(0), dataDir, erasedValue)

	for number, path := range paths {
		offset, _ := strconv.Atoi(number) // The pattern has only digits.
		isChosenBy := func(o *metadata.OrderErasure) bool { return slices.Contains(e.chosen[o.ID], segment.Offset(offset)) }
		if slices.ContainsFunc(orders, isChosenBy) {
			e.faults.Add(durability.ER, "%s says that it is clean, and has offset %d in %s", n, offset, path)
		}
	}
	return err
}

// eraseRecreated orders the first offset of an instance of recreatedTopic, in any term. The next instance must keep its own.
func (m *nemesis) eraseRecreated() {
	part := metadata.ErasedPartition{End: 1, Term: math.MaxInt32, Offsets: []segment.Offset{0}}
	topic := metadata.ErasedTopic{ID: m.recreated.topic.ID, Name: recreatedTopic, Partitions: []metadata.ErasedPartition{part}}
	order := &metadata.OrderErasure{ID: math.MaxUint64 - uint64(m.instances), Topics: []metadata.ErasedTopic{topic}}

	m.recreated.isErased = true
	m.change(func(*metadata.View) metadata.Command { return order })
}
