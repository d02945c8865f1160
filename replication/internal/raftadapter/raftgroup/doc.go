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
package raftgroup
