package api

import (
	"cmp"
	"context"
	"slices"
	"sort"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/network"
)

// row declares one API: its versions, its policy and its handler. Dispatch, ApiVersions and the
// reference page are all derived from the rows.
type row struct {
	key  int16
	name string
	// min and max are the advertised versions.
	min, max int16
	// served is the lowest version that is served, if that is above min.
	served int16
	// level is the lowest cluster level at which the API is advertised and served; 0 means every level.
	level metadata.Level

	// acl is what a principal needs for the request. Every row must declare it.
	acl acl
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

// table lists the APIs in the order of their keys. Each has a file named after its key.
type table []row

// newTable binds the rows to their handlers.
func newTable(h handlers) table {
	t := table{
		{key: 0, name: "Produce", min: 0, max: 13, served: 3, begin: h.produce.begin, handle: h.produce.finish,
			acl: acl{{opWrite, onTopic}}, large: true, mode: network.Pipelined},
		{key: 1, name: "Fetch", min: 4, max: 18, handle: h.fetch.fetch,
			acl: acl{{opRead, onTopic}}, mode: network.LongPoll},
		{key: 2, name: "ListOffsets", min: 1, max: 11, handle: encoded(h.logs.listOffsets),
			acl: acl{{opDescribe, onTopic}}, idempotent: true},
		{key: 3, name: "Metadata", min: 0, max: 13, handle: encoded(h.metadata.metadata),
			acl: acl{{opDescribe, onTopic}}, idempotent: true},
		{key: 8, name: "OffsetCommit", min: 2, max: 10, handle: encoded(h.groups.offsetCommit),
			acl: acl{{opRead, onGroup}, {opRead, onTopic}}, large: true},
		{key: 9, name: "OffsetFetch", min: 1, max: 10, handle: encoded(h.groups.offsetFetch),
			acl: acl{{opDescribe, onGroup}, {opDescribe, onTopic}}, idempotent: true},
		{key: 10, name: "FindCoordinator", min: 0, max: 6, handle: encoded(h.metadata.findCoordinator),
			acl: acl{{opDescribe, onGroup}}},
		{key: 11, name: "JoinGroup", min: 0, max: 9, handle: encoded(h.groups.joinGroup),
			acl: acl{{opRead, onGroup}}, large: true},
		{key: 12, name: "Heartbeat", min: 0, max: 4, handle: encoded(h.groups.heartbeat),
			acl: acl{{opRead, onGroup}}},
		{key: 13, name: "LeaveGroup", min: 0, max: 5, handle: encoded(h.groups.leaveGroup),
			acl: acl{{opRead, onGroup}}},
		{key: 14, name: "SyncGroup", min: 0, max: 5, handle: encoded(h.groups.syncGroup),
			acl: acl{{opRead, onGroup}}, large: true},
		{key: 15, name: "DescribeGroups", min: 0, max: 6, handle: encoded(h.groups.describeGroups),
			acl: acl{{opDescribe, onGroup}}, idempotent: true},
		{key: 16, name: "ListGroups", min: 0, max: 5, handle: encoded(h.groups.listGroups),
			acl: acl{{opDescribe, onCluster}}, idempotent: true},
		{key: 18, name: "ApiVersions", min: 0, max: 5, handle: encoded(h.versions.apiVersions),
			acl: anyone, preAuth: true},
		{key: 19, name: "CreateTopics", min: 2, max: 7, handle: encoded(h.topics.createTopics),
			acl: acl{{opCreate, onTopic}}},
		{key: 20, name: "DeleteTopics", min: 1, max: 6, handle: encoded(h.topics.deleteTopics),
			acl: acl{{opDelete, onTopic}}},
		{key: 21, name: "DeleteRecords", min: 0, max: 2, handle: encoded(h.logs.deleteRecords),
			acl: acl{{opDelete, onTopic}}},
		{key: 22, name: "InitProducerId", min: 0, max: 5, handle: encoded(h.transactions.initProducerID),
			acl: acl{{opIdempotentWrite, onCluster}}},
		{key: 23, name: "OffsetForLeaderEpoch", min: 2, max: 4, handle: encoded(h.logs.offsetForLeaderEpoch),
			acl: acl{{opDescribe, onTopic}}},
		{key: 32, name: "DescribeConfigs", min: 1, max: 4, handle: encoded(h.configs.describeConfigs),
			acl: acl{{opDescribeConfigs, onTopic}}, idempotent: true},
		{key: 33, name: "AlterConfigs", min: 0, max: 2, handle: encoded(h.configs.alterConfigs),
			acl: acl{{opAlterConfigs, onTopic}}},
		{key: 35, name: "DescribeLogDirs", min: 1, max: 5, handle: encoded(h.logDirs.describeLogDirs),
			acl: acl{{opDescribe, onCluster}}, idempotent: true},
		{key: 37, name: "CreatePartitions", min: 0, max: 3, handle: encoded(h.topics.createPartitions),
			acl: acl{{opAlter, onTopic}}},
		{key: 42, name: "DeleteGroups", min: 0, max: 2, handle: encoded(h.groups.deleteGroups),
			acl: acl{{opDelete, onGroup}}},
		{key: 43, name: "ElectLeaders", min: 0, max: 2, handle: encoded(h.partitions.electLeaders),
			acl: acl{{opAlter, onCluster}}},
		{key: 44, name: "IncrementalAlterConfigs", min: 0, max: 1, handle: encoded(h.configs.incrementalAlterConfigs),
			acl: acl{{opAlterConfigs, onTopic}}},
		{key: 45, name: "AlterPartitionReassignments", min: 0, max: 1, handle: encoded(h.partitions.alterPartitionReassignments),
			acl: acl{{opAlter, onCluster}}},
		{key: 46, name: "ListPartitionReassignments", min: 0, max: 0, handle: encoded(h.partitions.listPartitionReassignments),
			acl: acl{{opDescribe, onCluster}}, idempotent: true},
		{key: 47, name: "OffsetDelete", min: 0, max: 0, handle: encoded(h.groups.offsetDelete),
			acl: acl{{opDelete, onGroup}, {opRead, onTopic}}},
		{key: 55, name: "DescribeQuorum", min: 0, max: 2, handle: encoded(h.cluster.describeQuorum),
			acl: acl{{opDescribe, onCluster}}, idempotent: true},
		{key: 57, name: "UpdateFeatures", min: 0, max: 2, handle: encoded(h.cluster.updateFeatures),
			acl: acl{{opAlter, onCluster}}},
		{key: 60, name: "DescribeCluster", min: 0, max: 2, handle: encoded(h.cluster.describeCluster),
			acl: anyone, idempotent: true},
		{key: 64, name: "UnregisterBroker", min: 0, max: 0, handle: encoded(h.cluster.unregisterBroker),
			acl: acl{{opAlter, onCluster}}},
		{key: 74, name: "ListConfigResources", min: 0, max: 1, handle: encoded(h.configs.listConfigResources),
			acl: acl{{opDescribeConfigs, onCluster}}, idempotent: true},
		{key: 75, name: "DescribeTopicPartitions", min: 0, max: 0, handle: encoded(h.metadata.describeTopicPartitions),
			acl: acl{{opDescribe, onTopic}}, idempotent: true},
	}
	t = slices.Concat(t, consumerGroupRows(h), transactionRows(h), quotaRows(h))
	slices.SortFunc(t, func(a, b row) int { return cmp.Compare(a.key, b.key) })
	return t
}

// consumerGroupRows returns the rows of the APIs of KIP-848.
func consumerGroupRows(h handlers) table {
	return table{
		{key: 68, name: "ConsumerGroupHeartbeat", min: 0, max: 1, handle: encoded(h.groups.consumerGroupHeartbeat),
			acl: acl{{opRead, onGroup}, {opDescribe, onTopic}}, level: metadata.ConsumerGroupsLevel},
		{key: 69, name: "ConsumerGroupDescribe", min: 0, max: 1, handle: encoded(h.groups.consumerGroupDescribe),
			acl: acl{{opDescribe, onGroup}, {opDescribe, onTopic}}, idempotent: true, level: metadata.ConsumerGroupsLevel},
	}
}

// transactionRows returns the rows of the APIs that only transactions use.
func transactionRows(h handlers) table {
	return table{
		{key: 24, name: "AddPartitionsToTxn", min: 0, max: 3, handle: encoded(h.transactions.addPartitionsToTxn),
			acl: acl{{opWrite, onTransactionalID}, {opWrite, onTopic}}, level: metadata.TransactionsLevel},
		{key: 25, name: "AddOffsetsToTxn", min: 0, max: 4, handle: encoded(h.transactions.addOffsetsToTxn),
			acl: acl{{opWrite, onTransactionalID}, {opRead, onGroup}}, level: metadata.TransactionsLevel},
		{key: 26, name: "EndTxn", min: 0, max: 5, handle: encoded(h.transactions.endTxn),
			acl: acl{{opWrite, onTransactionalID}}, level: metadata.TransactionsLevel},
		{key: 27, name: "WriteTxnMarkers", min: 1, max: 2, level: metadata.TransactionsLevel, handle: encoded(h.markers.writeTxnMarkers),
			acl: acl{{opAlter, onCluster}}},
		{key: 28, name: "TxnOffsetCommit", min: 0, max: 5, handle: encoded(h.groups.txnOffsetCommit),
			acl: acl{{opWrite, onTransactionalID}, {opRead, onGroup}, {opRead, onTopic}}, large: true, level: metadata.TransactionsLevel},
		{key: 61, name: "DescribeProducers", min: 0, max: 0, level: metadata.TransactionsLevel, handle: encoded(h.logs.describeProducers),
			acl: acl{{opRead, onTopic}}},
		{key: 65, name: "DescribeTransactions", min: 0, max: 0, handle: encoded(h.transactions.describeTransactions),
			acl: acl{{opDescribe, onTransactionalID}}, idempotent: true, level: metadata.TransactionsLevel},
		{key: 66, name: "ListTransactions", min: 0, max: 2, handle: encoded(h.transactions.listTransactions),
			acl: acl{{opDescribe, onTransactionalID}}, idempotent: true, level: metadata.TransactionsLevel},
	}
}

// quotaRows returns the rows of the APIs of client quotas.
func quotaRows(h handlers) table {
	return table{
		{key: 48, name: "DescribeClientQuotas", min: 0, max: 1, handle: encoded(h.quotas.describeClientQuotas),
			acl: acl{{opDescribeConfigs, onCluster}}, idempotent: true, level: metadata.SecurityLevel},
		{key: 49, name: "AlterClientQuotas", min: 0, max: 1, handle: encoded(h.quotas.alterClientQuotas),
			acl: acl{{opAlterConfigs, onCluster}}, level: metadata.SecurityLevel},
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
