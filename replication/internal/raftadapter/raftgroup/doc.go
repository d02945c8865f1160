// Package raftgroup runs Raft groups over the connections of package transport. A [Transport]
// implements raft.Transport for one group, and the node's [Router] delivers incoming requests to the
// right one.
//
// # Usage
//
// Error handling is left out. Once for each node:
//
//	router := raftgroup.NewRouter(raftgroup.RouterConfig{Server: mux})
//
// For each raft instance:
//
//	t, err := raftgroup.NewTransport(raftgroup.Config{Group: group, LocalID: id, Network: mux})
//	err = router.Register(t)
//	instance, err := raft.NewRaft(config, fsm, logs, stable, snapshots, t)
//	t.Bind(instance)
//
// The caller must:
//
//   - Call [Router.Announce] after each start of a raft instance, and [Transport.CommitMoved] when the
//     commit index may have moved.
//   - Close each Transport before it waits for raft's shutdown (see [Transport.Close]), and the Router
//     before the mux.
//
// # The parts of a Transport
//
// A Transport does more than carry requests, each time because raft alone would lose something.
// docs/internals/transport.md and failover.md give the reasons. Each part owns its state, and points
// only to parts that stand below it here:
//
//	receiver      verifies a peer's requests, clamps the commit index, and hints where the logs agree
//	              (receive.go); puts pipelined requests in order; has a partition seeded
//	timekeeper    keeps raft's timeouts, so that an idle group sleeps (timeouts.go, suspended.go)
//	elections     campaigns on request (campaign.go), hands a leadership over (handover.go), and asks
//	              for, grants and withholds votes (votes.go)
//	confirmer     asks a majority whether this replica still leads (confirm.go)
//	leadership    the term in which this replica leads, and its followers; steps down without a majority
//	              (stepdown.go), and resigns when the disk hangs
//	localReplica  the raft instance, the way into its queue, and the transport's lifetime (local.go)
//
// The leadership has parts of its own:
//
//	follower        its side towards one member: reads and sends entries (append.go), holds them while
//	                that member is away (hold.go), throttles them (catchup.go), pipelines them
//	                (pipeline_send.go), and sends nothing if there is nothing to learn (idle.go)
//	commitNotifier  tells idle followers the commit index (commitnotify.go, expedite.go)
//	deferrals       sends fewer and larger rounds to followers that commits do not need (deferral.go)
//
// Each follower reports its responses to a progress.Progress. That package says when it is in sync.
// The groups of a node share [Heartbeats], which batches theirs, and [Catchup].
//
// Lock order: localReplica.mu, which guards the leadership and its parts, may be held while the lock of
// the Router, the mux or a pipeline.Link is taken. Raft is never waited for under it.
package raftgroup
