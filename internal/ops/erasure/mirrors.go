package erasure

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file tells how far the mirrors' copies have come with an erasure.

// CopyMark is the metadata with which a mirror commits its position in a topic. It has ids of that topic's orders on
// the source, or 0.
type CopyMark struct {
	// Settled is the last order up to which the copy's cluster has carried out all, and Clean is the last of whose
	// records nothing is left there. See [Status.IsSettled] and [Status.IsClean].
	Settled, Clean uint64
}

const copyMarkFormat = "erased=%x,%x"

// String returns the metadata, which is empty while no order is carried out.
func (m CopyMark) String() string {
	if m == (CopyMark{}) {
		return ""
	}
	return fmt.Sprintf(copyMarkFormat, m.Settled, m.Clean)
}

func parseCopyMark(metadata string) (m CopyMark) {
	if _, err := fmt.Sscanf(metadata, copyMarkFormat, &m.Settled, &m.Clean); err != nil {
		return CopyMark{}
	}
	return m
}

// mirrorHolders returns a holder for each copy that a mirror has of an erasure's topics. If it cannot ask all groups, it
// adds one that says so, unless a broker is known to be away.
func (e *Eraser) mirrorHolders(ctx context.Context, number uint64, isBrokerAway bool) []Holder {
	holders, err := e.askMirrors(ctx, number)

	// The groups that the user may not describe are among the places that are not reached.
	if err != nil && !isBrokerAway && !errors.Is(err, kerr.GroupAuthorizationFailed) {
		holders = append(holders, Holder{Name: "mirrors", Progress: Pending, State: "not all groups could be asked: " + err.Error()})
	}
	return holders
}

// askMirrors returns the holders by their names. With an error, some may be missing.
func (e *Eraser) askMirrors(ctx context.Context, number uint64) (holders []Holder, _ error) {
	answer, err := e.call(ctx, tags.ErasureRequest{List: true})
	if err != nil {
		return nil, err
	}
	lastOrders, err := e.lastOrders(ctx, answer.Orders, number)
	if err != nil || len(lastOrders) == 0 {
		return nil, err
	}

	// A copy is only as far as the commit of each partition says.
	worst := map[string]Holder{}
	readers, err := e.readersOf(ctx, slices.Collect(maps.Keys(lastOrders)))
	for _, r := range readers {
		if !strings.HasPrefix(r.group, protocol.MirrorGroupPrefix) {
			continue
		}

		holder := r.asHolder(answer.Orders[lastOrders[r.topic]:])
		if before, isKnown := worst[holder.Name]; !isKnown || before.Progress == Clean || holder.Progress == Pending {
			worst[holder.Name] = holder
		}
	}

	for _, name := range slices.Sorted(maps.Keys(worst)) {
		holders = append(holders, worst[name])
	}
	return holders, err
}

// lastOrders returns the index of an erasure's last order for each of its topics that still exists. The commits
// under the name of a deleted one are about another topic.
func (e *Eraser) lastOrders(ctx context.Context, orders []tags.ErasureListed, number uint64) (map[string]int, error) {
	var names []string
	byID := map[[16]byte]int{}
	for i, order := range orders {
		if order.Erasure != number {
			continue
		}

		names = append(names, order.Topics...)
		for _, id := range order.TopicIDs {
			byID[id] = i
		}
	}

	var topics []logreader.Topic
	err := e.retry(ctx, func(ctx context.Context) (err error) {
		topics, err = logreader.ListTopics(ctx, e.transport(), slices.Compact(slices.Sorted(slices.Values(names)))...)
		return err
	})

	byName := map[string]int{}
	for _, t := range topics {
		if index, isErased := byID[t.ID]; isErased {
			byName[t.Name] = index
		}
	}
	return byName, err
}

// asHolder returns the state of a mirror's copy. Its mark must name one of orders, which begin with the last that counts.
func (r reader) asHolder(orders []tags.ErasureListed) Holder {
	isAmong := func(id uint64) bool {
		return slices.ContainsFunc(orders, func(order tags.ErasureListed) bool { return order.ID == id })
	}
	name := fmt.Sprintf("copy of %s in cluster %s", r.topic, strings.TrimPrefix(r.group, protocol.MirrorGroupPrefix))

	switch {
	case isAmong(r.copied.Clean):
		return Holder{Name: name, Progress: Clean, State: "clean"}
	case isAmong(r.copied.Settled):
		return Holder{Name: name, Progress: Expiring, State: "its replicas are clean; millrace erase status there names what still has the records"}
	}
	return Holder{Name: name, Progress: Pending, State: "its mirror has not confirmed the erasure; if the copy is gone, delete the group " + r.group}
}
