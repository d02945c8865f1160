// Package metadata is the state machine of the metadata group: what a cluster knows about itself,
// as a pure function of the commands in one Raft log.
//
// A [State] applies the log, and publishes an immutable [View] after each [Command]:
//
//	state := metadata.NewState()
//	entry, err := state.View().EncodeCommand(origin, &metadata.DrainBroker{Node: 3, Drained: true})
//	// ... Raft commits the entry at some index ...
//	result, err := state.Apply(index, entry)
//	drained := state.View().Drained(3)
//
// The caller applies entries in order from one goroutine, stops the node if Apply returns an error,
// and never modifies what a View returns. [Place] and [Plan] compute where replicas should go.
//
// The package does no I/O, starts no goroutine, reads no clock and draws no random number. Ids,
// times and incarnations come inside the commands, so every replica that applied the same log holds
// the same state, bit for bit: a test compares the snapshots of replicas.
//
// # Rejected, unknown, corrupt
//
// A command can end in three ways. It is applied, or rejected for a reason that every replica finds
// alike (a topic exists): both are Results, and both advance the index. A command that this program
// does not know, by number or version, or cannot parse, is an error of State.Apply: the state is
// unchanged, and the caller must stop the node, because the other replicas may have changed theirs.
// Only a command whose sender set the ignorable bit is skipped by a program that does not know it.
//
// # Exactly once
//
// The node that wants a change sends the command to the leader and retries when no response comes,
// so one command can be in the log twice. Each carries the session of its sender (generated at
// process start, registered by RegisterBroker) and a sequence number. The state keeps the results
// that the sender has not yet received, and responds to a duplicate with the result of the first
// copy (Raft thesis, section 6.3). A command of a session that is no longer the registered one is
// rejected, so nothing from a process that was replaced takes effect later.
//
// # Formats and levels
//
// All integers are big-endian. Every length and count is checked against a named limit and the
// bytes left before anything is allocated. testdata holds one golden encoding of each command and
// of a snapshot, and one of each older layout. They never change: a new layout is a new version,
// and the older ones stay readable.
//
// The cluster's [Level] decides which versions are written. A new command, layout or outcome of an
// existing command needs a new level, since brokers of two releases apply the same log.
package metadata
