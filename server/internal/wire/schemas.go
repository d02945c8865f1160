package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// requestSchemas describes the request bodies by API key, field by field as in Kafka's message
// definitions. A test encodes random requests of every key and version with kmsg and scans them, so
// that a wrong or outdated schema is caught.
var requestSchemas = [...]requestSchema{
	kmsg.Produce: {
		since(3, text), num(2), num(4), // transactional id, acks, timeout
		array(until(12, text), since(13, num(16)), array(num(4), blob)),
	},
	kmsg.Fetch: {
		until(14, num(4)), num(4), num(4), since(3, num(4)), since(4, num(1)), // replica, wait, min, max, isolation
		since(7, num(4)), since(7, num(4)), // session id and epoch
		array(until(12, text), since(13, num(16)),
			array(num(4), since(9, num(4)), num(8), since(12, num(4)), since(5, num(8)), num(4))),
		since(7, array(until(12, text), since(13, num(16)), plain(num(4)))),
		since(11, text),
		tagged(1, num(4), num(8)),
	},
	kmsg.ListOffsets: {
		num(4), since(2, num(1)),
		array(text, array(num(4), since(4, num(4)), num(8), until(0, num(4)))),
		since(10, num(4)),
	},
	kmsg.TxnOffsetCommit: {
		text, text, num(8), num(2), since(3, num(4)), since(3, text), since(3, text),
		array(until(5, text), since(6, num(16)), array(num(4), num(8), since(2, num(4)), text)),
	},
	kmsg.WriteTxnMarkers: {
		array(num(8), num(2), num(1), array(text, plain(num(4))), num(4), since(2, num(1))),
	},
	kmsg.AlterReplicaLogDirs:          {array(text, array(text, plain(num(4))))},
	kmsg.CreateDelegationToken:        {since(3, text), since(3, text), array(text, text), num(8)},
	kmsg.RenewDelegationToken:         {blob, num(8)},
	kmsg.ExpireDelegationToken:        {blob, num(8)},
	kmsg.DescribeDelegationToken:      {array(text, text)},
	kmsg.DescribeUserSCRAMCredentials: {array(text)},
	kmsg.AlterUserSCRAMCredentials:    {array(text, num(1)), array(text, num(1), num(4), blob, blob)},
	kmsg.DescribeProducers:            {array(text, plain(num(4)))},
	kmsg.Metadata: {
		array(since(10, num(16)), text),
		since(4, num(1)), within(8, 10, num(1)), since(8, num(1)),
	},
	kmsg.OffsetCommit: {
		text, since(1, num(4)), since(1, text), since(7, text), within(2, 4, num(8)),
		array(until(9, text), since(10, num(16)),
			array(num(4), num(8), within(1, 1, num(8)), since(6, num(4)), text)),
	},
	kmsg.OffsetFetch: {
		until(7, text), until(7, array(text, plain(num(4)))),
		since(8, array(text, since(9, text), since(9, num(4)),
			array(until(9, text), since(10, num(16)), plain(num(4))))),
		since(7, num(1)),
	},
	kmsg.FindCoordinator: {until(3, text), since(1, num(1)), since(4, plain(text))},
	kmsg.JoinGroup: {
		text, num(4), since(1, num(4)), text, since(5, text), text, array(text, blob), since(8, text),
	},
	kmsg.Heartbeat:  {text, num(4), text, since(3, text)},
	kmsg.LeaveGroup: {text, until(2, text), since(3, array(text, text, since(5, text)))},
	kmsg.SyncGroup: {
		text, num(4), text, since(3, text), since(5, text), since(5, text), array(text, blob),
	},
	kmsg.DescribeGroups:   {plain(text), since(3, num(1))},
	kmsg.ListGroups:       {since(4, plain(text)), since(5, plain(text))},
	kmsg.ApiVersions:      {since(3, text), since(3, text), since(5, text), since(5, num(4))},
	kmsg.SASLHandshake:    {text},
	kmsg.SASLAuthenticate: {blob},
	kmsg.CreateTopics: {
		array(text, num(4), num(2), array(num(4), plain(num(4))), array(text, text)),
		num(4), since(1, num(1)),
	},
	kmsg.DeleteTopics:   {until(5, plain(text)), since(6, array(text, num(16))), num(4)},
	kmsg.DeleteRecords:  {array(text, array(num(4), num(8))), num(4)},
	kmsg.InitProducerID: {text, num(4), since(3, num(8)), since(3, num(2))},
	kmsg.OffsetForLeaderEpoch: {
		since(3, num(4)), array(text, array(num(4), since(2, num(4)), num(4))),
	},
	kmsg.AddPartitionsToTxn: {
		until(3, text), until(3, num(8)), until(3, num(2)), until(3, array(text, plain(num(4)))),
		since(4, array(text, num(8), num(2), num(1), array(text, plain(num(4))))),
	},
	kmsg.AddOffsetsToTxn:            {text, num(8), num(2), text},
	kmsg.EndTxn:                     {text, num(8), num(2), num(1)},
	kmsg.DescribeACLs:               {num(1), text, since(1, num(1)), text, text, num(1), num(1)},
	kmsg.CreateACLs:                 {array(num(1), text, since(1, num(1)), text, text, num(1), num(1))},
	kmsg.DeleteACLs:                 {array(num(1), text, since(1, num(1)), text, text, num(1), num(1))},
	kmsg.DescribeConfigs:            {array(num(1), text, plain(text)), since(1, num(1)), since(3, num(1))},
	kmsg.AlterConfigs:               {array(num(1), text, array(text, text)), num(1)},
	kmsg.DescribeLogDirs:            {array(text, plain(num(4)))},
	kmsg.CreatePartitions:           {array(text, num(4), array(plain(num(4)))), num(4), num(1)},
	kmsg.DeleteGroups:               {plain(text)},
	kmsg.ElectLeaders:               {since(1, num(1)), array(text, plain(num(4))), num(4)},
	kmsg.IncrementalAlterConfigs:    {array(num(1), text, array(text, num(1), text)), num(1)},
	kmsg.AlterPartitionAssignments:  {num(4), since(1, num(1)), array(text, array(num(4), plain(num(4))))},
	kmsg.ListPartitionReassignments: {num(4), array(text, plain(num(4)))},
	kmsg.OffsetDelete:               {text, array(text, array(num(4)))},
	kmsg.DescribeClientQuotas:       {array(text, num(1), text), num(1)},
	kmsg.AlterClientQuotas:          {array(array(text, text), array(text, num(8), num(1))), num(1)},
	kmsg.DescribeQuorum:             {array(text, array(num(4)))},
	kmsg.UpdateFeatures:             {num(4), array(text, num(2), num(1)), since(1, num(1))},
	kmsg.DescribeCluster:            {num(1), since(1, num(1)), since(2, num(1))},
	kmsg.UnregisterBroker:           {num(4)},
	kmsg.DescribeTransactions:       {plain(text)},
	kmsg.ListTransactions:           {plain(text), plain(num(8)), since(1, num(8)), since(2, text)},
	kmsg.ConsumerGroupHeartbeat: {
		text, text, num(4), text, text, num(4), // group, member, epoch, instance, rack, rebalance timeout
		plain(text), since(1, text), text, array(num(16), plain(num(4))),
	},
	kmsg.ConsumerGroupDescribe:   {plain(text), num(1)},
	kmsg.ListConfigResources:     {since(1, plain(num(1)))},
	kmsg.DescribeTopicPartitions: {array(text), num(4), optional(text, num(4))},
	kmsg.ShareGroupHeartbeat:     {text, text, num(4), text, plain(text)},
	kmsg.ShareGroupDescribe:      {plain(text), num(1)},
	kmsg.ShareFetch: {
		text, text, num(4), num(4), num(4), num(4), since(1, num(4)), since(1, num(4)), since(2, num(1)), since(2, num(1)),
		array(num(16), array(num(4), until(0, num(4)), array(num(8), num(8), plain(num(1))))), array(num(16), plain(num(4))),
	},
	kmsg.ShareAcknowledge:          {text, text, num(4), since(2, num(1)), array(num(16), array(num(4), array(num(8), num(8), plain(num(1)))))},
	kmsg.DescribeShareGroupOffsets: {array(text, array(text, plain(num(4))))},
	kmsg.AlterShareGroupOffsets:    {text, array(text, array(num(4), num(8)))},
	kmsg.DeleteShareGroupOffsets:   {text, array(text)},
}

// schemaOf returns the schema of a key's requests, or nil.
func schemaOf(key int16) requestSchema {
	if key < 0 || int(key) >= len(requestSchemas) {
		return nil
	}
	return requestSchemas[key]
}
