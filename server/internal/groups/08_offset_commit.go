package groups

import (
	"context"
	"math"
	"slices"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/wire"
)

// OffsetCommit, key 8.
//
// Version notes:
//   - v0 is a simple commit. Kafka kept it in ZooKeeper; here all versions share the group's offsets
//   - v1 adds generation and member id, and alone has a time of the commit, which is ignored
//   - v2 to v4 carry a retention, which is ignored (as by Kafka since 2.1 where none is given)
//   - v6 adds the leader epoch
//   - v7 adds the instance id (KIP-345)
//   - v9 responds GROUP_ID_NOT_FOUND, not ILLEGAL_GENERATION, for an unknown group
//   - v10 names topics by id (KIP-848), so that a commit for a deleted topic cannot apply to a new
//     topic of the same name

// topicIDVersion is the first version of OffsetCommit and OffsetFetch with topic ids.
const topicIDVersion = 10

// codeBehind never reaches a client. It tells the handler to catch up with the metadata and try
// again; see group.ahead.
const codeBehind = math.MinInt16

// commit is one partition's offset in a request, with its error code in the response.
type commit struct {
	target topicPartition
	offsetEntry
	code *int16
}

func (c *Coordinator) offsetCommit(ctx context.Context, r *kmsg.OffsetCommitRequest, client ClientInfo) kmsg.Response {
	return c.commit(ctx, r, client, nil)
}

// commit writes the offsets of a request; as a part of a transaction unless txn is nil.
func (c *Coordinator) commit(ctx context.Context, r *kmsg.OffsetCommitRequest, client ClientInfo, txn *verified) *kmsg.OffsetCommitResponse {
	resp, commits := c.checkCommits(r, client)
	if len(commits) == 0 {
		return resp
	}
	reply := make(chan error, 1)
	code := c.beginCommit(r, commits, client, txn, reply, false)
	if code == codeBehind {
		if c.cfg.CatchUp(ctx) != nil {
			code = codeNotAvailable
		} else if resp, commits = c.checkCommits(r, client); len(commits) > 0 {
			code = c.beginCommit(r, commits, client, txn, reply, true)
		}
	}
	if code == codeNone {
		select {
		case err := <-reply:
			code = commitCodeOf(err)
		case <-ctx.Done():
			code = codeNotAvailable
		}
	}
	failCommits(commits, code)
	return resp
}

// failCommits sets the code of the commits that have none of their own.
func failCommits(commits []commit, code int16) {
	for _, item := range commits {
		if *item.code == codeNone {
			*item.code = code
		}
	}
}

// checkCommits lays out the response and returns the commits for partitions that exist. Any offset
// is valid, as in Kafka: kafkajs commits -2 and -1 to mean the start and the end of the log.
func (c *Coordinator) checkCommits(r *kmsg.OffsetCommitRequest, client ClientInfo) (*kmsg.OffsetCommitResponse, []commit) {
	resp := r.ResponseKind().(*kmsg.OffsetCommitResponse)
	var commits []commit
	now := c.cfg.date()
	for i := range r.Topics {
		in, out := &r.Topics[i], kmsg.OffsetCommitResponseTopic{}
		out.Topic, out.Partitions = in.Topic, make([]kmsg.OffsetCommitResponseTopicPartition, len(in.Partitions))
		topic, ok := c.cfg.Topics(in.Topic)
		topic.Name, out.TopicID = in.Topic, in.TopicID
		if r.Version >= topicIDVersion {
			topic, ok = c.cfg.TopicsByID(in.TopicID)
		}
		ok = ok && topic.Name != "" && len(topic.Name) <= maxTopicName
		if !ok || len(in.Partitions) > 0 { // Kafka leaves out a known topic without partitions
			resp.Topics = append(resp.Topics, out)
		}
		for j := range in.Partitions {
			p, result := &in.Partitions[j], &out.Partitions[j]
			result.Partition = p.Partition
			isGone := !ok || isOfEarlierTopic(p, topic)
			switch {
			case isGone && r.Version >= topicIDVersion:
				result.ErrorCode = codeUnknownTopicID
			case isGone || p.Partition < 0 || p.Partition >= topic.Partitions:
				result.ErrorCode = codeUnknownTopic
			default:
				commits = append(commits, commit{
					target: topicPartition{topic.Name, p.Partition}, code: &result.ErrorCode,
					offsetEntry: offsetEntry{
						offset: segment.Offset(p.Offset), epoch: p.LeaderEpoch, metadata: wire.Text(p.Metadata),
						at: now, created: topic.Created, connection: client.Connection,
					},
				})
			}
		}
	}
	return resp, commits
}

// isOfEarlierTopic reports whether a commit is a position in a deleted topic of the same name, with
// which the group would skip the first records of this one.
func isOfEarlierTopic(p *kmsg.OffsetCommitRequestTopicPartition, topic Topic) bool {
	// No record has the epoch 0, but some clients send that in place of -1.
	hasEpoch := p.LeaderEpoch > 0

	// A client that has noticed the new topic goes back to offset 0, and may still have its old epoch.
	skipsRecords := p.Offset > 0

	return hasEpoch && skipsRecords && p.LeaderEpoch < topic.FirstEpoch
}

// beginCommit queues the commits, or returns an error code. They become visible together once they
// are durable, or once their transaction is committed.
func (c *Coordinator) beginCommit(r *kmsg.OffsetCommitRequest, commits []commit, client ClientInfo, txn *verified, reply chan<- error, caughtUp bool) int16 {
	if len(r.Group) > maxGroupID {
		return codeInvalidGroup
	}
	s, code := c.runtime.Lock(r.Group)
	if code != codeNone {
		return code
	}
	defer s.Unlock()
	if txn != nil && txn.term != s.Term() {
		return codeNotAvailable
	}
	g, code := s.groupForCommit(r)
	if code != codeNone {
		return code
	}
	defer s.dropIfVacant(g)
	who := committer{
		memberID: r.MemberID, instance: r.InstanceID, generation: r.Generation,
		version: r.Version, transactional: txn != nil,
	}
	if code := g.checkCommitter(who, commits); code != codeNone {
		return code
	}
	if !caughtUp && slices.ContainsFunc(commits, func(item commit) bool { return g.ahead(item.target, item.created) }) {
		return codeBehind
	}
	if commits = c.rejectLongMetadata(commits); g.late(commits) {
		s.Logger().Info("a commit would take a position back and may be late: it counts only if its client is still there", "group", g.id, "client", client.Host)
		if client.Renew != nil {
			client.Renew()
		}
		return codeNotCoordinator
	}
	if code := g.checkSize(commits); code != codeNone {
		return code
	}
	if txn == nil {
		g.queueCommits(commits, reply)
	} else {
		g.queuePending(commits, &txn.Transaction, reply)
	}
	return codeNone
}

// groupForCommit returns the group of a request. A commit without a generation creates it.
func (s *shard) groupForCommit(r *kmsg.OffsetCommitRequest) (*group, int16) {
	if g := s.groups[r.Group]; g != nil && g.share != nil {
		return nil, codeGroupNotFound
	}
	if r.Generation < 0 {
		if g := s.admitGroup(r.Group); g != nil {
			return g, codeNone
		}
		return nil, codePolicyViolation
	}
	switch g := s.group(r.Group, false); {
	case g != nil:
		return g, codeNone
	case r.Version >= 9:
		return nil, codeGroupNotFound
	default:
		return nil, codeIllegalGeneration
	}
}

// rejectLongMetadata returns the commits whose metadata is within the limit, and sets the code of
// the others.
func (c *Coordinator) rejectLongMetadata(commits []commit) []commit {
	kept := make([]commit, 0, len(commits))
	for _, item := range commits {
		if len(item.metadata) > maxStringSize || utf16Length(item.metadata) > c.cfg.MaxMetadataBytes {
			*item.code = codeMetadataTooLarge
			continue
		}
		kept = append(kept, item)
	}
	return kept
}

// utf16Length is the length of a string in Java.
func utf16Length(s string) (n int) {
	for _, r := range s {
		n += utf16.RuneLen(r)
	}
	return n
}

// checkSize returns an error code if the commits are too large for one write, or the queue is full.
func (g *group) checkSize(commits []commit) int16 {
	size, limit := 0, g.s.c.cfg.MaxAppendBytes
	for _, item := range commits {
		size += offsetRecordSize(g.id, item.target, item.offsetEntry)
	}
	if size > limit {
		g.s.warn(g.id, "rejected a commit that is too large: commit fewer partitions at a time",
			"partitions", len(commits), "bytes", size, "limit", limit)
		return codeInvalidCommitSize
	}
	if g.s.QueueFull() {
		return writeCode(errQueueFull, codeInvalidCommitSize)
	}
	return codeNone
}

// warnOffsetLimit logs the number of commits that Config.MaxCommittedOffsets rejected, if any.
func (g *group) warnOffsetLimit(rejected int) {
	if c := g.s.c; rejected > 0 {
		g.s.warn(g.id, "rejected the first commit for a partition: this broker keeps too many committed "+
			"offsets; delete unused groups or raise millrace.max.committed.offsets",
			"partitions", rejected, "offsets", c.offsetCount.Load(), "limit", c.cfg.Limits().CommittedOffsets)
	}
}

// queueCommits queues the commits as one write, except those past Config.MaxCommittedOffsets, whose
// code it sets. reply will get the write's result.
func (g *group) queueCommits(commits []commit, reply chan<- error) {
	s, size, admitted := g.s, 0, commits[:0]
	for _, item := range commits {
		if !g.admitOffset(item.target) {
			*item.code = codePolicyViolation
			continue
		}
		g.begin(item.target, item.offsetEntry)
		admitted, size = append(admitted, item), size+offsetRecordSize(g.id, item.target, item.offsetEntry)
	}
	if g.warnOffsetLimit(len(commits) - len(admitted)); len(admitted) == 0 {
		reply <- nil
		return
	}
	s.Enqueue(&coordinator.Write{
		Size: size,
		Records: func() []segment.Record {
			records := make([]segment.Record, len(admitted))
			for i, item := range admitted {
				records[i] = offsetRecord(g.id, item.target, item.offsetEntry)
			}
			return records
		},
		Done: func(err error) {
			for _, item := range admitted {
				g.end(item.target, item.offsetEntry, err)
			}
			s.dropIfVacant(g)
			reply <- err
		},
	})
}
