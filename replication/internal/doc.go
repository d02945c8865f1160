// Package internal has no code. The areas below it are the parts of a broker's replication, and each
// has a doc.go that lists its packages. An area imports only those that stand below it here:
//
//	host         How do the parts start and stop? Which replicas does this broker run?
//	repair       What happens to corrupt files, and to a partition that has lost its majority?
//	cleanup      When are records deleted or compacted? What does a broker with a full volume do?
//	placement    Which brokers hold a partition's replicas?
//	election     Who should lead? Which group has no leader? Who leads now?
//	partition    How does one replica store, commit and copy records?
//	metagroup    How do brokers agree on the metadata?
//	health       How is my peer? Which broker is impaired? What time is it?
//	storage      How do writes reach the disk? How much space is left?
//	identity     What is in the data directory? May this process be this broker?
//	state        Where do terms, votes and the metadata's log lie on disk?
//	raftadapter  What do Raft groups send? When is a follower in sync? What does hashicorp/raft need?
//	network      How do brokers connect? How is their traffic secured and paced?
//	base         What do all of the above share?
//
// The areas build on ../metadata, the state machine of the metadata. In all of them, a node is
// a broker. One that stops answering is first silent, then suspected (after a second), then down (its
// connections are closed), and at last gone (its replicas are replaced).
//
// The area testing holds what only tests import. Where a part needs an answer from an area above its
// own, it declares a small interface or function, and host connects the two.
package internal
