package recovery

import (
	"context"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// readLogSuffix follows the body of a transport.MethodReplicaState request that asks where the log
// of a replica that does not run ends. That is a question of its own, because the answer is read
// from the disk, and only an operator needs it.
const readLogSuffix = "read log"

// setEnd records where the replica's log ends.
func (r *ReplicaState) setEnd(end log.End) {
	r.Known = true
	r.LastTerm, r.LastIndex = end.LastTerm, end.LastIndex
	r.Start, r.End, r.HighWatermark = end.StartOffset, end.NextOffset, end.HighWatermark
}

// localWithLog is Local, and also reads the log of a replica that does not run. The end of a log
// that cannot be read stays unknown.
func (s *StateService) localWithLog(group transport.GroupID) ReplicaState {
	state := s.Local(group)
	topic, exists := s.config.Metadata.View().Topic(group.Topic)
	if state.Known || state.Missing || !exists {
		return state
	}

	end, err := s.config.Store.ReadEnd(datadir.Assignment{Topic: topic, Partition: group.Partition})
	if err == nil {
		state.setEnd(end)
	}
	return state
}

// askLog is askBroker, but the state has the end of the log even if the replica does not run.
func (s *StateService) askLog(ctx context.Context, broker *metadata.Broker, group transport.GroupID) ReplicaState {
	if broker.Node == s.config.Node {
		return s.localWithLog(group)
	}
	request := append(raftutil.EncodeGroupAndNode(group, broker.Node), readLogSuffix...)
	return s.callBroker(ctx, broker, request)
}
