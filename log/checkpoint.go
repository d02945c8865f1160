package log

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/internal/invariants"
	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Checkpoint is the part of a checkpoint that raft needs in order to start at Index instead of at
// the log's first entry.
type Checkpoint struct {
	// Index is the last entry that was applied.
	Index segment.Index
	// Term is the term of that entry.
	Term segment.Term
	// Configuration is raft's configuration as of Index, in raft's encoding; empty if there is none
	// yet.
	Configuration []byte
	// ConfigurationIndex is the index of the entry that holds that configuration.
	ConfigurationIndex segment.Index
	// HighWatermark is the offset after the last record up to Index.
	HighWatermark segment.Offset
}

// checkpoint is the applied state on disk. It is replaced as a whole, by rename, after everything
// it names was synced. Body of format segment.FormatCheckpoint1:
//
//	incarnation     8      the replica's; another replica's checkpoint is rejected
//	index           8      last applied entry
//	term            8      its term
//	high watermark  8
//	segment         8      base offset of the segment that holds the entry, or of
//	                       the first one
//	position        8      where the entry after it begins there, in bytes
//	configuration   4+n    raft's, as of index
//	its index       8
//	terms           4+n x 24    see segment.EncodeTerms; terms up to index
//	producers       4+n x ...   see segment.ProducerState; as of index
//	horizon         8      FormatCheckpoint2 only, not 0: see segment.Horizon
//
// FormatCheckpoint3 is written only if there is a transactional producer or an abort. It has the
// horizon, which may be 0, and then
//
//	transactions    see segment.EncodeTransactions
//	aborted         4+n x 24    those up to index that end in the segment: a start does not read
//	                       the frames before the checkpoint
type checkpoint struct {
	Checkpoint
	incarnation uint64
	base        segment.Offset
	position    int64
	terms       []segment.TermStart
	producers   []segment.ProducerState
	packed      *segment.PackedProducers // takes the place of producers in a snapshot
	horizon     segment.Index
	aborted     []segment.AbortedTransaction
}

const checkpointName = "checkpoint"

func (c *checkpoint) encode() []byte {
	var e segment.Encoder
	e.Uint64(c.incarnation)
	e.Uint64(uint64(c.Index))
	e.Uint64(uint64(c.Term))
	e.Uint64(uint64(c.HighWatermark))
	e.Uint64(uint64(c.base))
	e.Uint64(uint64(c.position))
	e.Bytes(c.Configuration)
	e.Uint64(uint64(c.ConfigurationIndex))
	segment.EncodeTerms(&e, c.terms)
	producers := c.packed
	if producers == nil {
		producers = segment.PackProducers(slices.Values(c.producers), len(c.producers))
	}
	producers.Encode(&e)
	if len(c.aborted) > 0 || producers.HasTransactions() {
		e.Uint64(uint64(c.horizon))
		producers.EncodeTransactions(&e)
		segment.EncodeAborted(&e, c.aborted)
		return segment.Wrap(segment.FormatCheckpoint3, e.Body())
	}
	if c.horizon > 0 {
		e.Uint64(uint64(c.horizon))
		return segment.Wrap(segment.FormatCheckpoint2, e.Body())
	}
	return segment.Wrap(segment.FormatCheckpoint1, e.Body())
}

// decodeCheckpoint returns the inverse of encode. Errors wrap segment.ErrFormat.
func decodeCheckpoint(data []byte) (*checkpoint, error) {
	format, body, err := segment.UnwrapAny(data, segment.FormatCheckpoint1, segment.FormatCheckpoint2, segment.FormatCheckpoint3)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	d := segment.NewDecoder(body)
	c := &checkpoint{incarnation: d.Uint64()}
	c.Index, c.Term, c.HighWatermark = segment.Index(d.Uint64()), d.Term(), d.Offset()
	c.base, c.position = d.Offset(), int64(d.Uint64())
	c.Configuration, c.ConfigurationIndex = d.Bytes(), segment.Index(d.Uint64())
	c.terms = segment.DecodeTerms(d)
	c.producers = segment.DecodeProducers(d)
	if format != segment.FormatCheckpoint1 {
		c.horizon = segment.Index(d.Uint64())
		if c.horizon == 0 && format == segment.FormatCheckpoint2 || c.horizon > 0 && c.horizon >= c.Index {
			d.Fail("horizon %d as of entry %d", c.horizon, c.Index)
		}
	}
	if format == segment.FormatCheckpoint3 {
		c.decodeTransactions(d)
	}
	if c.position < 0 || c.ConfigurationIndex > c.Index || c.base > c.HighWatermark {
		d.Fail("position %d, configuration of entry %d as of %d, segment %d", c.position, c.ConfigurationIndex, c.Index, c.base)
	}
	if err := d.Finish(); err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	return c, nil
}

// decodeTransactions reads the fields that only segment.FormatCheckpoint3 has.
func (c *checkpoint) decodeTransactions(d *segment.Decoder) {
	segment.DecodeTransactions(d, c.producers, c.HighWatermark)
	c.aborted = segment.DecodeAborted(d)
	if len(c.aborted) == 0 && !segment.HasTransactions(c.producers) {
		d.Fail("no transactional state in format %d", segment.FormatCheckpoint3)
	}
	least := c.base
	for _, a := range c.aborted {
		if a.First > a.Last || a.Last < least || a.Last >= c.HighWatermark {
			d.Fail("transaction from offset %d to %d is out of order", a.First, a.Last)
		}
		least = a.Last + 1
	}
}

// readCheckpoint reads a directory's checkpoint. Create writes the first one, so a missing
// checkpoint is corruption too.
func readCheckpoint(fsys vfs.FS, dir string, incarnation uint64) (*checkpoint, error) {
	data, err := vfs.ReadFile(fsys, filepath.Join(dir, checkpointName), segment.MaxMetadataSize)
	if err != nil && !segment.Unreadable(err) && !errors.Is(err, vfs.ErrTooLarge) {
		// For example, out of descriptors.
		return nil, fmt.Errorf("read checkpoint: %w", err)
	}
	var c *checkpoint
	if err == nil {
		c, err = decodeCheckpoint(data)
	}
	if err == nil && c.incarnation != incarnation {
		err = fmt.Errorf("it is of replica incarnation %016x, not %016x", c.incarnation, incarnation)
	}
	if errors.Is(err, segment.ErrNewerFormat) {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, checkpointName), err)
	}
	if err != nil {
		return nil, &CorruptionError{Dir: dir, File: checkpointName, Position: -1, Class: segment.ClassCorrupt, Detail: err.Error()}
	}
	return c, nil
}

// Checkpoint returns the last durable checkpoint.
func (l *Log) Checkpoint() Checkpoint {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.durable
}

// AppliedState returns what a checkpoint taken now would hold. A raft instance that starts from it,
// in the process that applied it, reads no entry from disk: all unapplied entries are in memory.
func (l *Log) AppliedState() Checkpoint {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.appliedCheckpointLocked()
}

// WriteCheckpoint makes the applied state durable, so that the next start begins there. Apply calls
// it after a roll and after every CheckpointBytes. After ErrNoSpace the old checkpoint stays valid.
func (l *Log) WriteCheckpoint() (err error) {
	if err := l.usable(); err != nil {
		return err
	}
	s := l.takeSnapshot()
	defer func() {
		if err != nil { // make the Checkpointer retry, even if nothing more is applied
			l.mu.Lock()
			l.addUncheckpointedLocked(0, true)
			l.mu.Unlock()
		}
	}()
	l.markEnd()
	// The frames that the checkpoint covers must be durable first. That may be slow, so no lock is
	// held.
	if err := l.syncSegment(s.at, (*segment.Reader).SyncFrames); err != nil {
		return err
	}
	l.checkpointing.Lock()
	defer l.checkpointing.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	return l.writeCheckpoint(s)
}

// snapshot is the applied state that is about to be written as a checkpoint.
type snapshot struct {
	*checkpoint
	at      *logSegment // holds the last applied entry
	start   segment.Offset
	through segment.Index
}

func (l *Log) takeSnapshot() snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.resetUncheckpointedLocked()
	return snapshot{checkpoint: l.appliedStateLocked(), at: l.appliedAt.seg, start: l.start, through: l.through}
}

// writeCheckpoint makes a snapshot durable. Its frames must be durable already, and the caller
// holds l.checkpointing.
func (l *Log) writeCheckpoint(s snapshot) error {
	if at := l.Checkpoint().Index; s.Index < at || s.Index == at && !l.checkpointDamaged {
		return nil // nothing new was applied, or a concurrent checkpoint was faster
	}
	// A start from this checkpoint does not replay earlier trims, so the manifest must have them.
	if err := l.persistTrim(s.start, s.through); err != nil {
		return err
	}
	// The active segment's index may be unsynced. Sealing synced the indexes of all others.
	if err := l.syncSegment(s.at, (*segment.Reader).Sync); err != nil {
		return err
	}

	// Several logs write checkpoints at once, so none keeps a second copy of its producers meanwhile.
	data := s.encode()
	s.packed = nil

	if err := vfs.WriteFile(l.options.FS, filepath.Join(l.options.Dir, checkpointName), data); err != nil {
		return l.fail("write checkpoint", err)
	}
	l.checkpointDamaged = false
	l.mu.Lock()
	l.durable = s.Checkpoint
	l.forgetConfigurationsLocked()
	if invariants.Enabled {
		l.checkInvariantsLocked()
	}
	l.mu.Unlock()
	return nil
}

func (l *Log) appliedCheckpointLocked() Checkpoint {
	c := Checkpoint{Index: l.applied, Term: l.appliedAt.term, HighWatermark: l.highWatermark}
	if configuration, ok := l.configurationAtLocked(l.applied); ok {
		c.Configuration, c.ConfigurationIndex = configuration.content, configuration.index
	}
	return c
}

// appliedStateLocked returns what a checkpoint taken now would hold.
func (l *Log) appliedStateLocked() *checkpoint {
	at := l.appliedAt
	c := &checkpoint{Checkpoint: l.appliedCheckpointLocked(), incarnation: l.identity.Incarnation, base: at.seg.base, position: at.position}
	for _, t := range l.terms {
		if t.Index <= l.applied {
			c.terms = append(c.terms, t)
		}
	}
	c.packed = segment.PackProducers(l.producers.states, len(l.producers.applied))
	c.horizon, c.aborted = l.horizon, l.aborts.current
	if planted.NoCheckpointAborts {
		c.aborted = nil
	}
	return c
}
