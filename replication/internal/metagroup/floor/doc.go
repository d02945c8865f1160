// Package floor brings a cluster to [metadata.MinLevel], the lowest level at which a broker serves. All
// other code of a broker assumes that level.
//
// Below it, a broker only takes part in the metadata group, and writes that group's log in the layout of
// the cluster's level. It opens no replica and is not ready, so it can still go back to the release that
// it ran. Once all registered brokers are up and support MinLevel, any broker that waits asks the leader
// to finalize to exactly that level. The leader may run the previous release.
//
// A broker that is gone for good would block that forever, and cannot be unregistered while it has
// replicas. An operator names it with --upgrade-without, or has given it up in a recovery of the metadata
// ([MarkGone]). A name counts only while this process has never seen that broker. The leader then sets the level without it, and confirms the level in its place. The broker
// keeps its replicas. If it returns with a release that lacks the level, its hello is rejected. If it
// returns upgraded, it raises its FORMAT while it catches up, before it opens a replica.
//
// decide.go says what is due and what the operator is told, from facts alone. keeper.go collects the
// facts and acts. Package metagroup holds back its changes and reads until the level is in force, and
// package host its loops. See docs/internals/metadata.md#the-floor.
//
// Each release raises the floor: set MinLevel and MinRelease in replication/metadata/level.go to those of
// the release before it, and delete the branches on that level.
package floor
