package api

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// `millrace debug recover-partition` sends ElectLeaders for one partition, with an election type of
// Millrace's own and a RecoverRequest in a tagged field. The partition's response has a
// RecoverReport in the same field.
//
// Kafka's unclean election does not fit, because it takes whichever replica is up and says nothing
// about the others. Here the operator must confirm that the others are not running, or there could
// be two histories, and must accept the loss of data. kafka-leader-election can express neither, so
// it gets an error that names the command. Also, an election type that no other broker knows cannot
// start an unclean election if the command is sent to another cluster by mistake, not even with
// --dry-run.

// maxRecoverWait caps the timeout of a recovery.
const maxRecoverWait = time.Minute

// recoverPartition handles an ElectLeaders request of type tags.RecoverElection.
func (h *partitionHandlers) recoverPartition(ctx context.Context, body *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse) {
	ctx, cancel := bounded(ctx, body.TimeoutMillis, maxRecoverWait)
	defer cancel()
	elections := electionsOf(h.meta.View(), body)
	var asked tags.RecoverRequest
	var found bool
	body.UnknownTags.Each(func(tag uint32, content []byte) {
		found = found || tag == tags.Recover && json.Unmarshal(content, &asked) == nil
	})
	if !found || body.Topics == nil || len(elections) != 1 {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return
	}
	e := elections[0]
	if e.failure != nil {
		e.addTo(resp)
		return
	}
	var report *replication.RecoverReport
	report, e.failure = h.recoverOne(ctx, e, &asked)
	e.addTo(resp)
	if report == nil {
		return
	}
	if content, err := json.Marshal(report); err == nil {
		resp.Topics[0].Partitions[0].UnknownTags.Set(tags.Recover, content)
	}
}

// recoverOne recovers a partition if the operator accepts data loss, and reports its state.
func (h *partitionHandlers) recoverOne(ctx context.Context, e *election, asked *tags.RecoverRequest) (*replication.RecoverReport, *apierror.Error) {
	var leader replication.LeaderInfo
	if asked.AcceptDataLoss {
		var gone []metadata.NodeID
		for _, node := range asked.Gone {
			gone = append(gone, metadata.NodeID(node))
		}
		var err error
		if leader, err = h.leadership.Recover(ctx, e.id, e.partition, metadata.NodeID(asked.From), gone); err != nil {
			return nil, recoverFailure(err)
		}
	}
	s, err := h.leadership.Survivors(ctx, e.id, e.partition)
	if err != nil {
		return nil, recoverFailure(err)
	}
	report := &replication.RecoverReport{Leader: int32(s.Leader), LeaderEpoch: int32(leader.Term), Recovering: s.Recovering, Replicas: s.Replicas,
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

// recoverFailure maps the error of a recovery.
func recoverFailure(err error) *apierror.Error {
	switch {
	case errors.Is(err, replication.ErrHasLeader):
		return apierror.New(kerr.ElectionNotNeeded, err.Error())
	case errors.Is(err, replication.ErrMayRun), errors.Is(err, replication.ErrNotGone), errors.Is(err, replication.ErrNoSurvivor):
		return apierror.New(kerr.EligibleLeadersNotAvailable, err.Error())
	case errors.Is(err, replication.ErrNoMetadata), errors.Is(err, replication.ErrRecoveryWaits):
		return apierror.New(kerr.RequestTimedOut, err.Error())
	}
	return apierror.FromChange(err)
}
