// Package cleanup frees disk space on a node. [Retention] trims expired records, deletes trimmed
// segments and frees the state of idle producers. [Cleaner] compacts logs, [Eraser] removes chosen
// records from them, and [SpaceMonitor] keeps a
// node working while its volume is full. Each serves all replicas of the node from one loop, and the
// cleaner starts a goroutine for each log that it compacts:
//
//	policies := cleanup.NewPolicies(meta, policyOf, logger)
//	retention := cleanup.NewRetention(cleanup.RetentionConfig{Replicas: replicas, Policies: policies, ...})
//	go retention.Run(ctx)
//	retention.Reclaim(replica) // when the replica has applied a trim
//
// The caller registers [Retention.HandleReclaimed] and [SpaceMonitor.HandleLogStart] for peers.
//
// # What a trim may remove
//
// The leader proposes "log start = X", for DeleteRecords or for retention, and readers see it when
// it is applied. A trim also names the last entry whose segment may be removed from the disk: the
// last that every member of the group, learners included, has acknowledged to this leader in this
// term. So no member that is present ever asks for an entry below it. The leader does not wait for
// a member that has been silent for an hour (Config.RetentionWait): that member returns below the
// leader's log, and receives a snapshot. After a change of leadership nothing is removed until
// every member has acknowledged something to the new leader, or the hour is over.
//
// Those files are kept only while there is room for them. A node that is short of space deletes
// every segment below the log start, whoever lacks it (replica.Replica.Reclaim).
package cleanup

import (
	"context"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
)

// Replicas are the replicas that run on this node.
type Replicas interface {
	Len() int
	Get(transport.GroupID) (*replica.Replica, bool)
	All() []*replica.Replica
}

// Metadata is this node's copy of the cluster's metadata.
type Metadata interface {
	View() *metadata.View
	Watch(chan<- struct{}) (cancel func())
	CaughtUp(context.Context) error
	Change(context.Context, metadata.Command) (metadata.Result, uint64, error)
}
