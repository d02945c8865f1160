// Package planted holds switches for mutation testing: deliberate bugs that show whether the tests in
// internal/testing detect them. Product code guards each mutant with a switch:
//
//	if planted.NoSync {
//		return nil // skip the sync
//	}
//
// In an ordinary build the switches are false constants, and the compiler removes the guarded code.
// With the build tag plantedbug, the environment variable MILLRACE_PLANTED_BUG enables the bug that
// it names. No release is built with that tag.
//
// To add a bug, give it a name here, and a switch in on.go and off.go. Tell the TestPlantedBugIsFound of the
// simulator, the stories or the model check what it must violate, and add it to their list of bugs in the
// Makefile. Then run make planted BUGS=NAME.
package planted

// Variable is the environment variable that names the bug.
const Variable = "MILLRACE_PLANTED_BUG"

// Names of the bugs, in the order of the simulator's table.
const (
	// NameNoCommitClamp makes a follower take the leader's commit index unclamped, and so apply
	// entries of its own that the leader never had (docs/internals/transport.md#commit-index).
	NameNoCommitClamp = "commit-clamp-off"
	// NameNoSync makes an append return without syncing the segment.
	NameNoSync = "sync-left-out"
	// NameCheckBeforeApply checks a batch's sequence when it is handed to raft, instead of when it
	// gets its position in the log (docs/internals/raft.md#checks-at-append).
	NameCheckBeforeApply = "check-before-apply"
	// NameNoIncarnation recreates a replica that lost its directory or its vote record under its
	// old identity (docs/internals/repair.md#replica-identity).
	NameNoIncarnation = "incarnation-check-off"
	// NameNoSeed lets a replica that needs a seed continue after it, and count toward the quorum,
	// without the seed's segments (docs/internals/raft.md#snapshot-transfer).
	NameNoSeed = "counted-before-seeded"
	// NameNoStampGuard lets a marker pass whatever its stamp, so that a late copy ends the next
	// transaction of a producer that keeps its epoch (docs/internals/transactions.md#guards).
	NameNoStampGuard = "stamp-guard-off"
	// NameNoCheckpointAborts leaves the aborted transactions out of a log's checkpoint, so that a
	// replica forgets them when it starts (docs/internals/transactions.md#reads).
	NameNoCheckpointAborts = "aborts-not-checkpointed"
	// NameNoMarkersAfterLoad makes a new coordinator complete the transactions that its predecessor
	// decided, without sending their markers (docs/internals/transactions.md#the-coordinator).
	NameNoMarkersAfterLoad = "markers-not-sent-again"
	// NameNoLeaderSyncWait lets a follower's response commit entries that the leader is still
	// syncing (docs/internals/transport.md#the-leaders-sync).
	NameNoLeaderSyncWait = "leader-sync-not-awaited"
	// NameNoJournalSync makes a commit of the journal return without its sync
	// (docs/internals/journal.md).
	NameNoJournalSync = "journal-not-synced"
	// NameNoJournalRelease leaves out the release record, so that a replay brings back a truncated
	// suffix (docs/internals/journal.md#rules).
	NameNoJournalRelease = "journal-not-released"
	// NameNoIdleWake leaves a leader's call to an idle follower waiting when there is something to
	// send (docs/internals/transport.md#idle-groups).
	NameNoIdleWake = "idle-call-not-woken"
	// NameEndlessDeferral never resumes a follower that a commit did not need
	// (docs/internals/transport.md#deferred-followers).
	NameEndlessDeferral = "deferral-never-ends"
	// NameNoImportGuard appends an imported batch wherever the log ends (docs/internals/import.md).
	NameNoImportGuard = "import-guard-off"
	// NameNoAckWait confirms a worker's acknowledgments before the coordinator has stored them, so
	// that a new leader delivers accepted records again.
	NameNoAckWait = "acks-not-awaited"
	// NameNoStoredLocks leaves the locked records out of a share group's stored state, so that a
	// new leader takes them for done.
	NameNoStoredLocks = "locks-not-stored"
	// NameNoRedriveWait confirms a redrive without having the coordinator store it, so that a new
	// leader takes its records for done (docs/internals/share-groups.md#redrive).
	NameNoRedriveWait = "redrive-not-awaited"
	// NameTrimUnarchived lets local retention pass the end of a tiered partition's chunks
	// (docs/internals/archive.md#rules-of-the-brokers).
	NameTrimUnarchived = "trimmed-before-archived"
	// NameSweepNewer lets a sweep delete objects that are newer than the oldest kept point.
	NameSweepNewer = "newer-objects-swept"
	// NameNoKeyOverlay judges a condition without the records that are accepted and not yet indexed
	// (docs/internals/keyed.md).
	NameNoKeyOverlay = "key-overlay-off"
	// NameNoClaimsAfterLoad makes a schedule's new leader ignore the claims of its predecessor.
	NameNoClaimsAfterLoad = "claims-not-sent-again"
	// NameFailedRequestCounted makes a leader count the requests in flight to a follower as
	// acknowledged when one of them fails (docs/internals/pipelining.md).
	NameFailedRequestCounted = "failed-request-counted"
)

// Names of the bugs that the model check of mirror, backup and restore finds.
const (
	// NameNoDeletionFence lets a topic take writes after the last point before its deletion, so that
	// acknowledged records are missing when the deletion is undone.
	NameNoDeletionFence = "deletion-not-fenced"
	// NameNoOffsetRewind keeps a group's offset on a mirror's target where the source's has fallen.
	NameNoOffsetRewind = "offset-not-rewound"
	// NameNoLastACLPass promotes a mirror's copies without a last pass over ACLs and quotas.
	NameNoLastACLPass = "last-acl-pass-left-out"
	// NameNoLostRange leaves the offsets that the source deleted before they were copied out of a
	// mirror's status and verification.
	NameNoLostRange = "lost-range-not-reported"
	// NameNoRestoreFilter has a restore bring back the records that were erased after its backup.
	NameNoRestoreFilter = "erased-records-restored"
)

// Names of the bugs that only an operator's mistake shows.
const (
	// NameCopyAdmitted lets a second process of a node id take the place of the one that runs.
	NameCopyAdmitted = "copy-admitted"
	// NameEmptyDiskTrusted lets an empty disk replace a node that the metadata's majority needs.
	NameEmptyDiskTrusted = "empty-disk-trusted"
	// NameRestoreUnnoticed lets a broker join a majority that has forgotten what the broker knows.
	NameRestoreUnnoticed = "restore-unnoticed"
	// NameGrowthForgotten lets a broker in whose joining the restored cluster has forgotten.
	NameGrowthForgotten = "growth-forgotten"
	// NameSecondClusterServes lets a lone broker serve while another cluster dials it as its member.
	NameSecondClusterServes = "second-cluster-serves"
	// NameOwnClockDeletes lets retention go by the broker's own wall clock.
	NameOwnClockDeletes = "own-clock-deletes"
	// NameOwnDefaultDeletes lets retention go by the broker's own defaults.
	NameOwnDefaultDeletes = "own-default-deletes"
	// NameSpaceHeldForAbsent keeps what an absent replica has missed although the volume is full.
	NameSpaceHeldForAbsent = "space-held-for-absent"
)

// Names of the bugs that the stories find (internal/testing/stories), one for each of their properties.
const (
	// NameCutOffKeepsClients lets a broker that is cut off from its peers keep its clients.
	NameCutOffKeepsClients = "cut-off-broker-keeps-clients"
	// NameWarningsSayWait gives each of a broker's warnings the remedy to wait.
	NameWarningsSayWait = "warnings-say-wait"
	// NameRacksNotRestored leaves two replicas in one rack although another rack has none.
	NameRacksNotRestored = "racks-not-restored"
	// NameSizeWaitsForClock pauses the limits of size too after a jump of the clocks.
	NameSizeWaitsForClock = "size-waits-for-clock"
	// NameAbsentReaderPassed lets the default retention wait only for groups that have members.
	NameAbsentReaderPassed = "absent-reader-passed"
)

// Names of the bugs that the stories' projection and their records that repeat find.
const (
	// NameNextAfterClaim writes the next occurrence of a record in a batch after that of its claim, so that
	// a leader which dies in between ends the series.
	NameNextAfterClaim = "next-occurrence-after-claim"
	// NamePositionFromGroup has a projection go on from its group's offsets, which may be behind its table
	// (docs/internals/projections.md#the-table).
	NamePositionFromGroup = "position-from-group"
)

// Names of the bugs that the stories of an operator's routines find.
const (
	// NameNoHandOver has a broker that is told to stop keep its leaderships and its clients to the end.
	NameNoHandOver = "stop-hands-nothing-over"
	// NameFinalKeepsPlaintext leaves the old listener in the last settings of a cluster that is being secured.
	NameFinalKeepsPlaintext = "final-keeps-plaintext"
)

// Names of the bugs in erasures, which the simulator and the stories find.
const (
	// NameErasureIgnoresEnd lets an order by key remove later records of that key too.
	NameErasureIgnoresEnd = "erasure-ignores-end"
	// NameErasureIgnoresTerm lets an order remove the records that have its offsets after a forced recovery.
	NameErasureIgnoresTerm = "erasure-ignores-term"
	// NameErasureSkipsRewritten takes a segment that was rewritten before for clean.
	NameErasureSkipsRewritten = "erasure-skips-rewritten"
	// NameTombstonesErasedEarly releases a deferred order without the time for consumers.
	NameTombstonesErasedEarly = "tombstones-erased-early"
)

// Names of the bugs in the verdict on a broker.
const (
	// NameSickBrokerLeads lets an impaired broker keep its leaderships.
	NameSickBrokerLeads = "sick-broker-leads"
	// NameRandomVerdicts has each broker decide by chance who is impaired. That must lose nothing.
	NameRandomVerdicts = "random-verdicts"
)

// NameOldPasswordReadsOn leaves the connections of a replaced password open. The test that crosses every
// way of taking access away with every door finds it (cmd/internal/cli).
const NameOldPasswordReadsOn = "old-password-reads-on"
