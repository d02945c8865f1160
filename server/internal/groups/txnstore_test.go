package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/wire"
)

// txnStore is a memStore with transactions, and the transaction coordinator. A record of a
// transaction keeps its batch in its last header.
type txnStore struct {
	*memStore
	voids   []segment.VoidCode // of the next batches of transactions
	replies []int16            // of the coordinator to the next questions; yes when empty
	hold    chan struct{}      // if not nil, the coordinator waits until it is closed
	guard   log.TxnGuard       // of the last batch
	ended   map[int64]bool     // producers whose marker is lost
}

const batchHeaderKey = "batch"

// unwrap returns a stored record as Replay delivers it.
func unwrap(r segment.Record) (segment.Header, segment.Record) {
	n := len(r.Headers) - 1
	if n < 0 || r.Headers[n].Key != batchHeaderKey {
		return segment.Header{ProducerID: -1}, r
	}
	h, err := segment.DecodeHeader(r.Headers[n].Value)
	if err != nil {
		panic(err)
	}
	r.Headers = r.Headers[:n]
	return h, r
}

func (s *txnStore) AppendBatch(ctx context.Context, partition int32, term segment.Term, b coordinator.Batch) (segment.Offset, error) {
	if b.Transaction == nil {
		return 0, s.Append(ctx, partition, term, b.Records)
	}
	s.mu.Lock()
	s.guard = b.Transaction.Guard
	void := pop(&s.voids)
	s.mu.Unlock()
	if void != 0 {
		return 0, errors.Join(coordinator.ErrRejected, &replication.VoidError{Void: segment.Void{Code: void}})
	}
	frame := b.Encode(time.Now())
	records, err := segment.Records(frame, 1<<20)
	if err != nil {
		panic(err)
	}
	for i := range records {
		r := &records[i]
		r.Key, r.Value = slices.Clone(r.Key), slices.Clone(r.Value)
		r.Headers = append(slices.Clip(r.Headers), segment.RecordHeader{Key: batchHeaderKey, Value: frame})
	}
	return 0, s.Append(ctx, partition, term, records)
}

func pop[T any](queue *[]T) (first T) {
	if len(*queue) > 0 {
		first, *queue = (*queue)[0], (*queue)[1:]
	}
	return first
}

func (s *txnStore) AppendEach(ctx context.Context, partition int32, term segment.Term, batches []coordinator.Batch) []coordinator.Outcome {
	outcomes := make([]coordinator.Outcome, len(batches))
	for i, b := range batches {
		_, outcomes[i].Err = s.AppendBatch(ctx, partition, term, b)
	}
	return outcomes
}

func (s *txnStore) Replay(ctx context.Context, partition int32, term segment.Term, each func(segment.Header, segment.Record) error) error {
	return s.Load(ctx, partition, term, func(r segment.Record) error { return each(unwrap(r)) })
}

func (s *txnStore) LastIndex(partition int32, _ segment.Term) (segment.Index, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return segment.Index(len(s.log[partition])), nil
}

func (s *txnStore) InTransaction(_ int32, _ segment.Term, producer int64, _ int16) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.ended[producer], nil
}

func (s *txnStore) verify(ctx context.Context, _ *kmsg.TxnOffsetCommitRequest, _ int32) (segment.TxnStamp, int16) {
	s.mu.Lock()
	hold, code := s.hold, pop(&s.replies)
	s.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
		}
	}
	return segment.TxnStamp{Term: 4, Offset: 44}, code
}

// transactions on|hold|release|guard|reply CODE...|void REASON...|lose-marker|corrupt-marker; "on"
// takes effect at the next "config".
func (d *driver) transactions(a args) {
	if a.words[0] == "on" {
		d.txns = &txnStore{memStore: d.store, ended: map[int64]bool{}}
		d.cfg.Store, d.cfg.VerifyTransaction = d.txns, d.txns.verify
		return
	}
	s := d.txns
	s.mu.Lock()
	defer s.mu.Unlock()
	switch last := len(s.log[0]) - 1; a.words[0] {
	case "hold":
		s.hold = make(chan struct{})
	case "release":
		close(s.hold)
	case "guard":
		d.print("verified=%t stamp=%d/%d asked-at=%d forced=%t", s.guard.Verified, s.guard.Stamp.Term, s.guard.Stamp.Offset, s.guard.AskedAt, s.guard.Forced)
	case "reply":
		for _, name := range a.words[1:] {
			code := int16(1)
			for kerr.TypedErrorForCode(code).Message != name {
				code++
			}
			s.replies = append(s.replies, code)
		}
	case "void":
		for _, name := range a.words[1:] {
			s.voids = append(s.voids, map[string]segment.VoidCode{
				"fenced": segment.VoidFencedEpoch, "unverified": segment.VoidUnverified, "ended": segment.VoidNotInTransaction,
				"too-many": segment.VoidTooManyTransactions, "done": segment.VoidMarkerDone,
			}[name])
		}
	case "lose-marker":
		h, _ := unwrap(s.log[0][last])
		s.log[0], s.ended[h.ProducerID] = s.log[0][:last], true
	case "corrupt-marker":
		s.log[0][last].Key = []byte{9}
	}
}

// txn-commit NAME|- t/0=5 ... [producer=1] [gen=N] [instance=I] [metadata=TEXT] [version=5]
func (d *driver) txnCommit(a args) {
	m := &client{name: "-", generation: -1}
	if a.words[0] != "-" {
		m = d.member(a.words[0])
	}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Group, r.MemberID, r.Generation = a.get("group", "g"), m.id, int32(a.int("gen", int(m.generation)))
	r.ProducerID, r.InstanceID = int64(a.int("producer", 1)), wire.Nullable(a.get("instance", ""))
	for _, word := range a.words[1:] {
		name, offset, _ := strings.Cut(word, "=")
		target := parseTarget(name)
		p := kmsg.TxnOffsetCommitRequestTopicPartition{Partition: target.partition, LeaderEpoch: 7, Metadata: wire.Nullable(a.get("metadata", ""))}
		if _, err := fmt.Sscan(offset, &p.Offset); err != nil {
			d.t.Fatal(err)
		}
		r.Topics = append(r.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: target.topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}})
	}
	send(d, r, a.int("version", 5), func(resp *kmsg.TxnOffsetCommitResponse) string {
		text := fmt.Sprintf("%s: txn-commit of %d", m.name, r.ProducerID)
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				text += fmt.Sprintf(" %s/%d=%s", topic.Topic, p.Partition, codeName(p.ErrorCode))
			}
		}
		return text
	})
}

// marker commit|abort|forced [producer=1]
func (d *driver) marker(a args) {
	m := segment.Marker{ProducerID: int64(a.int("producer", 1)), Commit: a.words[0] == "commit"}
	d.work.Go(func() {
		result, err := "ok", d.c.WriteMarker(d.ctx, 0, m, log.TxnGuard{Forced: a.words[0] == "forced"})
		var void *replication.VoidError
		switch {
		case errors.As(err, &void):
			result = map[bool]string{true: "done", false: "void"}[void.Void.Code == segment.VoidMarkerDone]
		case errors.Is(err, replication.ErrNotLeader):
			result = "not leader"
		case errors.Is(err, replication.ErrUnknownOutcome):
			result = "unknown"
		case err != nil:
			result = err.Error()
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.print("marker of %d: %s", m.ProducerID, result)
	})
}

// storedText is recordText with the record's transaction.
func storedText(stored segment.Record) string {
	h, r := unwrap(stored)
	switch {
	case h.Attributes.Control():
		m, _ := segment.MarkerOf(h, r)
		return fmt.Sprintf("producer %d: marker commit=%t", h.ProducerID, m.Commit)
	case h.Attributes.Transactional():
		return fmt.Sprintf("producer %d: %s", h.ProducerID, recordText(r))
	}
	return recordText(r)
}
