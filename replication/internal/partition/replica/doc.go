// Package replica runs one node's member of a partition's raft group, directly on the partition's
// log. Its main object is Replica:
//
//	r, err := replica.Start(config) // takes over an open log
//	if err != nil {
//		return err
//	}
//	defer r.Close()
//
//	proposal := r.Propose(ctx, frame, replica.Guard{})
//	<-proposal.Done()
//	result, err := proposal.Result()
//
// The caller must:
//
//   - call BootstrapLog on a new log before its first Start;
//   - send Status to the peers after Start and on Config.OnRestart, pass their statuses to PeerUp,
//     and call ForgetPeer when one disconnects;
//   - pass on changes of the metadata with Assign and SetPolicy;
//   - serve reads only while Leadership is Ready or, as a follower, while Readable, and call Confirm
//     before it sends a response that only a leader may give;
//   - treat ErrUnknownOutcome differently from definite errors: the batch may still be committed;
//   - stop the node on Config.OnFatal.
//
// # The path of a batch
//
// Replica.Propose puts a validated batch into the partition's queue. One goroutine drains the queue
// into raft.Apply, so the order of the calls is the order of the log. Raft collects entries and
// calls logStore.StoreLogs, the only place where their order is known. There each batch is checked
// (checkAtAppend), stamped with its term and offset or replaced by a void entry, and written.
// The followers' logs store the same bytes while the leader syncs. When a majority has synced the
// batch, raft applies it: the high watermark advances, and the proposal resolves.
//
// # What raft is not allowed to do
//
// hashicorp/raft trims its log after snapshots, installs snapshots over a replica, reads whole logs
// at start, and treats an accepted Apply as a known position. Here the log is the data, so:
//
//   - DeleteRange truncates only suffixes, and nothing that is committed.
//   - There are no raft snapshots. The snapshot store offers only the checkpoint at which NewRaft
//     starts, and the index S of a snapshot transfer.
//   - A failed append poisons the raft instance, because raft's cached last entry is wrong from
//     then on. The replica starts a new instance.
//
// # What an idle partition costs
//
// An idle partition costs one heartbeat to each follower every four seconds, batched with those of
// other groups, and the leader's raft goroutines, which sleep. A follower with nothing to learn gets no
// other request (raftgroup/idle.go), and its raft is suspended (package suspend).
// This package keeps no goroutine waiting for a group (roleWatch,
// Replica.drain), and no file open. A timer for each partition, or a scan of all partitions, is
// paid for ten thousand times; "make idle" measures the cost.
//
// # Responses that only a leader may give
//
// The end of a log and a consumer group's committed offsets are served from the leader's memory. A
// leader that was partitioned away, or whose process was paused, may have been replaced without
// knowing it. So the broker reads such a response first and sends it only if Replica.Confirm
// succeeds: a majority of the voters, including this one, must accept a heartbeat of the leader's
// term that was sent after Confirm was called.
//
// That is sufficient. Suppose that a later leader, of term U, acknowledged something before the
// client's request. Its election took a majority of voters, all of which were in term U or later by
// then. No voter's term ever decreases: the term is durable before a vote is granted, and a replica
// that has lost it becomes a different voter (docs/internals/repair.md#replica-identity). The two
// majorities share a voter. If that voter is another node, it gets the heartbeat after it entered
// term U, and rejects it. If it is this node, it has left its term, which Confirm checks last. And
// whatever this leader itself acknowledged before the request was applied before it, so the
// response includes it. Membership changes make no difference, by Raft's own argument: two
// consecutive configurations have no disjoint majorities, and the second is in use before a third
// is begun.
//
// Confirm uses no clock. A lease would require that no leader is elected while it runs, but the
// failure detector is meant to elect at once: within milliseconds of a connection reset and a
// refused dial, while the old leader's last pings are younger than any useful lease. Waiting out
// the lease at every election would lengthen each failover for the sake of requests that are rare.
// They pay one round trip instead, shared by all concurrent callers. A late response to an older
// heartbeat proves nothing and is not counted, although raft's VerifyLeader would count it: after a
// pause of the process, all responses are late. The metadata group confirms its read index in the
// same way.
//
// Records and acknowledgements need no confirmation. Everything below the high watermark is
// committed, no matter which replica leads, so a fetch may see less than there is, but never
// anything different. An acknowledgement requires a majority anyway.
//
// # Snapshot transfer
//
// When a follower needs an entry that was trimmed, the leader tells it to "get everything up to S",
// the end of the leader's last sealed segment. The follower copies the segments as files (package
// seeding), replaces its log with them in one rename, and starts a new raft instance on them.
// AppendEntries brings the rest. The comment in snapshot.go shows why this loses nothing.
//
// # Lock order
//
// From outermost to innermost:
//
//  1. Replica.applyGate or snapshotState.dirGate, never both. They are held across calls to raft,
//     the log and the transport. Raft's goroutines take neither.
//  2. The lock of raftutil.StoreWatch, which is held while diskHangs runs. It is taken at the
//     start and the end of each StoreLogs.
//  3. Whatever lock Config.OnRoleChange takes. Package leaders holds one while it reads the role
//     and publishes it, which takes the locks of the replica, the group's transport, the mux and
//     the leader table, and waits for nothing. The callback is never called under a lock below.
//  4. Replica.mu. It is never held while raft, the log or a callback is called, and of the
//     transport only the setters for withheld votes are called under it, which take no lock.
//  5. The leaves, of which only one is held at a time: instance.gate, roleWatch.mu, queue.mu,
//     proposalTable.mu, inflightProposals.mu, probation.leaderEnd and the lock of
//     raftutil.PeerStates. Two lead to a leaf of another package: queue.close settles disk
//     reservations, and PeerStates.ShouldCampaign calls Config.Up.
//
// Raft's goroutines call logStore, fsm, stableStore and the transport. Nothing that those call may
// wait for raft, because raft's Shutdown waits for its goroutines.
package replica
