//go:build differential

package differential

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A target is the resources that one request is about. They all exist, or none does.
type target struct {
	topic, group string
	txn          transactor
}

// A probe makes one kind of request about a target. The request has the first version that can say it.
type probe struct {
	name string
	// needs replaces what the reference gives for the API, where its note applies.
	needs   []string
	request func(target) kmsg.Request
}

func probeOf[R kmsg.Request](name string, request func(target) R, needs ...string) probe {
	return probe{name, needs, func(t target) kmsg.Request { return request(t) }}
}

// probes has every API but those of the login.
func (s *scene) probes() (all []probe) {
	for _, part := range [][]probe{s.topicProbes(), s.groupProbes(), s.shareProbes(), s.transactionProbes(), s.configProbes(), s.clusterProbes(), s.securityProbes()} {
		all = append(all, part...)
	}
	return all
}

func (s *scene) topicProbes() []probe {
	produce := func(t target) *kmsg.ProduceRequest { return at(0, s.produceRequest(t.topic, 0, newBatch(1).encode())) }
	return []probe{
		probeOf("", produce),
		probeOf("without acks", func(t target) *kmsg.ProduceRequest {
			req := produce(t)
			req.Acks = 0
			return req
		}),
		probeOf("", func(t target) *kmsg.FetchRequest { return at(0, s.fetchRequest(t.topic, 0, 1, 9)) }),
		probeOf("", func(t target) *kmsg.ListOffsetsRequest { return at(0, listOffsetsRequest(t.topic, 1, -1)) }),
		probeOf("", func(t target) *kmsg.MetadataRequest {
			return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &t.topic}},
				IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true}
		}),
		probeOf("by id", func(t target) *kmsg.MetadataRequest {
			return &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: s.topicID(t.topic)}}, IncludeTopicAuthorizedOperations: true}
		}),
		probeOf("of all", func(target) *kmsg.MetadataRequest {
			return &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}
		}),
		probeOf("", func(t target) *kmsg.DescribeTopicPartitionsRequest {
			return &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100, Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: t.topic}}}
		}),
		probeOf("of all", func(target) *kmsg.DescribeTopicPartitionsRequest {
			return &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100}
		}),
		probeOf("", func(t target) *kmsg.OffsetForLeaderEpochRequest {
			return &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: t.topic,
				Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: 1, CurrentLeaderEpoch: -1}}}}}
		}),
		probeOf("", func(t target) *kmsg.DescribeProducersRequest { return describeProducersRequest(t.topic, 1, 9) }),
		probeOf("", func(t target) *kmsg.DeleteRecordsRequest { return at(0, deleteRecordsRequest(t.topic, 0, 0)) }),
		probeOf("", func(t target) *kmsg.CreatePartitionsRequest {
			return &kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: t.topic, Count: 3}}}
		}),
		probeOf("", func(t target) *kmsg.CreateTopicsRequest { return at(0, createTopicsRequest(t.topic, 1)) }),
		probeOf("", func(t target) *kmsg.DeleteTopicsRequest {
			return &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, TopicNames: []string{t.topic}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &t.topic}}}
		}),
		probeOf("by id", func(t target) *kmsg.DeleteTopicsRequest {
			return &kmsg.DeleteTopicsRequest{Version: 6, TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: s.topicID(t.topic)}}}
		}),
	}
}

// groupProbes name a member that no group has, so that none of them waits for a rebalance.
func (s *scene) groupProbes() []probe {
	const member = "stranger"
	return []probe{
		probeOf("", func(t target) *kmsg.FindCoordinatorRequest {
			return &kmsg.FindCoordinatorRequest{CoordinatorKey: t.group, CoordinatorKeys: []string{t.group}}
		}),
		probeOf("", func(t target) *kmsg.JoinGroupRequest {
			req := joinOf(0, t.group, t.topic)
			req.MemberID = member
			return req
		}),
		probeOf("", func(t target) *kmsg.HeartbeatRequest { return &kmsg.HeartbeatRequest{Group: t.group, MemberID: member} }),
		probeOf("", func(t target) *kmsg.SyncGroupRequest {
			return &kmsg.SyncGroupRequest{Group: t.group, MemberID: member, ProtocolType: new("consumer"), Protocol: new("range")}
		}),
		probeOf("", func(t target) *kmsg.LeaveGroupRequest {
			return &kmsg.LeaveGroupRequest{Group: t.group, MemberID: member, Members: []kmsg.LeaveGroupRequestMember{{MemberID: member}}}
		}),
		probeOf("", func(t target) *kmsg.DescribeGroupsRequest {
			return &kmsg.DescribeGroupsRequest{Groups: []string{t.group}, IncludeAuthorizedOperations: true}
		}),
		probeOf("", func(target) *kmsg.ListGroupsRequest { return &kmsg.ListGroupsRequest{} }),
		probeOf("", func(t target) *kmsg.OffsetCommitRequest { return commitOf(s, 0, t.group, t.topic, 1, 0, 9) }),
		probeOf("", func(t target) *kmsg.OffsetFetchRequest { return offsetFetchOf(s, 0, t.group, t.topic, 0, 9) }),
		probeOf("of all", func(t target) *kmsg.OffsetFetchRequest { return offsetFetchOf(s, 2, t.group, "") }),
		probeOf("", func(t target) *kmsg.OffsetDeleteRequest { return offsetDeleteOf(t.group, t.topic, 1) }),
		probeOf("", func(t target) *kmsg.DeleteGroupsRequest { return &kmsg.DeleteGroupsRequest{Groups: []string{t.group}} }),
		probeOf("", func(t target) *heartbeat {
			return &heartbeat{Group: t.group, MemberID: member, MemberEpoch: 5, RebalanceTimeoutMillis: -1, SubscribedTopicNames: []string{t.topic}}
		}),
		probeOf("", func(t target) *kmsg.ConsumerGroupDescribeRequest {
			return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{t.group}, IncludeAuthorizedOperations: true}
		}),
	}
}

// shareProbes find no share group and no session. TestShareGroupRights has those that succeed.
func (s *scene) shareProbes() []probe {
	stranger := func(t target) *worker {
		return &worker{client: s.client, group: t.group, id: "stranger", topic: t.topic, version: 1, session: 5}
	}
	return []probe{
		probeOf("", func(t target) *shareHeartbeat {
			return &shareHeartbeat{GroupID: t.group, MemberID: "stranger", MemberEpoch: 5, SubscribedTopicNames: []string{t.topic}}
		}),
		probeOf("", func(t target) *kmsg.ShareGroupDescribeRequest { return describeWorkersOf(t.group) }),
		probeOf("", func(t target) *shareFetch { return stranger(t).fetchRequest() }),
		probeOf("", func(t target) *shareAcknowledge { return stranger(t).ackRequest(ack(0, 0, accept)) }),
		probeOf("", func(t target) *kmsg.DescribeShareGroupOffsetsRequest { return at(0, startsOf(t.group, t.topic, 0)) }),
		probeOf("", func(t target) *kmsg.AlterShareGroupOffsetsRequest {
			if prefix, _, missing := strings.Cut(t.group, "missing"); missing { // the request would create it
				t.group = prefix + "there"
			}
			return alterStartsOf(t.group, t.topic, 0, 0)
		}),
		probeOf("", func(t target) *kmsg.DeleteShareGroupOffsetsRequest { return deleteStartsOf(t.group, t.topic) }),
	}
}

// transactionProbes name a producer that no transactional id has, so that they change nothing.
// TestTransactionWithTheDocumentedRights has those that succeed.
func (s *scene) transactionProbes() []probe {
	return []probe{
		probeOf("of a transaction", func(t target) *kmsg.FindCoordinatorRequest {
			return &kmsg.FindCoordinatorRequest{Version: 1, CoordinatorType: 1, CoordinatorKey: t.txn.id, CoordinatorKeys: []string{t.txn.id}}
		}, "Describe TransactionalId"),
		probeOf("", func(target) *kmsg.InitProducerIDRequest { return kmsg.NewPtrInitProducerIDRequest() }),
		probeOf("of a transaction", func(t target) *kmsg.InitProducerIDRequest {
			t.txn.producer, t.txn.epoch = -1, -1
			return t.txn.initRequest(0)
		}, "Write TransactionalId"),
		probeOf("in a transaction", func(t target) *kmsg.ProduceRequest { return t.txn.produceRequest(0, t.topic, 0, 0) }, "Write TransactionalId", "Write Topic"),
		probeOf("", func(t target) *kmsg.AddPartitionsToTxnRequest { return t.txn.addRequest(0, t.topic, 0) }),
		probeOf("", func(t target) *kmsg.AddOffsetsToTxnRequest { return t.txn.addGroupRequest(0, t.group) }),
		probeOf("", func(t target) *kmsg.TxnOffsetCommitRequest { return t.txn.commitRequest(0, t.group, t.topic, 1, 0) }),
		probeOf("", func(t target) *kmsg.EndTxnRequest { return t.txn.endRequest(0, true) }),
		probeOf("", func(t target) *kmsg.WriteTxnMarkersRequest { return t.txn.abortRequest(0, t.topic, 9) }),
		probeOf("", func(t target) *kmsg.DescribeTransactionsRequest { return t.txn.describeRequest() }),
		probeOf("", func(target) *kmsg.ListTransactionsRequest { return kmsg.NewPtrListTransactionsRequest() }),
	}
}

func (s *scene) configProbes() (all []probe) {
	for _, r := range []struct {
		name, on, key, value string
		kind                 kmsg.ConfigResourceType
		resource             func(target) string
	}{
		{"of a topic", "Topic", "retention.ms", "-1", topicResource, func(t target) string { return t.topic }},
		{"of a group", "Group", "consumer.heartbeat.interval.ms", "6000", groupResource, func(t target) string { return t.group }},
		{"of a broker", "Cluster", "log.cleaner.threads", "1", brokerResource, func(target) string { return "1" }},
		{"of all brokers", "Cluster", "log.cleaner.threads", "1", brokerResource, func(target) string { return "" }},
		{"of the loggers", "Cluster", "root", "WARN", loggerResource, func(target) string { return "1" }},
		{"of client metrics", "Cluster", "interval.ms", "1000", metricsResource, func(target) string { return s.name("m") }},
	} {
		all = append(all,
			probeOf(r.name, func(t target) *kmsg.DescribeConfigsRequest {
				return at(0, describeConfigs(r.kind, r.resource(t), map[bool]string{true: "none", false: r.key}[r.kind == loggerResource]))
			}, "DescribeConfigs "+r.on),
			probeOf(r.name, func(t target) *kmsg.IncrementalAlterConfigsRequest {
				req := at(0, editConfigs(r.kind, r.resource(t), r.key+"="+r.value))
				req.ValidateOnly = r.kind != topicResource
				return req
			}, "AlterConfigs "+r.on))
		if r.kind != metricsResource && r.kind != loggerResource && r.name != "of all brokers" {
			all = append(all, probeOf(r.name, func(t target) *kmsg.AlterConfigsRequest {
				req := at(0, replaceConfigs(r.kind, r.resource(t), r.key+"="+r.value))
				req.ValidateOnly = r.kind != topicResource
				return req
			}, "AlterConfigs "+r.on))
		}
	}
	return append(all, probeOf("", func(target) *kmsg.ListConfigResourcesRequest {
		return &kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(topicResource)}}
	}))
}

func moveToDir(dir, topic string, partitions ...int32) *kmsg.AlterReplicaLogDirsRequest {
	return &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir,
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: partitions}}}}}
}

func (s *scene) clusterProbes() []probe {
	return []probe{
		probeOf("", func(target) *kmsg.ApiVersionsRequest {
			return &kmsg.ApiVersionsRequest{ClientSoftwareName: "a", ClientSoftwareVersion: "1"}
		}),
		probeOf("", func(target) *kmsg.DescribeClusterRequest {
			return &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true}
		}),
		probeOf("", func(t target) *kmsg.AlterReplicaLogDirsRequest { return moveToDir("/none", t.topic, 0) }),
		probeOf("", func(t target) *kmsg.DescribeLogDirsRequest {
			return &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: t.topic, Partitions: []int32{0}}}}
		}),
		probeOf("", func(t target) *kmsg.ElectLeadersRequest {
			return &kmsg.ElectLeadersRequest{TimeoutMillis: 60_000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: t.topic, Partitions: []int32{0}}}}
		}),
		probeOf("of all", func(target) *kmsg.ElectLeadersRequest { return &kmsg.ElectLeadersRequest{TimeoutMillis: 60_000} }),
		probeOf("", func(t target) *kmsg.AlterPartitionAssignmentsRequest {
			return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 60_000, AllowReplicationFactorChange: true,
				Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: t.topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{}}}}}
		}),
		probeOf("", func(t target) *kmsg.ListPartitionReassignmentsRequest {
			return &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 60_000, Topics: []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: t.topic, Partitions: []int32{0}}}}
		}),
		probeOf("", func(target) *kmsg.DescribeQuorumRequest {
			return &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}}
		}),
		probeOf("", func(target) *kmsg.UpdateFeaturesRequest {
			return &kmsg.UpdateFeaturesRequest{TimeoutMillis: 60_000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "unknown.version", MaxVersionLevel: 1, UpgradeType: 1}}}
		}),
		probeOf("", func(target) *kmsg.UnregisterBrokerRequest { return &kmsg.UnregisterBrokerRequest{BrokerID: 9} }),
	}
}

// securityProbes use the target's topic as the name of a user or client.
func (s *scene) securityProbes() []probe {
	of := func(t target) aclFilter {
		filter := anyACL
		filter.Principal = new("User:" + t.topic)
		return filter
	}
	return []probe{
		probeOf("", func(t target) *kmsg.CreateACLsRequest {
			return at(0, createACLsOf(s.acl("User:"+t.topic, "Read Topic other")))
		}),
		probeOf("", func(t target) *kmsg.DescribeACLsRequest { return at(0, describeACLsOf(of(t))) }),
		probeOf("", func(t target) *kmsg.DeleteACLsRequest { return at(0, deleteACLsOf(of(t))) }),
		probeOf("", func(t target) *kmsg.AlterClientQuotasRequest {
			return at(0, alterQuotas(quotaOf("client-id="+t.topic, "producer_byte_rate=1000")))
		}),
		probeOf("", func(t target) *kmsg.DescribeClientQuotasRequest { return at(0, describeQuotas("client-id="+t.topic)) }),
		probeOf("", func(t target) *kmsg.AlterUserSCRAMCredentialsRequest {
			return upsert((&account{t.topic, "password", scram256}).credential(4096))
		}),
		probeOf("", func(t target) *kmsg.DescribeUserSCRAMCredentialsRequest { return describeUsers(t.topic) }),
		probeOf("", func(target) *kmsg.CreateDelegationTokenRequest {
			return &kmsg.CreateDelegationTokenRequest{MaxLifetimeMillis: -1}
		}),
		probeOf("", func(target) *kmsg.RenewDelegationTokenRequest {
			return &kmsg.RenewDelegationTokenRequest{HMAC: []byte("x")}
		}),
		probeOf("", func(target) *kmsg.ExpireDelegationTokenRequest {
			return &kmsg.ExpireDelegationTokenRequest{HMAC: []byte("x")}
		}),
		probeOf("", func(target) *kmsg.DescribeDelegationTokenRequest { return &kmsg.DescribeDelegationTokenRequest{} }),
	}
}
