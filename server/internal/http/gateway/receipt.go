package gateway

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
)

// memberID holds the locks of one receive. It is random, so that the receipt of an earlier delivery
// cannot acknowledge a later one.
type memberID [2]uint64

func (m memberID) String() string { return fmt.Sprintf("http-%016x%016x", m[0], m[1]) }

// Receipt names one delivery of a record. The leader checks the lock and the ACLs, so it has a
// checksum and no signature.
type Receipt struct {
	Member    memberID
	Partition int32
	Offset    int64
}

// receiptVersion also keeps a receipt from beginning with a dash, as an option does.
const receiptVersion = 1

// Format returns a receipt as text. Its checksum also covers the topic and the group.
func (q *Queue) Format(r Receipt) string {
	b, _ := binary.Append([]byte{receiptVersion}, binary.BigEndian, r) // its size is fixed
	sum := crc32.ChecksumIEEE(slices.Concat(b, q.topic.meta.ID[:], []byte(q.group)))
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, sum))
}

// Parse reports false unless Format could have written the text.
func (q *Queue) Parse(text string) (r Receipt, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) == 0 {
		return r, false
	}
	_, err = binary.Decode(b[1:], binary.BigEndian, &r)
	return r, err == nil && q.Format(r) == text
}

// Acknowledged is the result for one receipt.
type Acknowledged struct {
	Failure *Error
	// LockedUntil is set by a renewal.
	LockedUntil time.Time
}

// Acknowledge returns a result for each receipt. reason, unless empty, says why the records have
// failed. It goes on if ctx ends, since the work is done.
func (q *Queue) Acknowledge(ctx context.Context, receipts []Receipt, outcome sharestate.Outcome, reason string) map[Receipt]Acknowledged {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*leaderTimeout)
	defer cancel()
	together := map[Receipt][]Receipt{}
	for _, r := range slices.SortedFunc(slices.Values(receipts), func(a, b Receipt) int { return cmp.Compare(a.Offset, b.Offset) }) {
		if key := (Receipt{Member: r.Member, Partition: r.Partition}); !slices.Contains(together[key], r) {
			together[key] = append(together[key], r)
		}
	}
	results, deadline := map[Receipt]Acknowledged{}, time.Now().Add(leaderTimeout)
	for sets := slices.Collect(maps.Values(together)); len(sets) > 0; {
		ofSet := make([]Acknowledged, len(sets))
		var senders errgroup.Group
		senders.SetLimit(concurrency)
		for i, set := range sets {
			senders.Go(func() error {
				ofSet[i].Failure = q.topic.atLeader(ctx, set[0].Partition, deadline, func(node metadata.NodeID) (failure *Error) {
					ofSet[i].LockedUntil, failure = q.acknowledge(ctx, node, set, outcome, reason)
					return failure
				})
				return nil
			})
		}
		_ = senders.Wait() // the failures are in ofSet
		// A leader applies all of a set or none, so one with a lock that has ended is sent again in halves.
		var halves [][]Receipt
		for i, set := range sets {
			if failure := ofSet[i].Failure; failure != nil && failure.Code == kerr.InvalidRecordState && len(set) > 1 {
				halves = append(halves, set[:len(set)/2], set[len(set)/2:])
			}
			for _, r := range set {
				results[r] = ofSet[i]
			}
		}
		sets = halves
	}
	return results
}

// acknowledge sends receipts of one member and partition, by ascending offset.
func (q *Queue) acknowledge(ctx context.Context, node metadata.NodeID, set []Receipt, outcome sharestate.Outcome, reason string) (lockedUntil time.Time, _ *Error) {
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: set[0].Partition}
	text := []byte(tags.ErrorText(reason))
	for _, r := range set {
		batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: r.Offset, LastOffset: r.Offset, AcknowledgeTypes: []int8{int8(outcome)}}
		if outcome == sharestate.Unhandled {
			batch.AcknowledgeTypes[0] = int8(sharestate.Release)
			batch.UnknownTags.Set(tags.Unhandled, nil)
		}
		if len(text) > 0 {
			batch.UnknownTags.Set(tags.HandlerError, text)
		}
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, batch)
	}

	request := &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: &q.group, MemberID: new(set[0].Member.String()), IsRenewAck: outcome == sharestate.Renew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: q.topic.meta.ID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}}}
	request.UnknownTags.Set(tags.Sessionless, nil)

	sent := time.Now()
	got, err := q.topic.request(ctx, node, request, maxResponse)
	if err != nil {
		return lockedUntil, unanswered(p.Partition, err)
	}
	response := got.(*kmsg.ShareAcknowledgeResponse)
	if response.ErrorCode != 0 {
		return lockedUntil, errorOf("", response.ErrorCode, response.ErrorMessage)
	}

	result := response.Topics[0].Partitions[0]
	failure := partitionError(p.Partition, result.ErrorCode, result.ErrorMessage)
	if failure != nil {
		failure.Unknown = failure.Code == kerr.RequestTimedOut || failure.Code == kerr.UnknownServerError
	} else if request.IsRenewAck {
		lockedUntil = sent.Add(time.Duration(response.AcquisitionLockTimeoutMillis) * time.Millisecond)
	}
	return lockedUntil, failure
}
