package groups

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// TxnOffsetCommit, key 28: commits offsets as a part of a producer's transaction (see pending.go).
//
// Version notes:
//   - v2 adds the leader epoch; earlier clients do not know COORDINATOR_LOAD_IN_PROGRESS here
//   - v3 adds generation, member id and instance id (KIP-447)
//   - v4 responds TRANSACTION_ABORTABLE, not INVALID_TXN_STATE (KIP-890)
//   - v5 adds the group to the transaction, which took AddOffsetsToTxn before (KIP-890)

// verified is the transaction coordinator's yes to a commit. It holds only in the term in which the
// shard asked.
type verified struct {
	coordinator.Transaction
	term segment.Term
}

func (c *Coordinator) txnOffsetCommit(ctx context.Context, r *kmsg.TxnOffsetCommitRequest, client ClientInfo) kmsg.Response {
	plain := plainCommit(r)
	resp, commits := c.checkCommits(plain, client)
	if len(commits) > 0 {
		// The checks of topics, member and generation follow the wait. A rebalance during it would
		// otherwise let the partition's next owner read an offset that is about to change.
		if txn, code := c.verify(ctx, r); code == codeNone {
			resp = c.commit(ctx, plain, client, txn)
		} else {
			failCommits(commits, code)
		}
	}
	out := r.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	for _, t := range resp.Topics {
		topic := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{
				Partition: p.Partition, ErrorCode: txnCodeInVersion(p.ErrorCode, r.Version),
			})
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// plainCommit returns a request without its producer. The versions of TxnOffsetCommit mean nothing
// to OffsetCommit's checks: all are below 9.
func plainCommit(r *kmsg.TxnOffsetCommitRequest) *kmsg.OffsetCommitRequest {
	plain := &kmsg.OffsetCommitRequest{
		Version: r.Version, Group: r.Group, Generation: r.Generation, MemberID: r.MemberID, InstanceID: r.InstanceID,
	}
	for _, t := range r.Topics {
		topic := kmsg.OffsetCommitRequestTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			})
		}
		plain.Topics = append(plain.Topics, topic)
	}
	return plain
}

// txnCodeInVersion replaces a code that the clients of a version do not know.
func txnCodeInVersion(code, version int16) int16 {
	switch {
	case code == codeLoading && version < 2:
		return codeNotAvailable
	case code == kerr.TransactionAbortable.Code && version < 4:
		return kerr.InvalidTxnState.Code
	}
	return code
}

// verify asks the transaction coordinator whether the group's partition is in the producer's open
// transaction. It asks for every request, since most transactions send only one.
func (c *Coordinator) verify(ctx context.Context, r *kmsg.TxnOffsetCommitRequest) (*verified, int16) {
	store, ok := c.cfg.Store.(coordinator.TransactionStore)
	if !ok || c.cfg.VerifyTransaction == nil {
		return nil, kerr.UnsupportedForMessageFormat.Code
	}
	if !validGroup(r.Group) {
		return nil, codeInvalidGroup
	}
	s, code := c.runtime.Lock(r.Group)
	if code != codeNone {
		return nil, code
	}
	s.Unlock()
	askedAt, err := store.LastIndex(s.Partition(), s.Term())
	if err != nil {
		return nil, codeNotCoordinator
	}
	stamp, code := c.cfg.VerifyTransaction(ctx, r, s.Partition())
	switch {
	case code == codeNone:
		guard := log.TxnGuard{Verified: true, Stamp: stamp, AskedAt: askedAt}
		return &verified{coordinator.Transaction{ProducerID: r.ProducerID, Epoch: r.ProducerEpoch, Guard: guard}, s.Term()}, codeNone
	case code == kerr.ProducerFenced.Code:
		return nil, kerr.InvalidProducerEpoch.Code
	case code == kerr.ConcurrentTransactions.Code, kerr.IsRetriable(kerr.ErrorForCode(code)):
		// Such a code is about the other coordinator, and the client would take it to be about this one.
		return nil, codeNotAvailable
	}
	return nil, code
}

// commitCodeOf returns the error code for a commit whose write ended with err. Only a commit in a
// transaction can fail the log's check.
func commitCodeOf(err error) int16 {
	var void *replication.VoidError
	if errors.As(err, &void) {
		switch void.Void.Code {
		case segment.VoidFencedEpoch:
			return kerr.InvalidProducerEpoch.Code
		case segment.VoidNotInTransaction:
			return kerr.TransactionAbortable.Code
		case segment.VoidTooManyTransactions:
			return codePolicyViolation
		}
	}
	return writeCode(err, codeInvalidCommitSize)
}

// queuePending is queueCommits for a transaction.
func (g *group) queuePending(commits []commit, txn *coordinator.Transaction, reply chan<- error) {
	var admitted []*pendingOffset
	size, rejected := 0, 0
	// Only the last commit for a partition is written, so that repeats cost nothing.
	last := make(map[topicPartition]int, len(commits))
	for i, item := range commits {
		last[item.target] = i
	}
	for i, item := range commits {
		if last[item.target] != i {
			continue
		}
		p := &pendingOffset{
			offsetEntry: item.offsetEntry, group: g.id, target: item.target, producer: txn.ProducerID, producerEpoch: txn.Epoch,
		}
		if !g.admitPending(p) {
			*item.code = codePolicyViolation
			rejected++
			continue
		}
		admitted, size = append(admitted, p), size+offsetRecordSize(g.id, p.target, p.offsetEntry)
	}
	for _, item := range commits {
		*item.code = *commits[last[item.target]].code
	}
	if g.warnOffsetLimit(rejected); len(admitted) == 0 {
		reply <- nil
		return
	}
	g.s.Enqueue(&coordinator.Write{
		Size: size, Transaction: txn,
		Records: func() []segment.Record {
			records := make([]segment.Record, len(admitted))
			for i, p := range admitted {
				records[i] = offsetRecord(g.id, p.target, p.offsetEntry)
			}
			return records
		},
		Done: func(err error) {
			for _, p := range admitted {
				g.pendingWritten(p, err)
			}
			g.s.dropIfVacant(g)
			reply <- err
		},
	})
}

// pendingWritten ends the write of a pending offset.
func (g *group) pendingWritten(p *pendingOffset, err error) {
	if err != nil {
		g.endPending(p, false)
		return
	}
	before := g.counted(p.target)
	g.s.pending.setDurable(p)
	g.countOffsets(g.counted(p.target) - before)
	g.hadOffsets = true
}
