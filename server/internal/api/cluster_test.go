package api

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestDescribeCluster(t *testing.T) {
	n := newTestNode(t, 3, nil)
	n.Cluster.Mu.Lock()
	n.Cluster.Up[3] = false
	n.Cluster.Mu.Unlock()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.SetVersion(2)
	req.EndpointType = brokerEndpoints
	got := n.Call(t, req).(*kmsg.DescribeClusterResponse)
	if got.ClusterID != "test-cluster" || got.ControllerID != 1 || len(got.Brokers) != 2 {
		t.Fatalf("%+v", got)
	}
	req.IncludeFencedBrokers = true
	if got := n.Call(t, req).(*kmsg.DescribeClusterResponse); len(got.Brokers) != 3 || !got.Brokers[2].IsFenced {
		t.Fatalf("%+v", got.Brokers)
	}
	req.EndpointType = 2
	if got := n.Call(t, req).(*kmsg.DescribeClusterResponse); got.ErrorCode != kerr.MismatchedEndpointType.Code {
		t.Fatalf("%+v", got)
	}
}

func TestUnregisterBroker(t *testing.T) {
	n := newTestNode(t, 3, nil)
	n.Topic(t, "t", 1, nil, 2, 1)
	n.Cluster.Mu.Lock()
	n.Cluster.Up[2], n.Cluster.Up[3] = false, false
	n.Cluster.Mu.Unlock()
	ask := func(id int32) (name, message string) {
		t.Helper()
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		got := n.Call(t, req).(*kmsg.UnregisterBrokerResponse)
		if err := kerr.TypedErrorForCode(got.ErrorCode); err != nil {
			return err.Message, apitest.Text(got.ErrorMessage)
		}
		return "OK", ""
	}
	for _, row := range []struct {
		id         int32
		want, says string
	}{
		{1, "INVALID_REQUEST", "is up"},
		{2, "INVALID_REQUEST", "holds replicas of 1 partitions"},
		{3, "OK", ""},
		{3, "BROKER_ID_NOT_REGISTERED", "no broker 3"},
		{-1, "BROKER_ID_NOT_REGISTERED", "no broker -1"},
	} {
		if got, says := ask(row.id); got != row.want || !strings.Contains(says, row.says) {
			t.Errorf("broker %d: %s (%s)", row.id, got, says)
		}
	}
	if n.Cluster.View().BrokerCount() != 2 {
		t.Error("it is still registered")
	}
}

func TestDescribeQuorum(t *testing.T) {
	n := newTestNode(t, 3, nil)
	at := time.UnixMilli(1_700_000_000_000)
	n.Cluster.Mu.Lock()
	n.Cluster.QuorumState = replication.Quorum{Leader: 2, Term: 4, Commit: 10, Members: []replication.QuorumMember{
		{Node: 2, Incarnation: 2, Voter: true, Last: 11, CaughtUpAt: at},
		{Node: 1, Incarnation: 0x0102, Voter: true, Last: 10, HeardAt: at.Add(-1), CaughtUpAt: at.Add(-2 * time.Millisecond)},
		{Node: 3, Incarnation: 3},
	}}
	n.Cluster.Mu.Unlock()
	got := n.Call(t, apitest.QuorumRequest(2, protocol.MetadataTopic)).(*kmsg.DescribeQuorumResponse)
	replica := func(node int32, directory byte, end, fetched, caughtUp int64) kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
		s := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		s.ReplicaID, s.LogEndOffset, s.LastFetchTimestamp, s.LastCaughtUpTimestamp = node, end, fetched, caughtUp
		s.ReplicaDirectoryID[15] = directory
		return s
	}
	want := kmsg.NewDescribeQuorumResponseTopicPartition()
	want.LeaderID, want.LeaderEpoch, want.HighWatermark = 2, 4, 11
	second := replica(1, 2, 11, at.UnixMilli()-1, at.UnixMilli()-2)
	second.ReplicaDirectoryID[14] = 1
	want.CurrentVoters = append(want.CurrentVoters, replica(2, 2, 12, -1, at.UnixMilli()), second)
	want.Observers = append(want.Observers, replica(3, 3, -1, -1, -1))
	if diff := cmp.Diff(want, got.Topics[0].Partitions[0], cmp.AllowUnexported(kmsg.Tags{})); diff != "" || got.ErrorCode != 0 {
		t.Errorf("code %d (-want +got):\n%s", got.ErrorCode, diff)
	}
	// Broker 1 has another disk than the member that is called so.
	if len(got.Nodes) != 2 || got.Nodes[1].NodeID != 3 || got.Nodes[1].Listeners[0].Host != "host3" || got.Nodes[1].Listeners[0].Port != 33145 {
		t.Errorf("%+v", got.Nodes)
	}
	if got := n.Call(t, apitest.QuorumRequest(0, "t")).(*kmsg.DescribeQuorumResponse); got.Topics[0].Partitions[0].ErrorCode != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("%+v", got)
	}
	n.Cluster.Mu.Lock()
	n.Cluster.QuorumErr = errors.New("no leader")
	n.Cluster.Mu.Unlock()
	if got := n.Call(t, apitest.QuorumRequest(2, protocol.MetadataTopic)).(*kmsg.DescribeQuorumResponse); got.ErrorCode != kerr.RequestTimedOut.Code || !strings.Contains(*got.ErrorMessage, "no leader") {
		t.Errorf("%+v", got)
	}
}
