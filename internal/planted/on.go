//go:build plantedbug

package planted

import "os"

var chosen = os.Getenv(Variable)

// Chosen reports whether a bug is enabled.
func Chosen() bool {
	return EndlessDeferral || NoCommitClamp || NoSync || CheckBeforeApply || NoIncarnation || NoSeed || NoLeaderSyncWait ||
		NoJournalSync || NoJournalRelease || NoIdleWake || NoImportGuard || InTransactions() || InShareGroups() || InArchive() ||
		NoKeyOverlay || NoClaimsAfterLoad || FailedRequestCounted || InCopies() || InMistakes() || SickBrokerLeads ||
		InErasures() || InStories() || NoHandOver || FinalKeepsPlaintext
}

// InStories reports whether a bug is enabled that only the stories can show.
func InStories() bool {
	return CutOffKeepsClients || WarningsSayWait || RacksNotRestored || SizeWaitsForClock || AbsentReaderPassed ||
		NextAfterClaim || PositionFromGroup
}

// InErasures reports whether a bug is enabled that only an erasure can show.
func InErasures() bool {
	return ErasureIgnoresEnd || ErasureIgnoresTerm || ErasureSkipsRewritten || TombstonesErasedEarly
}

// InMistakes reports whether a bug is enabled that only an operator's mistake can show.
func InMistakes() bool {
	return CopyAdmitted || EmptyDiskTrusted || RestoreUnnoticed || GrowthForgotten || SecondClusterServes ||
		OwnClockDeletes || OwnDefaultDeletes || SpaceHeldForAbsent
}

// InTransactions reports whether a bug is enabled that only transactions can show.
func InTransactions() bool { return NoStampGuard || NoCheckpointAborts || NoMarkersAfterLoad }

// InShareGroups reports whether a bug is enabled that only share groups can show.
func InShareGroups() bool { return NoAckWait || NoStoredLocks || NoRedriveWait }

// InArchive reports whether a bug is enabled that only an archive can show.
func InArchive() bool { return TrimUnarchived || SweepNewer }

// InCopies reports whether a bug is enabled that only the model check of mirror, backup and restore
// can show.
func InCopies() bool {
	return NoDeletionFence || NoOffsetRewind || NoLastACLPass || NoLostRange || NoRestoreFilter
}

// The bugs, of which at most one is enabled. The Name constants describe them.
var (
	NoCommitClamp      = chosen == NameNoCommitClamp
	NoSync             = chosen == NameNoSync
	CheckBeforeApply   = chosen == NameCheckBeforeApply
	NoIncarnation      = chosen == NameNoIncarnation
	NoSeed             = chosen == NameNoSeed
	NoStampGuard       = chosen == NameNoStampGuard
	NoCheckpointAborts = chosen == NameNoCheckpointAborts
	NoMarkersAfterLoad = chosen == NameNoMarkersAfterLoad
	NoLeaderSyncWait   = chosen == NameNoLeaderSyncWait
	NoJournalSync      = chosen == NameNoJournalSync
	NoJournalRelease   = chosen == NameNoJournalRelease
	NoIdleWake         = chosen == NameNoIdleWake
	EndlessDeferral    = chosen == NameEndlessDeferral
	NoKeyOverlay       = chosen == NameNoKeyOverlay
	NoClaimsAfterLoad  = chosen == NameNoClaimsAfterLoad
	NoImportGuard      = chosen == NameNoImportGuard
	NoAckWait          = chosen == NameNoAckWait
	NoStoredLocks      = chosen == NameNoStoredLocks
	NoRedriveWait      = chosen == NameNoRedriveWait
	TrimUnarchived     = chosen == NameTrimUnarchived
	SweepNewer         = chosen == NameSweepNewer
	NoDeletionFence    = chosen == NameNoDeletionFence
	NoOffsetRewind     = chosen == NameNoOffsetRewind
	NoLastACLPass      = chosen == NameNoLastACLPass
	NoLostRange        = chosen == NameNoLostRange
	NoRestoreFilter    = chosen == NameNoRestoreFilter

	FailedRequestCounted = chosen == NameFailedRequestCounted

	CopyAdmitted        = chosen == NameCopyAdmitted
	EmptyDiskTrusted    = chosen == NameEmptyDiskTrusted
	RestoreUnnoticed    = chosen == NameRestoreUnnoticed
	GrowthForgotten     = chosen == NameGrowthForgotten
	SecondClusterServes = chosen == NameSecondClusterServes
	OwnClockDeletes     = chosen == NameOwnClockDeletes
	OwnDefaultDeletes   = chosen == NameOwnDefaultDeletes
	SpaceHeldForAbsent  = chosen == NameSpaceHeldForAbsent

	CutOffKeepsClients = chosen == NameCutOffKeepsClients
	WarningsSayWait    = chosen == NameWarningsSayWait
	RacksNotRestored   = chosen == NameRacksNotRestored
	SizeWaitsForClock  = chosen == NameSizeWaitsForClock
	AbsentReaderPassed = chosen == NameAbsentReaderPassed

	NextAfterClaim    = chosen == NameNextAfterClaim
	PositionFromGroup = chosen == NamePositionFromGroup

	ErasureIgnoresEnd     = chosen == NameErasureIgnoresEnd
	ErasureIgnoresTerm    = chosen == NameErasureIgnoresTerm
	ErasureSkipsRewritten = chosen == NameErasureSkipsRewritten
	TombstonesErasedEarly = chosen == NameTombstonesErasedEarly

	NoHandOver          = chosen == NameNoHandOver
	FinalKeepsPlaintext = chosen == NameFinalKeepsPlaintext

	SickBrokerLeads = chosen == NameSickBrokerLeads
	RandomVerdicts  = chosen == NameRandomVerdicts

	OldPasswordReadsOn = chosen == NameOldPasswordReadsOn
)
