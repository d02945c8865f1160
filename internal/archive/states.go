package archive

// PartitionState says how the brokers may continue a [Partition]. It is not stored, but follows from
// the fields NeedsCopy and Copy. A backup's partitions are all Appending.
//
// In every state a restore can read the offsets from Start to End: the pages cover them up to
// ChunkEnd, and packs the rest. The chunks of an unfinished Copy are kept, and nobody reads them.
type PartitionState int

const (
	// Appending is the usual state. The archived records are a prefix of the leader's log, apart from
	// those that compaction or retention has removed there since. New records are added at End.
	//
	// Only in this state may a tiered partition's records leave the disks.
	Appending PartitionState = iota

	// Copying is Appending while a full copy is under way, which will drop the records that
	// compaction has removed from the log. Copy is not nil.
	Copying

	// AwaitingCopy means that the archived records may contradict the log, or that some are lost.
	// Nothing is added at End, no chunk expires, and the point takes no newer offsets of groups,
	// until a full copy replaces them. Copy is nil until that has begun.
	AwaitingCopy
)

func (s PartitionState) String() string {
	return [...]string{Appending: "appending", Copying: "copying", AwaitingCopy: "awaiting a copy"}[s]
}

// State returns the partition's state.
func (l Partition) State() PartitionState {
	switch {
	case l.NeedsCopy:
		return AwaitingCopy
	case l.Copy != nil:
		return Copying
	}
	return Appending
}

// OrderCopy leads from any state to AwaitingCopy. A copy that is under way may go on.
func (l *Partition) OrderCopy() { l.NeedsCopy = true }

// OrderNewCopy is OrderCopy, and also drops a copy that is under way.
func (l *Partition) OrderNewCopy() {
	l.NeedsCopy = true
	l.Copy = nil
}

// SuspendCopy keeps an unfinished full copy for later. It leads from Appending to Copying, and
// leaves the other states as they are.
func (l *Partition) SuspendCopy(c Copy) { l.Copy = &c }

// FinishCopy replaces the records by those of a complete copy, and leads from any state to
// Appending. compactedEnd is how far the copied log was compacted.
func (l *Partition) FinishCopy(c Copy, compactedEnd int64) {
	next := c.Partition
	next.Compacted = compactedEnd

	// These describe the log and its start, whichever objects hold the records.
	next.Recovery = l.Recovery
	next.Tiered = l.Tiered
	next.Retained = l.Retained
	next.Replaces = l.Replaces

	// The copy may have taken chunks over, so a pass for later orders begins anew.
	next.Erased = l.Erased

	*l = next
}
