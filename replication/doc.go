// Package replication runs one node's part of a cluster: a raft group for each partition of which
// the node has a replica, on the partition's own log, and the metadata group that all brokers share.
//
// It is a part of the broker. Programs use client, millracetest and server.
//
// Its main object is [Host]:
//
//	host, err := replication.Open(ctx, replication.Config{DataDir: dir, Node: 1, Listener: peers, ...})
//	err = host.WaitReady(ctx)
//	_, _, err = host.Meta().Change(ctx, &metadata.CreateTopic{...})
//
//	partition, ok := host.Partition(topicID, 0)
//	proposal := partition.Propose(ctx, batch, replication.Guard{})
//	<-proposal.Done()
//	result, err := proposal.Result() // on nil, a majority has the batch
//
// The caller must
//
//   - end the process when Config.Fatal is called;
//   - keep definite errors ([ErrNotLeader], [VoidError]) apart from [ErrUnknownOutcome], after which
//     the batch may still be committed;
//   - read a partition's log only below its high watermark, and only while its [Leadership] is
//     Ready;
//   - call [Partition.Confirm] before it tells a client anything that only a leader can know, such
//     as where the log ends;
//   - call [Host.Shutdown] or [Host.Close].
//
// Package metadata is the state machine of the metadata. The rest is done by the areas under
// replication/internal, whose doc.go lists them.
// Their package comments hold the arguments for safety: replica's for appends, confirmed reads and
// the lock order, manager's for what a crash leaves, failover's for elections, and cleanup's for
// trims.
package replication
