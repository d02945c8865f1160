package vfs

import (
	"errors"
	"sync"
	"time"
)

// A node writes to thousands of logs, and each waits for a sync of its own file. Each of
// these takes a thread, and a commit of the file system's journal, though the disk could
// do them all at once. So the syncs of a volume pass through one place, which does them one
// by one while few wait, and syncs the whole volume, once for all that wait, where that is
// cheaper. What either costs is measured all the time: the volume has other people's dirty
// pages, too, and to write these may take longer than it saves.
//
//	Sync ──> fewer than syncSlots under way ──────────────────> sync the file
//	    └──> wait for a place ──> few wait ───────────────────> sync the file
//	                         └──> many wait: the first of them ──> sync the volume, and then
//	                                                             its own file; the others
//	                                                             are done with that
//
// A sync covers only what was written before it began. So who comes while the volume is
// being synced waits for the next turn.
//
// Other people's dirty pages can make one sync of the volume take many seconds, in which no
// log of the node could be appended to, and every group would take its leader's disk for
// hung. So nobody waits for it longer than volumeSyncTimeout, but for the one who syncs it:
// the others go back to where they waited, and sync their files beside it.
//
// A sync of the volume that fails does not say whose file could not be written, so each file's
// own sync decides. The volume is then not synced again: its next sync would succeed, and would
// vouch for a file whose write had failed before that file asked for a sync.
//
// Measured on ext4 with 1,000 files that are written to at the same time, a KiB a sync:
// 10 µs of CPU time a write instead of 55, and a longest wait of a third. Writes with
// RWF_DSYNC, also into zeroed files, gained nothing beside fdatasync.
//
// Three brokers on two cores, 1,000 active partitions, a KiB a record, 20,000 offered a
// second: 12,600 acknowledged a second this way, 11,100 one by one, 11,600 with the volume
// synced whenever syncSlots wait. One journal for all files, with nothing else ever synced,
// would reach 19,400, and 1.9 times as much as now without a limit to what is offered. For
// less than twice, a second copy of every byte and a recovery from two places are too dear.

const (
	// syncSlots is how many files are synced at the same time, and how many must wait
	// before the volume is.
	syncSlots = 16
	// volumeCostFactor is how much longer, for each file that waits, a sync of the volume may
	// take than one by one: it saves CPU time.
	volumeCostFactor = 2
	// volumeRetryFactor bounds what it costs to find out that the volume is still slow: it is
	// tried again after so many times as long as it took.
	volumeRetryFactor = 100
	// volumeSyncTimeout is how long the others wait for a sync of the volume.
	volumeSyncTimeout = 500 * time.Millisecond
)

// Scheduled is a file system on which the syncs of many files wait together. It is made
// by Schedule.
type Scheduled struct {
	FS
	scheduler    *syncScheduler // nil: the volume cannot be synced as a whole
	reopenVolume func() (Volume, error)
}

// Schedule returns the file system with syncs that wait together, for the files on the
// volume of one folder. Where that cannot be synced as a whole, and elsewhere, each file is
// synced by itself, as before. The caller closes it when it has closed the files.
func Schedule(fsys FS, dir string) (*Scheduled, error) {
	opener, ok := fsys.(VolumeOpener)
	if !ok {
		return &Scheduled{FS: fsys}, nil
	}
	volume, err := opener.OpenVolume(dir)
	if errors.Is(err, errors.ErrUnsupported) {
		return &Scheduled{FS: fsys}, nil
	}
	if err != nil {
		return nil, err
	}
	again := func() (Volume, error) { return opener.OpenVolume(dir) }
	return &Scheduled{fsys, &syncScheduler{volume: volume, now: time.Now}, again}, nil
}

// Close closes the volume. No file may be synced any more.
func (s *Scheduled) Close() error {
	if s.scheduler == nil {
		return nil
	}
	return s.scheduler.volume.Close()
}

// Create makes a new file; see FS.
func (s *Scheduled) Create(name string) (File, error) {
	file, err := s.FS.Create(name)
	return s.schedule(name, file, err)
}

// Open opens a file for reading and writing; see FS.
func (s *Scheduled) Open(name string) (File, error) {
	file, err := s.FS.Open(name)
	return s.schedule(name, file, err)
}

func (s *Scheduled) schedule(name string, file File, err error) (File, error) {
	if err != nil || s.scheduler == nil || !s.scheduler.volume.Holds(name) {
		return file, err
	}
	scheduled := scheduledFile{file, s.scheduler}
	if d, ok := file.(Descriptor); ok {
		return describedFile{scheduled, d}, nil
	}
	return scheduled, nil
}

// scheduledFile is a file whose Sync waits for its turn.
type scheduledFile struct {
	File
	scheduler *syncScheduler
}

// Sync makes data and length durable; see File.
func (f scheduledFile) Sync() error { return f.scheduler.sync(f.File) }

// describedFile is a file with a descriptor.
type describedFile struct {
	File
	Descriptor
}

// syncScheduler schedules those of one volume.
type syncScheduler struct {
	volume Volume
	now    func() time.Time

	mu       sync.Mutex
	inFlight int         // files that are being synced
	group    *syncGroup  // for whom the volume is being synced; nil if nobody waits for that
	slow     bool        // the volume is being synced, and nobody waits for that any more
	failed   bool        // a sync of the volume has failed
	waiting  []*syncCall // in the order in which they came

	fileLatency   time.Duration // that a file takes, smoothed
	volumeLatency time.Duration // that the volume takes for each file that waited, smoothed
	took          time.Duration // that the volume took last
	ended         time.Time     // when that was
}

// syncCall is a Sync that waits.
type syncCall struct {
	file File
	turn chan syncTurn // capacity 1
}

// syncGroup are the calls that one sync of the volume is for.
type syncGroup struct {
	size   int
	others []*syncCall // all but the one that syncs it; none once they have lost patience
}

// syncTurn says what a call that has waited is to do: sync its file, or return err if it
// is done, or sync the volume for others too.
type syncTurn struct {
	group *syncGroup
	done  bool
	err   error
}

func (s *syncScheduler) sync(file File) error {
	s.mu.Lock()
	if s.group == nil && s.inFlight < syncSlots && len(s.waiting) == 0 {
		s.inFlight++
		s.mu.Unlock()
		return s.syncFile(file)
	}
	call := &syncCall{file, make(chan syncTurn, 1)}
	s.waiting = append(s.waiting, call)
	s.mu.Unlock()
	switch turn := <-call.turn; {
	case turn.done:
		return turn.err
	case turn.group != nil:
		return s.syncVolume(file, turn.group)
	}
	return s.syncFile(file)
}

func (s *syncScheduler) syncFile(file File) error {
	begun := s.now()
	err := file.Sync()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fileLatency = smooth(s.fileLatency, s.now().Sub(begun))
	s.inFlight--
	s.next()
	return err
}

// syncVolume syncs for all who waited. The sync of one file behind that of the volume is
// what makes it count, see Volume.
func (s *syncScheduler) syncVolume(file File, c *syncGroup) error {
	begun := s.now()
	impatient := time.AfterFunc(volumeSyncTimeout, func() { s.abandonGroup(c) })
	volumeErr := s.volume.Sync()
	err := file.Sync()
	impatient.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	if volumeErr != nil {
		s.failed = true
		s.waiting, c.others = append(c.others, s.waiting...), nil
	}
	for _, call := range c.others {
		call.turn <- syncTurn{done: true, err: err}
	}
	s.ended = s.now()
	s.took = s.ended.Sub(begun)
	s.volumeLatency = smooth(s.volumeLatency, s.took/time.Duration(c.size))
	s.group, s.slow = nil, false
	s.next()
	return err
}

// abandonGroup has those who wait for a slow sync of the volume wait for their own files.
func (s *syncScheduler) abandonGroup(c *syncGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.group != c {
		return // it has ended in this moment
	}
	s.group, s.slow = nil, true
	s.waiting = append(c.others, s.waiting...)
	c.others = nil
	s.next()
}

// next gives the free places to those that wait. The caller holds mu.
func (s *syncScheduler) next() {
	if s.group != nil {
		return
	}
	if s.shouldSyncVolume() {
		s.group = &syncGroup{size: len(s.waiting), others: s.waiting[1:]}
		s.waiting[0].turn <- syncTurn{group: s.group}
		s.waiting = nil
		return
	}
	for s.inFlight < syncSlots && len(s.waiting) > 0 {
		s.inFlight++
		s.waiting[0].turn <- syncTurn{}
		s.waiting[0] = nil // for the garbage collector
		s.waiting = s.waiting[1:]
	}
}

// shouldSyncVolume reports whether those that wait are better served by a sync of the volume.
func (s *syncScheduler) shouldSyncVolume() bool {
	if len(s.waiting) < syncSlots || s.slow || s.failed {
		return false
	}
	return s.volumeLatency <= volumeCostFactor*s.fileLatency/syncSlots || s.now().Sub(s.ended) >= volumeRetryFactor*s.took
}

// smooth follows what is measured, an eighth of the way at a time.
func smooth(before, now time.Duration) time.Duration {
	if before == 0 {
		return now
	}
	return before + (now-before)/8
}
