package api

import (
	"cmp"
	"context"
	"slices"
	"sort"

	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/api/share"
	"github.com/millrace/millrace/server/internal/network"
)

// row declares one API: its versions, its policy and its handler. Dispatch, ApiVersions and the
// reference page are all derived from the rows.
type row struct {
	key  int16
	name string
	// min and max are the advertised versions. They include all of Kafka 3.9, but for the versions of
	// Produce and Fetch that carry the old formats of records.
	min, max int16
	// served is the lowest version that is served, if that is above min.
	served int16

	// access is what a principal needs for the request. Every row must have it. A handler that is not
	// wrapped by encoded must ask the connection's access.Caller itself.
	access *access.Rule
	// preAuth allows the request before the client has authenticated.
	preAuth bool
	// idempotent says that handling the request twice is as good as once. A connection that has no
	// memory for the response then drops it, waits, and calls the handler again.
	idempotent bool
	// large allows frames up to socket.request.max.bytes, for records, subscriptions, assignments or
	// commits. The coordinator has limits of its own for the last three, which it reports and logs.
	large bool
	// mode says how the request is ordered among the others of its connection.
	mode network.Mode

	// begin starts a network.Pipelined request on the connection's reader; nil in other modes.
	begin  func(context.Context, *request)
	handle handler
}

// handler returns the response to a request, or nil if the client expects none. It runs on the
// connection's writer, after all earlier requests have had their responses. An error closes the
// connection, so a client's mistake belongs in the response as an error code.
type handler func(context.Context, *request) (*network.Response, error)

// table lists the APIs in the order of their keys. Each has a file named after its key: here, or in
// package groups if the row only forwards to that.
type table []row

// newTable binds the rows to their handlers.
func newTable(h handlers) table {
	t := table{
		{key: 0, name: "Produce", min: 0, max: 13, served: 3, begin: h.produce.begin, handle: h.produce.finish,
			access: access.Produce, large: true, mode: network.Pipelined},
		{key: 1, name: "Fetch", min: 4, max: 18, handle: h.fetch.fetch,
			access: access.Fetch, mode: network.LongPoll},
		{key: 2, name: "ListOffsets", min: 0, max: 11, handle: encoded(h.logs.listOffsets),
			access: access.ListOffsets, idempotent: true},
		{key: 3, name: "Metadata", min: 0, max: 13, handle: encoded(h.metadata.metadata),
			access: access.Metadata, idempotent: true},
		{key: 8, name: "OffsetCommit", min: 0, max: 10, handle: encoded(h.groups.offsetCommit),
			access: access.OffsetCommit, large: true},
		{key: 9, name: "OffsetFetch", min: 0, max: 10, handle: encoded(h.groups.forward),
			access: access.OffsetFetch, idempotent: true},
		{key: 10, name: "FindCoordinator", min: 0, max: 6, handle: encoded(h.metadata.findCoordinator),
			access: access.FindCoordinator},
		{key: 11, name: "JoinGroup", min: 0, max: 9, handle: encoded(h.groups.forwardAndWait),
			access: access.JoinGroup, large: true},
		{key: 12, name: "Heartbeat", min: 0, max: 4, handle: encoded(h.groups.forward),
			access: access.Heartbeat},
		{key: 13, name: "LeaveGroup", min: 0, max: 5, handle: encoded(h.groups.forward),
			access: access.LeaveGroup},
		{key: 14, name: "SyncGroup", min: 0, max: 5, handle: encoded(h.groups.forwardAndWait),
			access: access.SyncGroup, large: true},
		{key: 15, name: "DescribeGroups", min: 0, max: 6, handle: encoded(h.groups.describeGroups),
			access: access.DescribeGroups, idempotent: true},
		{key: 16, name: "ListGroups", min: 0, max: 5, handle: encoded(h.groups.forward),
			access: access.ListGroups, idempotent: true},
		{key: 18, name: "ApiVersions", min: 0, max: 5, handle: encoded(h.versions.apiVersions),
			access: access.Anyone, preAuth: true},
		{key: 19, name: "CreateTopics", min: 0, max: 7, handle: encoded(h.topics.createTopics),
			access: access.CreateTopics},
		{key: 20, name: "DeleteTopics", min: 0, max: 6, handle: encoded(h.topics.deleteTopics),
			access: access.DeleteTopics},
		{key: 21, name: "DeleteRecords", min: 0, max: 2, handle: encoded(h.logs.deleteRecords),
			access: access.DeleteRecords},
		{key: 22, name: "InitProducerId", min: 0, max: 5, handle: encoded(h.transactions.initProducerID),
			access: access.InitProducerID},
		{key: 23, name: "OffsetForLeaderEpoch", min: 0, max: 4, handle: encoded(h.logs.offsetForLeaderEpoch),
			access: access.OffsetForLeaderEpoch},
		{key: 32, name: "DescribeConfigs", min: 0, max: 4, handle: encoded(h.configs.describeConfigs),
			access: access.DescribeConfigs, idempotent: true},
		{key: 33, name: "AlterConfigs", min: 0, max: 2, handle: encoded(h.configs.alterConfigs),
			access: access.AlterConfigs},
		{key: 35, name: "DescribeLogDirs", min: 0, max: 5, handle: encoded(h.logDirs.describeLogDirs),
			access: access.DescribeLogDirs, idempotent: true},
		{key: 37, name: "CreatePartitions", min: 0, max: 3, handle: encoded(h.topics.createPartitions),
			access: access.CreatePartitions},
		{key: 42, name: "DeleteGroups", min: 0, max: 2, handle: encoded(h.groups.deleteGroups),
			access: access.DeleteGroups},
		{key: 43, name: "ElectLeaders", min: 0, max: 2, handle: encoded(h.partitions.electLeaders),
			access: access.ElectLeaders},
		{key: 44, name: "IncrementalAlterConfigs", min: 0, max: 1, handle: encoded(h.configs.incrementalAlterConfigs),
			access: access.IncrementalAlterConfigs},
		{key: 45, name: "AlterPartitionReassignments", min: 0, max: 1, handle: encoded(h.partitions.alterPartitionReassignments),
			access: access.AlterPartitionReassignments},
		{key: 46, name: "ListPartitionReassignments", min: 0, max: 0, handle: encoded(h.partitions.listPartitionReassignments),
			access: access.ListPartitionReassignments, idempotent: true},
		{key: 47, name: "OffsetDelete", min: 0, max: 0, handle: encoded(h.groups.forward),
			access: access.OffsetDelete},
		{key: 55, name: "DescribeQuorum", min: 0, max: 2, handle: encoded(h.cluster.describeQuorum),
			access: access.DescribeQuorum, idempotent: true},
		{key: 57, name: "UpdateFeatures", min: 0, max: 2, handle: encoded(h.cluster.updateFeatures),
			access: access.UpdateFeatures},
		{key: 60, name: "DescribeCluster", min: 0, max: 2, handle: encoded(h.cluster.describeCluster),
			access: access.DescribeCluster, idempotent: true},
		{key: 64, name: "UnregisterBroker", min: 0, max: 0, handle: encoded(h.cluster.unregisterBroker),
			access: access.UnregisterBroker},
		{key: 74, name: "ListConfigResources", min: 0, max: 1, handle: encoded(h.configs.listConfigResources),
			access: access.ListConfigResources, idempotent: true},
		{key: 75, name: "DescribeTopicPartitions", min: 0, max: 0, handle: encoded(h.metadata.describeTopicPartitions),
			access: access.DescribeTopicPartitions, idempotent: true},
	}
	t = slices.Concat(t, consumerGroupRows(h), shareRows(h), userRows(h), aclRows(h), transactionRows(h), quotaRows(h), loginRows())
	slices.SortFunc(t, func(a, b row) int { return cmp.Compare(a.key, b.key) })
	return t
}

// consumerGroupRows returns the rows of the APIs of KIP-848.
func consumerGroupRows(h handlers) table {
	return table{
		{key: 68, name: "ConsumerGroupHeartbeat", min: 0, max: 1, handle: encoded(h.groups.forward),
			access: access.ConsumerGroupHeartbeat},
		{key: 69, name: "ConsumerGroupDescribe", min: 0, max: 1, handle: encoded(h.groups.consumerGroupDescribe),
			access: access.ConsumerGroupDescribe, idempotent: true},
	}
}

// shareHandlers connects package share to the table.
type shareHandlers struct{ *share.Handler }

// shareRows returns the rows of the APIs of share groups.
func shareRows(h handlers) table {
	return table{
		{key: 76, name: "ShareGroupHeartbeat", min: 1, max: 1, handle: encoded(h.share.shareGroupHeartbeat),
			access: access.ShareGroupHeartbeat},
		{key: 77, name: "ShareGroupDescribe", min: 1, max: 1, handle: encoded(h.share.shareGroupDescribe),
			access: access.ShareGroupDescribe, idempotent: true},
		{key: 78, name: "ShareFetch", min: 1, max: 2, handle: h.share.shareFetch,
			access: access.ShareFetch, mode: network.LongPoll},
		{key: 79, name: "ShareAcknowledge", min: 1, max: 2, handle: encoded(h.share.shareAcknowledge),
			access: access.ShareAcknowledge},
		{key: 90, name: "DescribeShareGroupOffsets", min: 0, max: 1, handle: encoded(h.share.describeShareGroupOffsets),
			access: access.DescribeShareGroupOffsets, idempotent: true},
		{key: 91, name: "AlterShareGroupOffsets", min: 0, max: 0, handle: encoded(h.share.alterShareGroupOffsets),
			access: access.AlterShareGroupOffsets},
		{key: 92, name: "DeleteShareGroupOffsets", min: 0, max: 0, handle: encoded(h.share.deleteShareGroupOffsets),
			access: access.DeleteShareGroupOffsets},
	}
}

// aclRows returns the rows of the APIs about ACLs.
func aclRows(h handlers) table {
	return table{
		{key: 29, name: "DescribeAcls", min: 0, max: 3, handle: encoded(h.acls.describeACLs),
			access: access.DescribeACLs, idempotent: true},
		{key: 30, name: "CreateAcls", min: 0, max: 3, handle: encoded(h.acls.createACLs),
			access: access.CreateACLs},
		{key: 31, name: "DeleteAcls", min: 0, max: 3, handle: encoded(h.acls.deleteACLs),
			access: access.DeleteACLs},
	}
}

// userRows returns the rows of the APIs of users, and of those that only give a fixed error.
func userRows(h handlers) table {
	return table{
		{key: 34, name: "AlterReplicaLogDirs", min: 0, max: 2, handle: encoded(h.logDirs.alterReplicaLogDirs),
			access: access.AlterReplicaLogDirs},
		{key: 38, name: "CreateDelegationToken", min: 0, max: 3, handle: encoded(createDelegationToken), access: access.Anyone},
		{key: 39, name: "RenewDelegationToken", min: 0, max: 2, handle: encoded(renewDelegationToken), access: access.Anyone},
		{key: 40, name: "ExpireDelegationToken", min: 0, max: 2, handle: encoded(expireDelegationToken), access: access.Anyone},
		{key: 41, name: "DescribeDelegationToken", min: 0, max: 3, handle: encoded(describeDelegationToken), access: access.Anyone},
		{key: 50, name: "DescribeUserScramCredentials", min: 0, max: 0, handle: encoded(h.users.describeUsers),
			access: access.DescribeUserSCRAMCredentials, idempotent: true},
		{key: 51, name: "AlterUserScramCredentials", min: 0, max: 0, handle: encoded(h.users.alterUsers),
			access: access.AlterUserSCRAMCredentials},
	}
}

// transactionRows returns the rows of the APIs that only transactions use.
func transactionRows(h handlers) table {
	return table{
		{key: 24, name: "AddPartitionsToTxn", min: 0, max: 5, handle: encoded(h.transactions.addPartitionsToTxn),
			access: access.AddPartitionsToTxn},
		{key: 25, name: "AddOffsetsToTxn", min: 0, max: 4, handle: encoded(h.transactions.addOffsetsToTxn),
			access: access.AddOffsetsToTxn},
		{key: 26, name: "EndTxn", min: 0, max: 5, handle: encoded(h.transactions.endTxn),
			access: access.EndTxn},
		{key: 27, name: "WriteTxnMarkers", min: 0, max: 2, handle: encoded(h.markers.writeTxnMarkers),
			access: access.WriteTxnMarkers},
		{key: 28, name: "TxnOffsetCommit", min: 0, max: 5, handle: encoded(h.groups.forward),
			access: access.TxnOffsetCommit, large: true},
		{key: 61, name: "DescribeProducers", min: 0, max: 0, handle: encoded(h.logs.describeProducers),
			access: access.DescribeProducers},
		{key: 65, name: "DescribeTransactions", min: 0, max: 0, handle: encoded(h.transactions.describeTransactions),
			access: access.DescribeTransactions, idempotent: true},
		{key: 66, name: "ListTransactions", min: 0, max: 2, handle: encoded(h.transactions.listTransactions),
			access: access.ListTransactions, idempotent: true},
	}
}

// quotaRows returns the rows of the APIs of client quotas.
func quotaRows(h handlers) table {
	return table{
		{key: 48, name: "DescribeClientQuotas", min: 0, max: 1, handle: encoded(h.quotas.describeClientQuotas),
			access: access.DescribeClientQuotas, idempotent: true},
		{key: 49, name: "AlterClientQuotas", min: 0, max: 1, handle: encoded(h.quotas.alterClientQuotas),
			access: access.AlterClientQuotas},
	}
}

// lookup returns the row of a key, or nil.
func (t table) lookup(key int16) *row {
	if i, found := sort.Find(len(t), func(i int) int { return cmp.Compare(key, t[i].key) }); found {
		return &t[i]
	}
	return nil
}

// Names returns the name of every API by its key.
func Names() map[int16]string {
	names := map[int16]string{}
	for _, row := range newTable(handlers{}) {
		names[row.key] = row.name
	}
	return names
}
