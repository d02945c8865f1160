package server

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/tags"
)

// What `millrace debug recover-partition` asks of a broker: ElectLeaders of a kind of its
// own, for one partition, with a RecoverRequest in a tagged field. The answer has a
// RecoverReport in the same field of the partition.
//
// Why not Kafka's unclean election: that takes whichever replica is up, without a word on
// the others. Here somebody has to say that those run nowhere, or there can be two
// histories, and that he accepts a loss; kafka-leader-election has no way to say either,
// and so it gets an error that names the command. And a kind that no other broker knows
// cannot begin an unclean election where the command is sent to another cluster by
// mistake, not even with --dry-run.
const (
	// RecoverElection is the kind of election.
	RecoverElection int8 = 100
	// RecoverTag is the number of the tagged field, far above any of Kafka's.
	RecoverTag = tags.Recover
)

// RecoverRequest is the operator's word. Brokers are named by their ids.
type RecoverRequest struct {
	// AcceptDataLoss: recover the partition. Without it only the report is made.
	AcceptDataLoss bool `json:"accept_data_loss"`
	// From is the broker whose log is to go on, -1 for the longest.
	From int32 `json:"from"`
	// Gone are brokers of which the operator says that no process runs their replica.
	Gone []int32 `json:"gone"`
}

// RecoverReport is what is known of a partition that is to be recovered.
type RecoverReport struct {
	// Leader leads the partition, -1 for none: else there is nothing to recover.
	Leader int32 `json:"leader"`
	// LeaderEpoch is the epoch of that leader after a recovery.
	LeaderEpoch int32 `json:"leader_epoch"`
	// Recovering: a recovery has begun, and waits for the brokers in Waiting.
	Recovering bool    `json:"recovering"`
	Waiting    []int32 `json:"waiting"`
	// Replicas are all that the partition has.
	Replicas []replication.ReplicaState `json:"replicas"`
	// Best is the broker with the longest log that is known, -1 for none.
	Best int32 `json:"best"`
	// MayRun are brokers whose replica cannot be stopped from here: the operator has to
	// say that it runs nowhere.
	MayRun []int32 `json:"may_run"`
}

// maxRecoverWait bounds how long a recovery is waited for.
const maxRecoverWait = time.Minute

// recoverPartition answers an ElectLeaders of kind RecoverElection.
func recoverPartition(ctx context.Context, n *node, body *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse) {
	ctx, cancel := bounded(ctx, body.TimeoutMillis, maxRecoverWait)
	defer cancel()
	elections := electionsOf(n.cluster.View(), body)
	var asked RecoverRequest
	var found bool
	body.UnknownTags.Each(func(tag uint32, content []byte) {
		found = found || tag == RecoverTag && json.Unmarshal(content, &asked) == nil
	})
	if !found || body.Topics == nil || len(elections) != 1 {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return
	}
	e := elections[0]
	if e.failure != nil {
		e.answer(resp)
		return
	}
	var report *RecoverReport
	report, e.failure = recoverOne(ctx, n, e, &asked)
	e.answer(resp)
	if report == nil {
		return
	}
	if content, err := json.Marshal(report); err == nil {
		resp.Topics[0].Partitions[0].UnknownTags.Set(RecoverTag, content)
	}
}

// recoverOne recovers a partition, or tells how it is.
func recoverOne(ctx context.Context, n *node, e *election, asked *RecoverRequest) (*RecoverReport, *failure) {
	var leader replication.LeaderInfo
	if asked.AcceptDataLoss {
		var gone []metadata.NodeID
		for _, node := range asked.Gone {
			gone = append(gone, metadata.NodeID(node))
		}
		var err error
		if leader, err = n.cluster.Recover(ctx, e.id, e.partition, metadata.NodeID(asked.From), gone); err != nil {
			return nil, recoverFailure(err)
		}
	}
	s, err := n.cluster.Survivors(ctx, e.id, e.partition)
	if err != nil {
		return nil, recoverFailure(err)
	}
	report := &RecoverReport{Leader: int32(s.Leader), LeaderEpoch: int32(leader.Term), Recovering: s.Recovering, Replicas: s.Replicas,
		Best: -1, Waiting: nodeIDs(s.Waiting), MayRun: nodeIDs(s.MayRun())}
	if best, ok := s.Best(); ok {
		report.Best = int32(best.Node)
	}
	return report, nil
}

func nodeIDs(nodes []metadata.NodeID) []int32 {
	ids := make([]int32, len(nodes))
	for i, n := range nodes {
		ids[i] = int32(n)
	}
	return ids
}

// recoverFailure maps what kept a partition from being recovered.
func recoverFailure(err error) *failure {
	switch {
	case errors.Is(err, replication.ErrHasLeader):
		return fail(kerr.ElectionNotNeeded, err.Error())
	case errors.Is(err, replication.ErrMayRun), errors.Is(err, replication.ErrNotGone), errors.Is(err, replication.ErrNoSurvivor):
		return fail(kerr.EligibleLeadersNotAvailable, err.Error())
	case errors.Is(err, replication.ErrNoMetadata), errors.Is(err, replication.ErrRecoveryWaits):
		return fail(kerr.RequestTimedOut, err.Error())
	}
	return changeFailure(err)
}
