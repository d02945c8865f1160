// Package metagroup runs this node's member of the Raft group that replicates the cluster's
// metadata. Every broker is a member, and up to five vote.
//
// The main object is the [Group]. It bootstraps or joins the cluster, registers this process, and
// publishes each state of package metadata as an immutable view. Any node may propose a change,
// which the Group forwards to the leader:
//
//	group, err := metagroup.Open(ctx, metagroup.Config{FS: fsys, Dir: dir, Node: node, Mux: mux,
//		Router: router, Join: addresses, Logger: logger, Fatal: stop})
//	defer group.Close()
//	err = group.CaughtUp(ctx) // the view has every acknowledged change
//	result, index, err := group.Change(ctx, &metadata.DeleteTopic{ID: id})
//	view := group.View()
//
// Who decides what:
//
//   - Whether an empty disk founds a cluster, joins one or waits: decide, in bootstrap.go.
//   - Whether this process may be this broker: package identity/claim. lifecycle.go acts on that, from
//     the start until Close.
//   - Whether a broker is admitted, or replaces another disk: the leader, in admit.go.
//   - Who is a member, and who votes: the leader, by the plan in membership.go and voters.go.
//   - When the cluster level rises: the leader, in level.go.
//   - Whether the level lets this broker serve, and how an older cluster gets there: package floor.
//   - What this broker commits unasked (defaults, listeners, switches, its level): entries.go.
//   - When this member campaigns, hands over or resigns: election.go, handover.go and hungdisk.go.
//   - At which address a peer is dialed: addresses.go.
//   - How long to wait: timings.go, stretched for slow disks by slowdisks.go.
//
// The caller must:
//
//   - register its other RPC handlers before Open, which starts the mux;
//   - stop the node when Config.Fatal is called;
//   - run no replica before the view has the Group's Session. Until then the Group draws a new
//     incarnation if the disk turns out to be an old copy or to have lost its stores;
//   - run nothing that serves or stores before [Group.AwaitFloor] has returned;
//   - close the Group before the mux and the node.
//
// [MetadataSurvivor] works on the directory of a stopped broker instead. It forces the group to
// continue after the majority of its voters is lost. See docs/internals/metadata.md for the design.
//
// One component lies below it:
//
//	floor  brings an older cluster to the lowest level at which a broker serves
package metagroup
