package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// This file keeps erased records from coming back. A restore leaves out what was erased from the backup's topic, and
// what was erased after the backup from a copy that has taken that topic's place.

// readErasures returns the orders that a backup has. They come after the records, which a replica may not have erased yet.
func (s *saver) readErasures(ctx context.Context, topics []archive.Topic) ([]tags.ErasureOrder, error) {
	if !s.namesTopics() {
		return s.cluster.Orders(ctx, tags.ErasureRead{})
	}

	var asked tags.ErasureRead
	for _, t := range topics {
		asked.Topics = append(asked.Topics, protocol.ParseTopicID(t.ID))
	}
	return s.cluster.Orders(ctx, asked)
}

// idsOf returns a topic's ID and its origin. Both are zero for a topic of a Kafka without IDs.
func idsOf(t archive.Topic) (id, origin [16]byte) {
	id = protocol.ParseTopicID(t.ID)
	return id, protocol.OriginID(t.Settings, id)
}

// readErasures finds the orders of the newest point, of the target and of the user's lists.
func (p *planner) readErasures(ctx context.Context) error {
	stored, err := p.storedErasures(ctx)
	if err != nil {
		return err
	}
	onTarget, err := p.targetErasures(ctx)
	if err != nil {
		return err
	}

	p.orders = slices.Concat(stored, onTarget, p.options.Erasures)
	return nil
}

// storedErasures returns the orders of the newest point at the backup's location.
func (p *planner) storedErasures(ctx context.Context) ([]tags.ErasureOrder, error) {
	orders, passed, err := p.snapshot.NewestErasures(ctx)
	isUnreadable := errors.Is(err, archive.ErrCorrupt) || errors.Is(err, archive.ErrKey)
	hasOtherList := p.sameCluster() || p.options.HasErasures

	switch {
	case isUnreadable && hasOtherList:
		return nil, nil
	case isUnreadable && p.options.AcceptLoss:
		p.addNote("the list of erasures cannot be read, so erased records may come back: %v", err)
		return nil, nil
	case isUnreadable:
		return nil, transfer.Problemf("the newest point's list of erasures cannot be read: %v", err).
			Advise("give a list from millrace erase export with --erasures; or let erased records come back with --accept-data-loss")
	case passed > 0 && !hasOtherList:
		p.addNote("erasures that only the %s had are unknown", plural.Count(passed, "corrupt later point"))
	}
	return orders, err
}

// targetErasures returns the target's orders for the selected topics, and for other copies of them.
func (p *planner) targetErasures(ctx context.Context) ([]tags.ErasureOrder, error) {
	asked := tags.ErasureRead{WithCopies: true}
	for _, t := range p.snapshot.Topics {
		if id, origin := idsOf(t); p.takes(t.Name) {
			asked.Topics = append(asked.Topics, id, origin)
		}
	}
	if len(asked.Topics) == 0 {
		return nil, nil
	}

	orders, err := p.cluster.Orders(ctx, asked)
	if errors.Is(client.Typed(err), client.ErrDenied) {
		return nil, transfer.Problemf("records were erased from one of these topics or from a copy of it, "+
			"and only a user with Read on that topic can leave them out: %w", client.ErrDenied)
	}
	return orders, err
}

// topicErasures is what a restore leaves out of one topic.
type topicErasures struct {
	byPartition map[int32]log.Erasures
	// parts identifies each order with its topic, in ascending order.
	parts []string
	// of has the names of the topics that the records were erased from.
	of []string
}

// erasuresFor returns what some orders choose in a topic of a point, which is restored under a name. An order may be
// among them twice.
func erasuresFor(saved archive.Topic, name string, pointTime time.Time, orders []tags.ErasureOrder) topicErasures {
	found := topicErasures{byPartition: map[int32]log.Erasures{}}
	id, origin := idsOf(saved)
	_, mirrored, _ := protocol.SplitImportSource(saved.Settings[protocol.ImportSourceKey])
	seen := map[string]bool{}

	for _, order := range orders {
		for _, t := range order.Topics {
			// A mirror's copy has only its source's records, and may lack an order of any age.
			isOfSource := mirrored != "" && t.ID == protocol.ParseTopicID(mirrored)

			// What is erased from a copy with a name of its own, such as one for tests, stays in the original.
			isInItsPlace := cmp.Or(t.Origin, t.ID) == origin && (t.Name == saved.Name || t.Name == name)

			// In a later backup of another copy, the same key may belong to a later record.
			applies := t.ID == id || isOfSource || isInItsPlace && order.Time.After(pointTime)

			part := fmt.Sprintf("%x/%x", order.ID, t.ID)
			if !applies || seen[part] {
				continue
			}

			seen[part] = true
			found.add(order, t, t.ID == id)
		}
	}

	found.parts = sortedKeys(seen)
	found.of = slices.Compact(slices.Sorted(slices.Values(found.of)))
	return found
}

// add takes one topic's part of an order. isOwn says that it is the point's very topic.
func (e *topicErasures) add(order tags.ErasureOrder, t tags.ErasureTopic, isOwn bool) {
	e.of = append(e.of, t.Name)
	hasKey := tags.ErasureKeyMatcher(order.Salt, order.Hashes())

	for _, p := range t.Partitions {
		erasure := log.Erasure{End: segment.Offset(p.End), Term: segment.Term(p.Term), HasKey: hasKey}
		if !isOwn {
			// Each copy counts its terms by itself.
			erasure.Term = math.MaxUint64
		}
		if len(p.Stamps) == len(p.Offsets) {
			erasure.HasTime = tags.ErasureStampMatcher(p.Stamps)
		}
		for _, offset := range p.Offsets {
			erasure.Offsets = append(erasure.Offsets, segment.Offset(offset))
		}
		e.byPartition[p.Partition] = append(e.byPartition[p.Partition], erasure)
	}
}

// suffix is what the import key has after the point, so that a restore goes on only with the same orders. The records
// of an earlier run would not have passed another one.
func (e topicErasures) suffix() string {
	if len(e.parts) == 0 {
		return ""
	}
	return erasuresMark + archive.Digest(e.parts)
}

const erasuresMark = "+erasures."

// withoutErasures returns an import key without that suffix.
func withoutErasures(importKey string) string {
	rest, _, _ := strings.Cut(importKey, erasuresMark)
	return rest
}

// without returns a page of a partition without the erased records.
func (e topicErasures) without(index int32, page copier.Page) (copier.Page, error) {
	orders := e.byPartition[index]
	if len(orders) == 0 || planted.NoRestoreFilter {
		return page, nil
	}
	return page.Filtered(orders.Filter)
}

// noteErasures says of which topics the restore leaves records out.
func (p *planner) noteErasures() {
	var names []string
	for _, t := range p.plan.Topics {
		names = append(names, t.erasures.of...)
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))

	switch {
	case len(names) > 0:
		p.addNote("the records that were erased from %s are left out; RECORDS may still count them", transfer.Some(names))
	case len(p.options.Erasures) > 0:
		p.addNote("no erasure of --erasures is about these topics")
	}
}
