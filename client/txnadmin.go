package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TransactionInfo is a transactional id as its coordinator knows it.
type TransactionInfo struct {
	// ID is the transactional id.
	ID string
	// State is Kafka's word for that of its last transaction: Empty, Ongoing, PrepareCommit,
	// PrepareAbort, CompleteCommit or CompleteAbort.
	State string
	// Coordinator is the node that keeps the id.
	Coordinator int32
	// ProducerID is the number under which its producer writes.
	ProducerID int64
	// ProducerEpoch is that producer's epoch.
	ProducerEpoch int16
	// Timeout is how long a transaction may stay open.
	Timeout time.Duration
	// Started is when the transaction began; zero unless it is Ongoing or being ended.
	Started time.Time
	// Partitions are those in which it has yet to be ended, sorted.
	Partitions []TopicPartitions
}

// ProducerInfo is an idempotent or transactional producer as one partition knows it.
type ProducerInfo struct {
	// Topic is the partition's topic.
	Topic string
	// Partition is its number.
	Partition int32
	// ID is the producer id.
	ID int64
	// Epoch is the producer's last epoch here.
	Epoch int16
	// LastSequence is the sequence number of its last record; -1 if it is not known.
	LastSequence int32
	// LastWrite is the timestamp of its last batch; zero if it is not known.
	LastWrite time.Time
	// TransactionStart is the first offset of its open transaction; -1 if none is open.
	TransactionStart int64
	// CoordinatorEpoch is that of the coordinator that last ended a transaction of it here, or -1.
	CoordinatorEpoch int32
}

// Transactions describes the transactional ids named, or all if none are, sorted. The error is
// about those that are missing from the result, and the others are returned with it: an id that is
// named and does not exist ([ErrUnknownTransaction]), or those of a broker that does not respond.
func (a *Admin) Transactions(ctx context.Context, ids ...string) (all []TransactionInfo, err error) {
	if err := a.requireTransactions(ctx); err != nil {
		return nil, fmt.Errorf("describe transactions: %w", err)
	}
	ctx, cancel := patient(ctx, 2*brokerPatience)
	defer cancel()
	retry(ctx, func(limited context.Context) (_ struct{}, again error) {
		some, faults := a.transactions(limited, ids)
		if limited.Err() == nil || err == nil { // otherwise the attempt before says more
			all, err = some, errors.Join(faults...)
		}
		return struct{}{}, firstTransient(faults)
	})
	return all, err
}

func (a *Admin) requireTransactions(ctx context.Context) error {
	if a.client.isClosed() {
		return ErrClosed
	}
	return a.client.require(ctx, kmsg.DescribeTransactions, "transactions")
}

func firstTransient(errs []error) error {
	if i := slices.IndexFunc(errs, Retryable); i >= 0 {
		return errs[i]
	}
	return nil
}

// transactions asks once.
func (a *Admin) transactions(ctx context.Context, ids []string) (all []TransactionInfo, faults []error) {
	described, err := abandoning(ctx, func() (kadm.DescribedTransactions, error) {
		return a.kadm.DescribeTransactions(ctx, slices.Compact(slices.Sorted(slices.Values(ids)))...)
	})
	if err != nil {
		faults = append(faults, fmt.Errorf("describe transactions: %w", Typed(err)))
	}
	for _, d := range described.Sorted() {
		if d.Err != nil {
			if len(ids) > 0 || !errors.Is(d.Err, kerr.TransactionalIDNotFound) { // or it has just expired
				faults = append(faults, fmt.Errorf("describe transactional id %q: %w", d.TxnID, Typed(d.Err)))
			}
			continue
		}
		t := TransactionInfo{
			ID: d.TxnID, State: d.State, Coordinator: d.Coordinator, ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch,
			Timeout: time.Duration(d.TimeoutMillis) * time.Millisecond, Partitions: sortedPartitions(d.Topics),
		}
		if d.StartTimestamp >= 0 && t.isOpen() {
			t.Started = time.UnixMilli(d.StartTimestamp)
		}
		all = append(all, t)
	}
	return all, faults
}

func (t TransactionInfo) isOpen() bool {
	return t.State == "Ongoing" || strings.HasPrefix(t.State, "Prepare")
}

// AbortTransaction aborts the open transaction of a transactional id in all its partitions, and
// fences its producer, also if none is open. For an id that does not exist the error matches
// [ErrUnknownTransaction]; the others are those of [Admin.AbortDescribed].
func (a *Admin) AbortTransaction(ctx context.Context, id string) error {
	found, err := a.Transactions(ctx, id)
	if len(found) == 0 {
		return cmp.Or(err, errLeftOut)
	}
	return a.AbortDescribed(ctx, found[0])
}

// AbortDescribed is [Admin.AbortTransaction] for a transaction that [Admin.Transactions] has just
// described. Its producer may be faster, and is fenced all the same: the error matches
// [ErrCommitted] if it has committed the transaction, and [ErrOutcomeUnknown] if it has gone on so
// far that the coordinator no longer knows.
//
// A producer from before KIP-890 has one epoch for all its transactions. If it commits this one and
// begins another, that one is aborted and the result is nil.
func (a *Admin) AbortDescribed(ctx context.Context, t TransactionInfo) error {
	if a.client.isClosed() {
		return ErrClosed
	}
	fenced, err := change(ctx, a.client, kmsg.InitProducerID, func(ctx context.Context) (*kmsg.InitProducerIDResponse, error) {
		return a.client.initProducer(ctx, t.ID, t.Timeout, -1, -1)
	})
	switch {
	case err != nil:
	case t.State == "PrepareCommit":
		err = ErrCommitted
	case t.State == "Ongoing":
		err = a.confirmAbort(ctx, t, fenced)
	}
	if err != nil {
		return fmt.Errorf("abort the transaction of %q: %w", t.ID, err)
	}
	return nil
}

// confirmAbort finds out what became of a transaction whose producer has just been fenced. It sends
// that producer's commit, which can no longer change anything: the coordinator remembers the last
// commit of a fenced producer, confirms that one, and rejects any other.
func (a *Admin) confirmAbort(ctx context.Context, t TransactionInfo, fenced *kmsg.InitProducerIDResponse) error {
	_, err := retry(ctx, func(ctx context.Context) (struct{}, error) {
		request := kmsg.EndTxnRequest{TransactionalID: t.ID, ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, Commit: true}
		response, err := request.RequestWith(ctx, a.client.prompt())
		if err == nil {
			err = kerr.ErrorForCode(response.ErrorCode)
		}
		return struct{}{}, Typed(err)
	})
	const ownEpochs = 2 // one ends the transaction, and one fences
	switch {
	case err == nil:
		return ErrCommitted
	case fenced.ProducerID != t.ProducerID || int(fenced.ProducerEpoch)-int(t.ProducerEpoch) > ownEpochs:
		return fmt.Errorf("%w: its producer is fenced and has nothing open, but may have committed it before", ErrOutcomeUnknown)
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch):
		return nil
	}
	return fmt.Errorf("%w: its producer is fenced, but the coordinator has not said whether it committed before: %v", ErrOutcomeUnknown, err)
}

// Producers describes the producers that these partitions know, or those of all topics, sorted by
// topic, partition and id. The error is about partitions that are missing from the result, and the
// others are returned with it.
func (a *Admin) Producers(ctx context.Context, only ...TopicPartitions) (all []ProducerInfo, err error) {
	if err := a.requireTransactions(ctx); err != nil {
		return nil, fmt.Errorf("describe producers: %w", err)
	}
	wanted, err := a.partitionsNamed(ctx, only)
	if err != nil {
		return nil, fmt.Errorf("describe producers: %w", err)
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	ctx, cancel := patient(ctx, 2*brokerPatience)
	defer cancel()
	retry(ctx, func(limited context.Context) (_ struct{}, again error) {
		some, faults := a.producers(limited, wanted)
		if limited.Err() == nil || err == nil { // otherwise the attempt before says more
			all, err = some, errors.Join(faults...)
		}
		return struct{}{}, firstTransient(faults)
	})
	return all, err
}

// partitionsNamed fails if one of them does not exist. Without names it includes internal topics.
func (a *Admin) partitionsNamed(ctx context.Context, only []TopicPartitions) (kadm.TopicsSet, error) {
	if len(only) == 0 {
		topics, err := retry(ctx, func(ctx context.Context) (kadm.TopicDetails, error) {
			topics, err := abandoning(ctx, func() (kadm.TopicDetails, error) { return a.kadm.ListTopicsWithInternal(fresh(ctx)) })
			return topics, Typed(err)
		})
		return topics.TopicsSet(), err
	}
	wanted := kadm.TopicsSet{}
	for _, t := range only {
		topics, err := describeTopics(ctx, a.kadm, []string{t.Topic})
		if err != nil {
			return nil, err
		}
		existing := topics[t.Topic].Partitions
		if len(t.Partitions) == 0 {
			t.Partitions = slices.Collect(maps.Keys(existing))
		}
		for _, partition := range t.Partitions {
			if _, exists := existing[partition]; !exists {
				return nil, unknownPartition(t.Topic, partition)
			}
			wanted.Add(t.Topic, partition)
		}
	}
	return wanted, nil
}

// producers asks once.
func (a *Admin) producers(ctx context.Context, wanted kadm.TopicsSet) (all []ProducerInfo, faults []error) {
	described, err := abandoning(ctx, func() (kadm.DescribedProducersTopics, error) { return a.kadm.DescribeProducers(ctx, wanted) })
	if err != nil {
		faults = append(faults, fmt.Errorf("describe producers: %w", Typed(err)))
	}
	for _, p := range described.SortedPartitions() {
		if p.Err != nil {
			faults = append(faults, fmt.Errorf("describe producers: %w", convert(p.Err, p.Topic, p.Partition)))
		}
		for _, id := range slices.Sorted(maps.Keys(p.ActiveProducers)) {
			d := p.ActiveProducers[id]
			info := ProducerInfo{
				Topic: p.Topic, Partition: p.Partition, ID: id, Epoch: d.ProducerEpoch, LastSequence: d.LastSequence,
				TransactionStart: d.CurrentTxnStartOffset, CoordinatorEpoch: d.CoordinatorEpoch,
			}
			if d.LastTimestamp >= 0 {
				info.LastWrite = time.UnixMilli(d.LastTimestamp)
			}
			all = append(all, info)
		}
	}
	return all, faults
}

// HangingTransactions returns the producers whose transaction is open in one of these partitions,
// or in any, although no coordinator will end it there. Readers wait at such a transaction for
// ever; a repair that has given up its marker can leave one. The error is as for [Admin.Producers],
// but there is no result unless all coordinators have responded.
func (a *Admin) HangingTransactions(ctx context.Context, only ...TopicPartitions) ([]ProducerInfo, error) {
	before, incomplete := a.Producers(ctx, only...)
	before = slices.DeleteFunc(before, func(p ProducerInfo) bool { return p.TransactionStart < 0 })
	if len(before) == 0 {
		return nil, incomplete
	}
	transactions, err := a.Transactions(ctx)
	if err != nil {
		return nil, err
	}
	type open struct {
		topicPartition
		producer int64
	}
	coordinated := map[open]bool{}
	for _, t := range transactions {
		for _, topic := range t.Partitions {
			for _, partition := range topic.Partitions {
				coordinated[open{topicPartition{topic.Topic, partition}, t.ProducerID}] = t.isOpen()
			}
		}
	}
	starts := map[open]int64{}
	for _, p := range before {
		if key := (open{topicPartition{p.Topic, p.Partition}, p.ID}); !coordinated[key] {
			starts[key] = p.TransactionStart
		}
	}
	if len(starts) == 0 {
		return nil, incomplete
	}
	// A transaction may have ended before its coordinator was asked.
	after, err := a.Producers(ctx, only...)
	return slices.DeleteFunc(after, func(p ProducerInfo) bool {
		start, suspect := starts[open{topicPartition{p.Topic, p.Partition}, p.ID}]
		return !suspect || start != p.TransactionStart
	}), cmp.Or(incomplete, err)
}

// AbortHanging aborts, in this partition alone, the hanging transaction that begins at this offset
// (see [Admin.HangingTransactions]). If it was committed in its other partitions, it stays so there.
// A transaction that a coordinator will end is rejected: use [Admin.AbortTransaction]. If none
// begins at the offset, the error matches [ErrUnknownTransaction].
func (a *Admin) AbortHanging(ctx context.Context, topic string, partition int32, start int64) error {
	only := TopicPartitions{topic, []int32{partition}}
	named := func(p ProducerInfo) bool { return p.TransactionStart == start && start >= 0 }
	failed := func(err error) error {
		return fmt.Errorf("abort the transaction at offset %d of topic %q partition %d: %w", start, topic, partition, err)
	}
	hanging, err := a.HangingTransactions(ctx, only)
	if err != nil {
		return failed(err)
	}
	i := slices.IndexFunc(hanging, named)
	if i < 0 {
		producers, err := a.Producers(ctx, only)
		if slices.ContainsFunc(producers, named) {
			err = errors.New("it is not hanging: its coordinator will end it; abort it by its transactional id")
		}
		return failed(cmp.Or(err, ErrUnknownTransaction))
	}
	p := hanging[i]
	markers := kadm.TxnMarkers{
		ProducerID: p.ID, ProducerEpoch: p.Epoch, CoordinatorEpoch: p.CoordinatorEpoch, Topics: kadm.TopicsSet{topic: {partition: {}}},
	}
	responses, err := change(ctx, a.client, kmsg.WriteTxnMarkers, func(ctx context.Context) (kadm.TxnMarkersResponses, error) {
		return a.kadm.WriteTxnMarkers(ctx, markers)
	})
	response, answered := responses[p.ID].Topics[topic].Partitions[partition]
	if !answered {
		response.Err = cmp.Or(err, errLeftOut)
	}
	if response.Err != nil {
		return failed(Typed(response.Err))
	}
	return nil
}
