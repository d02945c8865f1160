package api

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/keyindex"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// The registry knows nothing of keys without a schema, nor of those from before the cluster had level 11. So
// before a topic's form of keys is fixed, its leaders are asked what their logs end with.

const (
	// latestOffsets is how much of the end of each log is looked at.
	latestOffsets = 100
	// storedKeysWait bounds the question to all leaders.
	storedKeysWait = 5 * time.Second
)

// storedKeys finds out which forms of keys a topic has. It needs [metadata.SafeDefaultsLevel].
type storedKeys struct {
	router  *routing.Router
	cluster txnrpc.Cluster
}

// keyFormsQuestion is the request of [replication.MethodKeyForms].
type keyFormsQuestion struct {
	Topic      [16]byte `json:"topic"`
	Partitions []int32  `json:"partitions"`
}

// keyForms is the set of the schema ids with which some keys begin. Keys without one have the id 0.
type keyForms map[int32]bool

// latestForms returns the schema ids of a topic's latest keys, in order.
func (s storedKeys) latestForms(ctx context.Context, topic *metadata.Topic) ([]int32, error) {
	ctx, cancel := context.WithTimeout(ctx, storedKeysWait)
	defer cancel()

	byLeader, err := s.partitionsByLeader(topic)
	if err != nil {
		return nil, err
	}

	all := keyForms{}
	for leader, partitions := range byLeader {
		forms, err := s.ask(ctx, leader, keyFormsQuestion{Topic: topic.ID, Partitions: partitions})
		if err != nil {
			return nil, fmt.Errorf("broker %d: %w", leader, err)
		}
		maps.Copy(all, forms)
	}
	return slices.Sorted(maps.Keys(all)), nil
}

// partitionsByLeader fails if a partition has no leader.
func (s storedKeys) partitionsByLeader(topic *metadata.Topic) (map[metadata.NodeID][]int32, error) {
	byLeader := map[metadata.NodeID][]int32{}
	var leaderless []replication.GroupID
	for partition := range int32(len(topic.Partitions)) {
		if leader, known := s.cluster.Leader(topic.ID, partition); known {
			byLeader[leader.Node] = append(byLeader[leader.Node], partition)
		} else {
			leaderless = append(leaderless, replication.GroupID{Topic: topic.ID, Partition: partition})
		}
	}

	if len(leaderless) > 0 {
		s.cluster.Demand(leaderless...)
		return nil, fmt.Errorf("partition %d has no leader", leaderless[0].Partition)
	}
	return byLeader, nil
}

func (s storedKeys) ask(ctx context.Context, leader metadata.NodeID, q keyFormsQuestion) (keyForms, error) {
	if leader == s.cluster.Node() {
		return s.answer(q)
	}

	body, _ := json.Marshal(q) // no field can fail
	reply, err := s.cluster.Call(ctx, leader, replication.Seed, replication.MethodKeyForms, body)
	if err != nil {
		return nil, err
	}

	var forms keyForms
	err = json.Unmarshal(reply, &forms)
	return forms, err
}

// serve serves [replication.MethodKeyForms].
func (s storedKeys) serve(r *replication.Request) {
	var q keyFormsQuestion
	if r.Peer.Cluster == "" || json.Unmarshal(r.Body, &q) != nil {
		r.ReplyError(&replication.RemoteError{Code: replication.CodeBadRequest, Message: "not a question about keys from a member of the cluster"})
		return
	}

	forms, err := s.answer(q)
	if err != nil {
		r.ReplyError(err)
		return
	}

	reply, _ := json.Marshal(forms) // no field can fail
	r.Reply(reply)
}

// answer looks at partitions that this broker leads.
func (s storedKeys) answer(q keyFormsQuestion) (keyForms, error) {
	topic, exists := s.router.View().Topic(q.Topic)
	if !exists {
		return nil, apierror.New(kerr.UnknownTopicID, "the topic is unknown")
	}

	all := keyForms{}
	for _, partition := range q.Partitions {
		const anyEpoch = -1
		replica, leadership, failure := s.router.Leading(topic, partition, anyEpoch)
		if failure != nil || !leadership.Ready {
			return nil, fmt.Errorf("it does not lead partition %d", partition)
		}

		forms, err := latestKeyForms(routing.LocalLog(replica.Log()))
		if err != nil {
			return nil, fmt.Errorf("read partition %d: %w", partition, err)
		}
		maps.Copy(all, forms)
	}
	return all, nil
}

// latestKeyForms returns the forms of the keys at the end of a log, but for those that are deleted there.
func latestKeyForms(records routing.Log) (keyForms, error) {
	live := map[string]bool{}
	note := func(r *segment.Record) bool {
		if r.Key != nil {
			live[string(r.Key)] = r.Value != nil
		}
		return true
	}

	end := records.HighWatermark()
	for next := max(records.StartOffset(), end-latestOffsets); next < end; {
		frames, err := loadBatch(records, next, end)
		if err != nil {
			return nil, err
		}
		if len(frames) == 0 {
			// Compaction has removed the rest.
			break
		}

		err = keyindex.EachBatch(frames, func(h segment.Header, frame []byte) error {
			next = h.NextOffset()
			if h.Attributes.Control() {
				return nil
			}
			return segment.Scan(frame, nil, note)
		})
		if err != nil {
			return nil, err
		}
	}

	forms := keyForms{}
	for key, isLive := range live {
		if isLive {
			name, _, _ := schemas.Split([]byte(key), nil)
			forms[name.ID] = true
		}
	}
	return forms, nil
}

// loadBatch returns the first batch of a log between two offsets, or nothing.
func loadBatch(records routing.Log, from, limit segment.Offset) ([]byte, error) {
	const leastBytes, atLeastOne = 1, true
	slice, err := records.Read(from, limit, leastBytes, atLeastOne)
	if err != nil {
		return nil, err
	}
	defer slice.Release()

	return slice.Load()
}
