package server

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/metrics"
	"github.com/millrace/millrace/server/internal/network"
)

// An api is one row of the table of everything this broker answers. Dispatch,
// ApiVersions and the reference page are made from the table, and nothing else
// decides which versions are spoken.
type api struct {
	key  int16
	name string
	// min and max are the versions announced.
	min, max int16
	// served is the lowest version really answered, where that is above min.
	served int16

	// Exactly one of the three is set.

	// handle answers an ordinary request. It runs after everything that came
	// before on the connection was answered. An error closes the connection:
	// what a client did wrong is answered with a code in the response.
	handle func(ctx context.Context, n *node, r *request) (kmsg.Response, error)
	// stream is handle for an answer that is more than one encoded message.
	stream func(ctx context.Context, n *node, r *request) (*network.Response, error)
	// begin starts a request as soon as it was read, while earlier ones still
	// wait for their answers; the function it returns, called in the order of
	// the connection, waits for the result. A nil response is no answer.
	begin func(ctx context.Context, n *node, r *request) (finish func(context.Context) (kmsg.Response, error))
}

// table lists the APIs in the order of their keys; one file an entry.
var table = [...]api{
	{key: 0, name: "Produce", min: 0, max: 13, served: 3, begin: beginProduce},
	{key: 1, name: "Fetch", min: 4, max: 18, stream: handleFetch},
	{key: 2, name: "ListOffsets", min: 1, max: 11, handle: handleListOffsets},
	{key: 3, name: "Metadata", min: 0, max: 13, handle: handleMetadata},
	{key: 8, name: "OffsetCommit", min: 2, max: 10, handle: handleOffsetCommit},
	{key: 9, name: "OffsetFetch", min: 1, max: 10, handle: handleOffsetFetch},
	{key: 10, name: "FindCoordinator", min: 0, max: 6, handle: handleFindCoordinator},
	{key: 11, name: "JoinGroup", min: 0, max: 9, handle: handleJoinGroup},
	{key: 12, name: "Heartbeat", min: 0, max: 4, handle: handleHeartbeat},
	{key: 13, name: "LeaveGroup", min: 0, max: 5, handle: handleLeaveGroup},
	{key: 14, name: "SyncGroup", min: 0, max: 5, handle: handleSyncGroup},
	{key: 15, name: "DescribeGroups", min: 0, max: 6, handle: handleDescribeGroups},
	{key: 16, name: "ListGroups", min: 0, max: 5, handle: handleListGroups},
	{key: 18, name: "ApiVersions", min: 0, max: 5, handle: handleAPIVersions},
	{key: 19, name: "CreateTopics", min: 2, max: 7, handle: handleCreateTopics},
	{key: 20, name: "DeleteTopics", min: 1, max: 6, handle: handleDeleteTopics},
	{key: 21, name: "DeleteRecords", min: 0, max: 2, handle: handleDeleteRecords},
	{key: 22, name: "InitProducerId", min: 0, max: 5, handle: handleInitProducerID},
	{key: 23, name: "OffsetForLeaderEpoch", min: 2, max: 4, handle: handleOffsetForLeaderEpoch},
	{key: 32, name: "DescribeConfigs", min: 1, max: 4, handle: handleDescribeConfigs},
	{key: 33, name: "AlterConfigs", min: 0, max: 2, handle: handleAlterConfigs},
	{key: 35, name: "DescribeLogDirs", min: 1, max: 5, handle: handleDescribeLogDirs},
	{key: 37, name: "CreatePartitions", min: 0, max: 3, handle: handleCreatePartitions},
	{key: 42, name: "DeleteGroups", min: 0, max: 2, handle: handleDeleteGroups},
	{key: 43, name: "ElectLeaders", min: 0, max: 2, handle: handleElectLeaders},
	{key: 44, name: "IncrementalAlterConfigs", min: 0, max: 1, handle: handleIncrementalAlterConfigs},
	{key: 45, name: "AlterPartitionReassignments", min: 0, max: 1, handle: handleAlterPartitionReassignments},
	{key: 46, name: "ListPartitionReassignments", min: 0, max: 0, handle: handleListPartitionReassignments},
	{key: 47, name: "OffsetDelete", min: 0, max: 0, handle: handleOffsetDelete},
	{key: 55, name: "DescribeQuorum", min: 0, max: 2, handle: handleDescribeQuorum},
	{key: 60, name: "DescribeCluster", min: 0, max: 2, handle: handleDescribeCluster},
	{key: 64, name: "UnregisterBroker", min: 0, max: 0, handle: handleUnregisterBroker},
	{key: 74, name: "ListConfigResources", min: 0, max: 1, handle: handleListConfigResources},
	{key: 75, name: "DescribeTopicPartitions", min: 0, max: 0, handle: handleDescribeTopicPartitions},
}

const (
	keyProduce     = 0
	keyAPIVersions = 18
)

// lookup finds the row of a key, nil if there is none.
func lookup(table []api, key int16) *api {
	low, high := 0, len(table)
	for low < high {
		mid := (low + high) / 2
		if table[mid].key < key {
			low = mid + 1
		} else {
			high = mid
		}
	}
	if low < len(table) && table[low].key == key {
		return &table[low]
	}
	return nil
}

// repeatable reports whether to handle a request twice is as good as once.
func (a *api) repeatable() bool {
	return a.name == "Metadata" || a.name == "OffsetFetch" || strings.HasPrefix(a.name, "Describe") || strings.HasPrefix(a.name, "List")
}

// newMeters returns meters for the APIs of the table.
func newMeters() *metrics.Meters {
	names := map[int16]string{}
	for _, row := range table {
		names[row.key] = row.name
	}
	return metrics.New(names)
}
