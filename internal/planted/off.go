//go:build !plantedbug

package planted

// The bugs, all disabled. The Name constants describe them.
const (
	NoCommitClamp      = false
	NoSync             = false
	CheckBeforeApply   = false
	NoIncarnation      = false
	NoSeed             = false
	NoStampGuard       = false
	NoCheckpointAborts = false
	NoMarkersAfterLoad = false
	NoLeaderSyncWait   = false
	NoJournalSync      = false
	NoJournalRelease   = false
	NoIdleWake         = false
	EndlessDeferral    = false
	NoKeyOverlay       = false
	NoClaimsAfterLoad  = false
	NoImportGuard      = false
	NoAckWait          = false
	NoStoredLocks      = false
	NoRedriveWait      = false
	TrimUnarchived     = false
	SweepNewer         = false
	NoDeletionFence    = false
	NoOffsetRewind     = false
	NoLastACLPass      = false
	NoLostRange        = false
	NoRestoreFilter    = false

	FailedRequestCounted = false

	CopyAdmitted        = false
	EmptyDiskTrusted    = false
	RestoreUnnoticed    = false
	GrowthForgotten     = false
	SecondClusterServes = false
	OwnClockDeletes     = false
	OwnDefaultDeletes   = false
	SpaceHeldForAbsent  = false

	CutOffKeepsClients = false
	WarningsSayWait    = false
	RacksNotRestored   = false
	SizeWaitsForClock  = false
	AbsentReaderPassed = false

	NextAfterClaim    = false
	PositionFromGroup = false

	ErasureIgnoresEnd     = false
	ErasureIgnoresTerm    = false
	ErasureSkipsRewritten = false
	TombstonesErasedEarly = false

	NoHandOver          = false
	FinalKeepsPlaintext = false

	SickBrokerLeads = false
	RandomVerdicts  = false

	OldPasswordReadsOn = false
)
