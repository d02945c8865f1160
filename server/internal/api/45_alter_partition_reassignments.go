package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/rules/margin"
	"github.com/millrace/millrace/internal/rules/room"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/topics"
)

// alterPartitionReassignments handles AlterPartitionReassignments (key 45, KIP-455). Version 1 lets
// a client forbid a change of the replication factor (KIP-860).
//
// Each partition is handled separately. The response is sent once its assignment has changed in the
// metadata; the partition's leader then reconfigures its Raft group. A request for a partition that
// is being reassigned replaces the target, and a null list cancels the reassignment.
//
// If a broker has no room for all that the request and the moves in progress bring it, the request's
// moves to that broker are rejected.
func (h *partitionHandlers) alterPartitionReassignments(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	ctx, cancel := bounded(ctx, body.TimeoutMillis, maxChangeWait)
	defer cancel()
	stop := context.AfterFunc(h.meta.stopping, cancel)
	defer stop()

	var noRoom map[room.Partition]room.Shortage
	if beginsCopy(requestedMoves(h.meta.View(), body)) {
		end, err := h.room.awaitTurn(ctx)
		if err != nil {
			return rejectReassignments(body, apierror.New(kerr.RequestTimedOut, "another request for moves is still being checked")), nil
		}
		defer end()

		view := h.meta.recentView(ctx)
		noRoom = h.room.refusals(ctx, view, requestedMoves(view, body))
	}

	return answerReassignments(body, func(topic string, want *wantedAssignment, entry *assignmentResult) *apierror.Error {
		if shortage, isRefused := noRoom[room.Partition{Topic: topic, Number: want.Partition}]; isRefused {
			entry.UnknownTags.Set(tags.NoRoom, nil)
			return apierror.New(kerr.InvalidReplicaAssignment, shortage.String()+"; make room there, or move less to it")
		}
		return h.reassign(ctx, topic, want, keepsFactor(body))
	}), nil
}

type (
	wantedAssignment = kmsg.AlterPartitionAssignmentsRequestTopicPartition
	assignmentResult = kmsg.AlterPartitionAssignmentsResponseTopicPartition
)

// keepsFactor reports whether a request forbids another number of replicas.
func keepsFactor(body *kmsg.AlterPartitionAssignmentsRequest) bool {
	return body.Version >= 1 && !body.AllowReplicationFactorChange
}

// answerReassignments calls handle for each partition of a request, and returns the response with its errors.
func answerReassignments(body *kmsg.AlterPartitionAssignmentsRequest, handle func(string, *wantedAssignment, *assignmentResult) *apierror.Error) kmsg.Response {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.AllowReplicationFactorChange = body.AllowReplicationFactorChange
	for i := range body.Topics {
		want := &body.Topics[i]
		topic := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		topic.Topic = want.Topic
		for j := range want.Partitions {
			entry := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			entry.Partition = want.Partitions[j].Partition
			if failure := handle(want.Topic, &want.Partitions[j], &entry); failure != nil {
				entry.ErrorCode, entry.ErrorMessage = failure.Code, failure.Text()
			}
			topic.Partitions = append(topic.Partitions, entry)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// rejectReassignments returns the response in which all partitions have one error.
func rejectReassignments(body *kmsg.AlterPartitionAssignmentsRequest, failure *apierror.Error) kmsg.Response {
	return answerReassignments(body, func(string, *wantedAssignment, *assignmentResult) *apierror.Error { return failure })
}

// requestedMoves returns the valid moves of a request.
func requestedMoves(view *metadata.View, body *kmsg.AlterPartitionAssignmentsRequest) room.Moves {
	moves := room.Moves{}
	for _, t := range body.Topics {
		topic, _ := view.TopicNamed(t.Topic)
		for i, want := range t.Partitions {
			change, failure := planReassignment(view, t.Topic, &t.Partitions[i], keepsFactor(body))
			if failure == nil {
				moves[room.Partition{Topic: t.Topic, Number: want.Partition}] = moveTo(topic.Partitions[want.Partition], change.Target)
			}
		}
	}
	return moves
}

// beginsCopy reports whether a move names a broker that lacks the partition's records.
func beginsCopy(moves room.Moves) bool {
	for _, m := range moves {
		if slices.ContainsFunc(m.To, func(broker int32) bool { return !slices.Contains(m.From, broker) }) {
			return true
		}
	}
	return false
}

// reassignTries bounds how often a change is planned again because the partition or a broker's disk
// changed before it was applied.
const reassignTries = 5

// reassign changes the replicas of one partition. sameFactor forbids changing their number.
func (h *partitionHandlers) reassign(ctx context.Context, name string, want *wantedAssignment, sameFactor bool) *apierror.Error {
	for try := 1; ; try++ {
		change, failure := planReassignment(h.meta.View(), name, want, sameFactor)
		if failure != nil {
			return failure
		}
		_, err := h.meta.Change(ctx, change)
		var rejected *metadata.Refusal
		switch {
		case err == nil:
			return nil
		case try < reassignTries && errors.As(err, &rejected) && (rejected.Code == metadata.AssignmentChanged || rejected.Code == metadata.StaleBroker):
			h.meta.recentView(ctx) // the rejection may arrive before the change that caused it
		default:
			return apierror.FromChange(err)
		}
	}
}

// planReassignment returns the command for the requested change, based on one view.
func planReassignment(view *metadata.View, name string, want *wantedAssignment, sameFactor bool) (*metadata.AlterAssignment, *apierror.Error) {
	topic, ok := view.TopicNamed(name)
	if !ok || want.Partition < 0 || int(want.Partition) >= len(topic.Partitions) {
		return nil, apierror.New(kerr.UnknownTopicOrPartition, "no such topic or partition")
	}

	switch {
	case tags.Has(&want.UnknownTags, tags.KeepReplicas):
		// This ends the growth of the topic.
		change := keepTarget(view, topic, want.Partition)
		change.ChoosesNumber = true
		return change, nil
	case tags.Has(&want.UnknownTags, tags.Throttle):
		return planThrottled(view, topic, want, sameFactor)
	}
	return planTarget(view, topic, want, sameFactor)
}

var errNotMoving = apierror.New(kerr.NoReassignmentInProgress, "the partition is not being moved")

// planThrottled returns the command for a partition with [tags.Throttle].
func planThrottled(view *metadata.View, topic *metadata.Topic, want *wantedAssignment, sameFactor bool) (*metadata.AlterAssignment, *apierror.Error) {
	if err := view.Require(metadata.SafeDefaultsLevel, "the throttle of a single move"); err != nil {
		return nil, apierror.FromLevel(err, kerr.InvalidRequest)
	}

	text := tags.Get(&want.UnknownTags, tags.Throttle)
	rate, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || rate != 0 && rate < rules.MinThrottle {
		return nil, apierror.New(kerr.InvalidRequest, fmt.Sprintf("a throttle of %.40q bytes a second: want at least %d, or 0 for none", text, rules.MinThrottle))
	}

	var change *metadata.AlterAssignment
	var failure *apierror.Error
	switch {
	case want.Replicas != nil:
		change, failure = planTarget(view, topic, want, sameFactor)
	case topic.Partitions[want.Partition].IsSettled():
		failure = errNotMoving
	default:
		change = keepTarget(view, topic, want.Partition)
	}
	if failure != nil {
		return nil, failure
	}

	// A plan includes the moves in progress, also those of others, and must not speed them up in passing.
	raises := change.Throttle > 0 && (rate == 0 || rate > change.Throttle)
	if !raises || !tags.Has(&want.UnknownTags, tags.Planned) {
		change.Throttle = rate
	}
	return change, nil
}

// planTarget returns the command that gives a partition the wanted replicas, or cancels its move.
func planTarget(view *metadata.View, topic *metadata.Topic, want *wantedAssignment, sameFactor bool) (*metadata.AlterAssignment, *apierror.Error) {
	current := topic.Partitions[want.Partition].Replicas
	if want.Replicas == nil {
		change, moving := view.CancelReassignment(topic, want.Partition)
		if !moving {
			return nil, errNotMoving
		}

		// Growth that an operator has taken back must not begin again.
		change.ChoosesNumber = len(change.Target) != len(current)
		return change, nil
	}
	if len(want.Replicas) == 0 {
		return nil, apierror.New(kerr.InvalidReplicaAssignment, "the list of replicas is empty")
	}
	var nodes []metadata.NodeID
	for _, id := range want.Replicas {
		node := metadata.NodeID(id)
		if _, ok := view.Broker(node); !ok {
			return nil, apierror.New(kerr.InvalidReplicaAssignment, fmt.Sprintf("there is no broker %d", id))
		}
		if slices.Contains(nodes, node) {
			return nil, apierror.New(kerr.InvalidReplicaAssignment, fmt.Sprintf("broker %d is named twice", id))
		}

		isNew := !slices.ContainsFunc(topic.Partitions[want.Partition].Members(), func(r metadata.Replica) bool { return r.Node == node })
		if isNew && view.Drained(node) && !view.NeedsDrained(len(want.Replicas)) {
			return nil, apierror.New(kerr.InvalidReplicaAssignment, fmt.Sprintf("broker %d is drained", id))
		}
		nodes = append(nodes, node)
	}
	if has := len(current); sameFactor && has != len(nodes) {
		return nil, apierror.New(kerr.InvalidReplicationFactor, fmt.Sprintf("the partition has %d replicas, and the request forbids another number", has))
	}
	if failure := checkMinInSync(topic, len(current), len(nodes)); failure != nil {
		return nil, failure
	}

	if tags.Has(&want.UnknownTags, tags.Planned) {
		// A plan that only exchanges brokers, as for a decommission, says nothing about their number.
		change := view.Relocate(topic, want.Partition, nodes, topics.NewIncarnation)
		change.ChoosesNumber = len(nodes) != len(current)
		return change, nil
	}

	change := view.Reassign(topic, want.Partition, nodes, topics.NewIncarnation)
	change.ChoosesNumber = true
	return change, nil
}

// checkMinInSync rejects fewer replicas than a topic's own min.insync.replicas. Internal topics ignore the key.
func checkMinInSync(topic *metadata.Topic, before, after int) *apierror.Error {
	asked, err := strconv.Atoi(topic.Configs[protocol.MinInSyncKey])
	if err != nil || topic.Internal {
		return nil
	}

	if err := margin.CheckShrink(topic.Name, asked, before, after); err != nil {
		return apierror.New(kerr.InvalidReplicationFactor, err.Error())
	}
	return nil
}

// keepTarget returns the command that leaves a partition's target as it is.
func keepTarget(view *metadata.View, topic *metadata.Topic, partition int32) *metadata.AlterAssignment {
	var nodes []metadata.NodeID
	for _, r := range topic.Partitions[partition].Replicas {
		nodes = append(nodes, r.Node)
	}

	return view.Relocate(topic, partition, nodes, topics.NewIncarnation)
}
