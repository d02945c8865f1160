package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
)

// Listed describes an erasure, as far as the user may read its topics.
type Listed struct {
	Erasure uint64    `json:"erasure"`
	Time    time.Time `json:"time"`
	Topics  []string  `json:"topics"`
	// KeyForms is the most stored forms of keys that one of its topics loses. Offsets counts its single records.
	KeyForms int `json:"key_forms"`
	Offsets  int `json:"offsets"`
}

// List returns the erasures, oldest first.
func (e *Eraser) List(ctx context.Context) ([]Listed, error) {
	answer, err := e.call(ctx, tags.ErasureRequest{List: true})
	if err != nil {
		return nil, fmt.Errorf("list the erasures: %w", err)
	}

	byNumber := map[uint64]Listed{}
	for _, o := range answer.Orders {
		listed, isKnown := byNumber[o.Erasure]
		if !isKnown {
			listed = Listed{Erasure: o.Erasure, Time: o.Time}
		}

		listed.Topics = slices.Compact(slices.Sorted(slices.Values(slices.Concat(listed.Topics, o.Topics))))
		listed.KeyForms = max(listed.KeyForms, o.Keys)
		listed.Offsets += o.Offsets
		byNumber[o.Erasure] = listed
	}
	return slices.SortedFunc(maps.Values(byNumber), func(a, b Listed) int { return cmp.Compare(a.Erasure, b.Erasure) }), nil
}

// Status says where an erasure's records may still be.
type Status struct {
	// Replicas are those of the brokers that have answered.
	Replicas []Replica `json:"replicas"`
	// Unknown are the brokers about whose disks nothing can be said.
	Unknown []UnknownBroker `json:"unknown_brokers"`
	// Leftovers are files that no erasure reads, and that only an operator removes.
	Leftovers []Leftover `json:"leftovers"`
	// Holders are those that the cluster knows of.
	Holders []Holder `json:"holders"`
}

// Replica is the state of one replica.
type Replica struct {
	Broker int32 `json:"broker"`
	tags.ErasureReplica
}

// UnknownBroker is a broker that has given no status, or one that is too old.
type UnknownBroker struct {
	Broker int32 `json:"broker"`
	// Reason follows the broker's name in a sentence.
	Reason string `json:"reason"`
}

// Leftover is a file or a directory of a broker.
type Leftover struct {
	Broker int32  `json:"broker"`
	Path   string `json:"path"`
}

// ErrUnknownErasure is within the error for a number that no erasure has.
var ErrUnknownErasure = errors.New("there is no erasure")

// statusWait is the longest time for which one broker's status is awaited.
const statusWait = 5 * time.Second

// brokerAnswer is one broker's status, or why there is none.
type brokerAnswer struct {
	status *tags.ErasureStatus
	err    error
}

// Status asks every registered broker about its disk, and the holders beyond them.
func (e *Eraser) Status(ctx context.Context, number uint64) (Status, error) {
	if number == 0 {
		return Status{}, fmt.Errorf("%w 0", ErrUnknownErasure)
	}

	status, err := e.brokersStatus(ctx, tags.ErasureRequest{Status: number})
	if err != nil {
		return status, err
	}

	status.Holders = append(status.Holders, e.tableHolders(ctx, number)...)
	status.Holders = append(status.Holders, e.mirrorHolders(ctx, number, len(status.Unknown) > 0)...)
	return status, context.Cause(ctx)
}

// brokersStatus asks every registered broker about its disk.
func (e *Eraser) brokersStatus(ctx context.Context, call tags.ErasureRequest) (Status, error) {
	// The first answer is from a broker that has caught up with the metadata, so it names all the others.
	first, err := e.call(ctx, call)
	if err != nil {
		return Status{}, err
	}
	if first.Status == nil || first.Status.Orders == 0 {
		return Status{}, fmt.Errorf("%w %d", ErrUnknownErasure, call.Status)
	}

	limited, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()

	answers := make([]brokerAnswer, len(first.Status.Brokers))
	var asking sync.WaitGroup
	for i, broker := range first.Status.Brokers {
		asking.Go(func() {
			answer, err := e.callBroker(limited, broker, call)
			answers[i] = brokerAnswer{answer.Status, err}
		})
	}
	asking.Wait()

	return combine(first.Status, answers), context.Cause(ctx)
}

// combine returns the status of the cluster. answers are those of first.Brokers, in their order.
func combine(first *tags.ErasureStatus, answers []brokerAnswer) Status {
	orders := first.Orders
	for _, answer := range answers {
		if answer.status != nil {
			orders = max(orders, answer.status.Orders)
		}
	}

	all := Status{Replicas: []Replica{}, Unknown: []UnknownBroker{}, Leftovers: []Leftover{}, Holders: tombstoneHolders(first.Tombstones)}
	var archives []*tags.ErasureArchive
	for i, answer := range answers {
		broker := first.Brokers[i]
		if reason := answer.whyUnknown(orders); reason != "" {
			all.Unknown = append(all.Unknown, UnknownBroker{broker, reason})
			continue
		}

		archives = append(archives, answer.status.Archive)
		for _, replica := range answer.status.Replicas {
			all.Replicas = append(all.Replicas, Replica{broker, replica})
		}
		for _, path := range answer.status.Leftovers {
			all.Leftovers = append(all.Leftovers, Leftover{broker, path})
		}
	}

	all.Holders = append(all.Holders, archiveHolders(archives, time.Now())...)
	all.Holders = append(all.Holders, commandHolders(first.Unfinished)...)

	slices.SortFunc(all.Replicas, func(a, b Replica) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Broker, b.Broker))
	})
	return all
}

// whyUnknown returns why an answer says nothing about an erasure with so many orders, or "".
func (a brokerAnswer) whyUnknown(orders int) string {
	rejection, isRejection := errors.AsType[*ops.Rejection](a.err)

	switch {
	case isRejection:
		return "cannot tell: " + rejection.Message
	case a.err != nil, a.status == nil:
		return "is away"
	case a.status.Orders < orders:
		return "does not know all orders yet"
	}
	return ""
}

// Pending returns the replicas that are not clean.
func (s Status) Pending() []Replica {
	return slices.DeleteFunc(slices.Clone(s.Replicas), func(r Replica) bool { return r.Pending == "" })
}

// whyUnsettled returns the first thing that has yet to carry out the erasure, or "".
func (s Status) whyUnsettled() string {
	if len(s.Unknown) > 0 {
		return s.Unknown[0].String()
	}
	if replicas := s.Pending(); len(replicas) > 0 {
		return replicas[0].String()
	}
	if holders := s.holdersThatAre(Pending); len(holders) > 0 {
		return holders[0].Name + ": " + holders[0].State
	}
	return ""
}

// IsSettled reports whether every broker and holder has carried out the erasure. Only leftovers and what expires by
// itself may then have its records.
func (s Status) IsSettled() bool { return s.whyUnsettled() == "" }

// IsClean reports whether nothing that the status knows of has the erasure's records.
func (s Status) IsClean() bool {
	return s.IsSettled() && len(s.Leftovers) == 0 && len(s.holdersThatAre(Expiring)) == 0
}

// String names a replica, and says why it is not clean.
func (r Replica) String() string {
	return fmt.Sprintf("%s/%d on broker %d: %s", r.Topic, r.Partition, r.Broker, cmp.Or(r.Pending, "it is clean"))
}

// String names the broker and the reason.
func (u UnknownBroker) String() string { return fmt.Sprintf("broker %d %s", u.Broker, u.Reason) }

// whyNotClean returns why one of some replicas is not known to be clean, or "". They are given by their brokers.
func (s Status) whyNotClean(replicas map[int32][]ops.Partition) string {
	if leaderless := replicas[-1]; len(leaderless) > 0 {
		return fmt.Sprintf("%s/%d has no leader", leaderless[0].Topic, leaderless[0].Index)
	}

	for _, unknown := range s.Unknown {
		if len(replicas[unknown.Broker]) > 0 {
			return unknown.String()
		}
	}

	for _, r := range s.Pending() {
		if slices.Contains(replicas[r.Broker], ops.Partition{Topic: r.Topic, Index: r.Partition}) {
			return r.String()
		}
	}
	return ""
}

// Await returns the first status that is settled, and meanwhile tells waiting why the last one was not.
func (e *Eraser) Await(ctx context.Context, number uint64, waiting func(reason string)) (Status, error) {
	for wait := pause; ; wait = min(2*wait, longestPause) {
		status, err := e.Status(ctx, number)
		if err != nil || status.IsSettled() {
			return status, err
		}

		waiting(status.whyUnsettled())
		if !timeutil.Sleep(ctx, wait) {
			return status, context.Cause(ctx)
		}
	}
}
