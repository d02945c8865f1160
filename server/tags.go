package server

import (
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/api"
)

// LowSpaceTag is a Millrace tagged field on a directory of DescribeLogDirs. It is present while the
// broker rejects records for lack of space, and holds a line of text.
const LowSpaceTag = tags.LowSpace

// UnhealedTag is a Millrace tagged field on a directory of DescribeLogDirs. It is present while
// replicas stay corrupt, and holds a list of replication.Unhealed as JSON.
const UnhealedTag = tags.Unhealed

// UsageTag is a Millrace tagged field. If a DescribeLogDirs request has it, each partition of the
// response has a log.Usage as JSON in the same field.
const UsageTag = tags.Usage

// `millrace debug recover-partition` sends ElectLeaders for one partition, with an election type of
// Millrace's own and a [RecoverRequest] as JSON in a tagged field. The partition's response has a
// [RecoverReport] in the same field.
const (
	// RecoverElection is the election type.
	RecoverElection = tags.RecoverElection
	// RecoverTag is the number of the tagged field, far above any of Kafka's.
	RecoverTag = tags.Recover
)

// RecoverRequest holds the operator's decisions about a recovery.
type RecoverRequest = tags.RecoverRequest

// RecoverReport is the state of a partition that is to be recovered.
type RecoverReport = api.RecoverReport
