package api

import "github.com/twmb/franz-go/pkg/kmsg"

// permission is an operation on a type of resource, as in Kafka's ACLs.
type permission struct {
	operation kmsg.ACLOperation
	resource  kmsg.ACLResourceType
}

// acl lists the permissions that a request needs, each on every resource of that type that the
// request names. It gives Kafka's rule for the usual case. The exceptions depend on the request, so
// they belong to its handler: Create on the cluster also allows CreateTopics, for example, and the
// configs of a broker need the operation on the cluster instead of on a topic.
type acl []permission

// anyone is the acl of an API that needs no permission.
var anyone = acl{{kmsg.ACLOperationAny, kmsg.ACLResourceTypeAny}}

// Short names for the table.
const (
	opRead            = kmsg.ACLOperationRead
	opWrite           = kmsg.ACLOperationWrite
	opCreate          = kmsg.ACLOperationCreate
	opDelete          = kmsg.ACLOperationDelete
	opAlter           = kmsg.ACLOperationAlter
	opDescribe        = kmsg.ACLOperationDescribe
	opDescribeConfigs = kmsg.ACLOperationDescribeConfigs
	opAlterConfigs    = kmsg.ACLOperationAlterConfigs
	opIdempotentWrite = kmsg.ACLOperationIdempotentWrite

	onTopic           = kmsg.ACLResourceTypeTopic
	onGroup           = kmsg.ACLResourceTypeGroup
	onCluster         = kmsg.ACLResourceTypeCluster
	onTransactionalID = kmsg.ACLResourceTypeTransactionalId
)

// The authorized operations, as bit sets of Kafka's operations. There is no access control, so they
// are all that apply to the resource: Read 3, Write 4, Create 5, Delete 6, Alter 7, Describe 8,
// ClusterAction 9, DescribeConfigs 10, AlterConfigs 11, IdempotentWrite 12.
const (
	clusterOperations = 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12
	groupOperations   = 1<<3 | 1<<6 | 1<<8 | 1<<10 | 1<<11
	topicOperations   = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11
)
