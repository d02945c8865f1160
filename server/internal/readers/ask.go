package readers

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/groups"
)

// callTimeout bounds a question to the coordinators, and its handler.
const callTimeout = 5 * time.Second

// questionFor returns the question about the partitions of some expiries, still without shards.
func questionFor(view *metadata.View, expiries []replication.Expiry, now time.Time) groups.ReadersQuestion {
	q := groups.ReadersQuestion{Topics: map[string]groups.AskedTopic{}, ActiveSince: now.Add(-rules.ReaderWait)}
	for _, e := range expiries {
		topic, exists := view.Topic(e.ID.Topic)
		if !exists {
			continue
		}

		partitions := append(q.Topics[topic.Name].Partitions, e.ID.Partition)
		q.Topics[topic.Name] = groups.AskedTopic{ID: topic.ID, Partitions: partitions}
	}
	return q
}

// askCoordinators returns the slowest readers among all groups. It fails if one coordinator does not answer.
func (b *broker) askCoordinators(ctx context.Context, view *metadata.View, q groups.ReadersQuestion) (groups.Slowest, error) {
	shards, err := b.shardsByLeader(view)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	answers := make(chan groups.Slowest, len(shards))
	var calls errgroup.Group
	for leader, led := range shards {
		own := q
		own.Shards = led
		calls.Go(func() error {
			answer, err := b.ask(ctx, leader, own)
			if err != nil {
				return fmt.Errorf("broker %d: %w", leader, err)
			}
			answers <- answer
			return nil
		})
	}
	if err := calls.Wait(); err != nil {
		return nil, err
	}
	close(answers)

	slowest := groups.Slowest{}
	for answer := range answers {
		for topic, partitions := range answer {
			for partition, reader := range partitions {
				slowest.Add(topic, partition, reader)
			}
		}
	}
	return slowest, nil
}

// shardsByLeader returns the partitions of the offsets topic by their leaders. A cluster without that
// topic has no groups.
func (b *broker) shardsByLeader(view *metadata.View) (map[metadata.NodeID][]int32, error) {
	offsets, exists := view.TopicNamed(protocol.OffsetsTopic)
	if !exists {
		return nil, nil
	}

	shards := map[metadata.NodeID][]int32{}
	var leaderless []replication.GroupID
	for partition := range int32(len(offsets.Partitions)) {
		leader, known := b.Cluster.Leader(offsets.ID, partition)
		if known {
			shards[leader.Node] = append(shards[leader.Node], partition)
		} else {
			leaderless = append(leaderless, replication.GroupID{Topic: offsets.ID, Partition: partition})
		}
	}

	if len(leaderless) > 0 {
		b.Cluster.Demand(leaderless...)
		return nil, fmt.Errorf("partition %d of %s has no leader", leaderless[0].Partition, protocol.OffsetsTopic)
	}
	return shards, nil
}

// ask puts a question to one coordinator. Both travel as gob, so their fields keep their names.
func (b *broker) ask(ctx context.Context, coordinator metadata.NodeID, q groups.ReadersQuestion) (groups.Slowest, error) {
	if coordinator == b.Cluster.Node() {
		return b.Groups.SlowestReaders(ctx, q)
	}

	reply, err := b.Cluster.Call(ctx, coordinator, replication.Seed, replication.MethodSlowestReaders, encode(q))
	if err != nil {
		return nil, err
	}

	var answer groups.Slowest
	err = gob.NewDecoder(bytes.NewReader(reply)).Decode(&answer)
	return answer, err
}

// serve serves replication.MethodSlowestReaders.
func (b *broker) serve(r *replication.Request) {
	var q groups.ReadersQuestion
	if r.Peer.Cluster == "" || gob.NewDecoder(bytes.NewReader(r.Body)).Decode(&q) != nil {
		r.ReplyError(&replication.RemoteError{Code: replication.CodeBadRequest, Message: "not a question about readers from a member of the cluster"})
		return
	}

	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()

	answer, err := b.Groups.SlowestReaders(ctx, q)
	if err != nil {
		r.ReplyError(err)
		return
	}
	r.Reply(encode(answer))
}

func encode(message any) []byte {
	var encoded bytes.Buffer
	_ = gob.NewEncoder(&encoded).Encode(message) // No field of either message can fail.
	return encoded.Bytes()
}

// warnOfSilence logs, at most once an hour, that expired records stay for lack of an answer.
func (b *broker) warnOfSilence(ctx context.Context, cause error) {
	if ctx.Err() != nil {
		return
	}

	const message = "the default retention waits until all coordinators say how far their groups have read"
	if args, allowed := b.warnings.Allow(time.Now(), message, "", []any{"err", cause}); allowed {
		b.Logger.Warn(message, args...)
	}
}
