package vfs

import (
	"errors"
	"path/filepath"
	"sync"
	"time"
)

// A node writes to thousands of logs, and each waits for a sync of its own file. Each sync takes a
// thread and a commit of the file system's journal, although the disk could do them all at once. So
// the syncs of a volume go through one scheduler. It syncs files one by one while few are waiting,
// and syncs the whole volume, once for all waiters, when that is cheaper. It measures both costs
// continuously, because the volume also has dirty pages of other programs, and writing those may
// cost more than is saved.
//
//	Sync ──> fewer than syncSlots in flight ──────────────────> sync the file
//	    └──> wait for a slot ───> few waiters ────────────────> sync the file
//	                         └──> many: the first waiter ─────> sync the volume, and then
//	                                                            its own file; that completes
//	                                                            the others too
//
// Where the volume cannot be synced as a whole, as on macOS, only the slots are left. A disk that
// flushes for one call at a time then has a short queue, and the long one is here, where a wait can
// be told from a hang.
//
// A sync covers only what was written before it began. So a call that arrives during a sync of the
// volume waits for the next turn.
//
// Dirty pages of other programs can make one sync of the volume take many seconds. No log of the
// node could be appended to meanwhile, and every group would consider its leader's disk hung. So
// no call waits for it longer than volumeSyncTimeout. They then sync their own files. The same
// limit holds for a Batch.
//
// A failed sync of the volume does not say which file could not be written, so each file's own sync
// decides. The volume is never synced again after that: its next sync would succeed, and would
// vouch for a file whose write had failed before that file asked for a sync.
//
// Measured on ext4 with 1,000 files written concurrently, at 1 KiB per sync: 10 µs of CPU time per
// write instead of 55, and a third of the longest wait. Writes with RWF_DSYNC, even into zeroed
// files, gained nothing over fdatasync.
//
// With three brokers on two cores, 1,000 active partitions, 1 KiB records and 20,000 offered per
// second, this scheme acknowledges 12,600 per second. Syncing one by one gives 11,100, and syncing
// the volume whenever syncSlots calls wait gives 11,600. That is without the broker's journal, which
// takes small appends before they get here.

const (
	// syncSlots is how many files are synced concurrently, and how many calls must wait before the
	// volume is synced instead.
	syncSlots = 16
	// volumeCostFactor is how much longer, per waiting file, a sync of the volume may take than
	// syncing one by one. It is above 1 because that saves CPU time.
	volumeCostFactor = 2
	// volumeRetryFactor bounds the cost of finding out that the volume is still slow: its sync is
	// retried after this multiple of its last duration.
	volumeRetryFactor = 100
	// volumeSyncTimeout is how long calls wait for a sync of the volume.
	volumeSyncTimeout = 500 * time.Millisecond
	// slowSync is the time of one sync from which a few in sequence could be taken for a hang.
	slowSync = 100 * time.Millisecond
)

// Scheduled is a file system that batches the syncs of many files. Schedule creates one.
type Scheduled struct {
	FS
	scheduler    *syncScheduler
	reopenVolume func() (Volume, error)
}

// Schedule returns a file system that batches the syncs of files on the volume that holds dir.
// Files on other volumes, or on a volume that cannot be synced as a whole, are synced individually.
// The caller closes the result after closing its files.
func Schedule(fsys FS, dir string) (*Scheduled, error) {
	scheduled := &Scheduled{FS: fsys, scheduler: &syncScheduler{now: time.Now}}
	opener, ok := fsys.(VolumeOpener)
	if !ok {
		return scheduled, nil
	}

	volume, err := opener.OpenVolume(dir)
	if errors.Is(err, errors.ErrUnsupported) {
		return scheduled, nil
	}
	if err != nil {
		return nil, err
	}

	scheduled.scheduler.volume = volume
	scheduled.reopenVolume = func() (Volume, error) { return opener.OpenVolume(dir) }
	return scheduled, nil
}

// syncsVolume reports whether the volume can be synced as a whole.
func (s *Scheduled) syncsVolume() bool { return s.scheduler != nil && s.scheduler.volume != nil }

// Close closes the volume. No file may be synced any more.
func (s *Scheduled) Close() error {
	if !s.syncsVolume() {
		return nil
	}
	s.scheduler.background.Wait()
	return s.scheduler.volume.Close()
}

// Holds reports whether a sync of the volume would cover an existing file or directory.
func (s *Scheduled) Holds(name string) bool {
	return s.syncsVolume() && s.scheduler.volume.Holds(name)
}

// Queued reports whether a sync of a file in dir waits for its turn, and another sync has ended
// since the given time. The disk is then busy, and does not hang.
//
// On a slow disk whose volume cannot be synced as a whole, a sync in any directory counts. A crowd then
// lasts, and also holds up the files that the logs share.
func (s *Scheduled) Queued(dir string, since time.Time) bool {
	q := s.scheduler
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()

	holdsUpAll := q.volume == nil && len(q.waiting) > 0 && q.fileLatency >= slowSync
	waits := q.queued[dir] > 0 || holdsUpAll
	return waits && q.completed.After(since)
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

// SyncDir makes the names in a directory durable; see FS. It waits for a slot only if the volume cannot
// be synced as a whole. The others, ext4 and XFS, give concurrent calls one commit of their journal.
func (s Scheduled) SyncDir(dir string) error {
	if s.scheduler == nil || s.syncsVolume() {
		return s.FS.SyncDir(dir)
	}
	return s.scheduler.sync(directory{s.FS, dir}, dir)
}

// syncer is a file or a directory.
type syncer interface{ Sync() error }

type directory struct {
	fsys FS
	name string
}

func (d directory) Sync() error { return d.fsys.SyncDir(d.name) }

func (s *Scheduled) schedule(name string, file File, err error) (File, error) {
	if err != nil || s.scheduler == nil {
		return file, err
	}
	if s.syncsVolume() && !s.Holds(name) {
		return file, nil
	}

	scheduled := scheduledFile{file, filepath.Dir(name), s.scheduler}
	if d, ok := file.(Descriptor); ok {
		return describedFile{scheduled, d}, nil
	}
	return scheduled, nil
}

// scheduledFile is a file whose Sync waits for its turn.
type scheduledFile struct {
	File
	dir       string
	scheduler *syncScheduler
}

// Sync makes data and length durable; see File.
func (f scheduledFile) Sync() error { return f.scheduler.sync(f.File, f.dir) }

// describedFile is a file with a descriptor.
type describedFile struct {
	File
	Descriptor
}

// syncScheduler schedules the syncs of one volume. mu guards the fields below it.
type syncScheduler struct {
	volume     Volume // nil if it cannot be synced as a whole
	now        func() time.Time
	background sync.WaitGroup // the goroutines that sync the volume

	mu        sync.Mutex
	inFlight  int            // file syncs in flight
	group     *syncGroup     // the calls waiting for the volume sync in flight, or nil
	overdue   int            // volume syncs in flight for which nobody waits any more
	failed    bool           // a sync of the volume has failed
	waiting   []*syncCall    // in order of arrival
	queued    map[string]int // how many calls of each directory have not had their turn
	completed time.Time      // when a sync last ended

	fileLatency   time.Duration // smoothed duration of a file sync
	volumeLatency time.Duration // smoothed duration of a volume sync, per waiting file
	took          time.Duration // duration of the last volume sync
	ended         time.Time     // when it ended
}

// syncCall is a Sync that waits.
type syncCall struct {
	turn chan syncTurn // capacity 1
}

// syncGroup is the calls that share one sync of the volume.
type syncGroup struct {
	size   int
	others []*syncCall // all but the one that syncs; empty after the timeout
}

// syncTurn tells a waiting call what to do: return err if done is set, sync the volume if group is
// set, and otherwise sync its file.
type syncTurn struct {
	group *syncGroup
	done  bool
	err   error
}

func (s *syncScheduler) sync(file syncer, dir string) error {
	s.mu.Lock()
	if s.group == nil && s.inFlight < syncSlots && len(s.waiting) == 0 {
		s.inFlight++
		s.mu.Unlock()
		return s.syncFile(file)
	}
	call := &syncCall{make(chan syncTurn, 1)}
	s.waiting = append(s.waiting, call)
	s.countQueued(dir, 1)
	s.mu.Unlock()

	turn := <-call.turn
	s.mu.Lock()
	s.countQueued(dir, -1)
	s.mu.Unlock()

	switch {
	case turn.done:
		return turn.err
	case turn.group != nil:
		return s.syncVolume(file, turn.group)
	}
	return s.syncFile(file)
}

// countQueued changes the number of a directory's waiting calls. The caller holds mu.
func (s *syncScheduler) countQueued(dir string, change int) {
	if s.queued == nil {
		s.queued = map[string]int{}
	}
	s.queued[dir] += change
	if s.queued[dir] == 0 {
		delete(s.queued, dir)
	}
}

func (s *syncScheduler) syncFile(file syncer) error {
	begun := s.now()
	err := file.Sync()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.completed = s.now()
	s.fileLatency = smooth(s.fileLatency, s.completed.Sub(begun))
	s.inFlight--
	s.next()
	return err
}

// syncVolume syncs for a whole group. Only the file sync after the volume sync makes the data
// durable; see Volume.
func (s *syncScheduler) syncVolume(file syncer, c *syncGroup) error {
	begun := s.now()
	abandoned := make(chan struct{})
	timeout := time.AfterFunc(volumeSyncTimeout, func() {
		s.abandonGroup(c)
		close(abandoned)
	})
	defer timeout.Stop()

	// The channel has no buffer, so exactly one of the two goroutines ends the group.
	synced := make(chan error)
	s.background.Go(func() {
		volumeErr := s.volume.Sync()
		select {
		case synced <- volumeErr:
		case <-abandoned:
			s.endGroup(c, begun, volumeErr, nil) // no call is left in it
		}
	})

	select {
	case volumeErr := <-synced:
		err := file.Sync()
		s.endGroup(c, begun, volumeErr, err)
		return err
	case <-abandoned:
		return file.Sync()
	}
}

// endGroup records a sync of the volume. The calls that still wait for it get err, which is that of
// the file sync after it.
func (s *syncScheduler) endGroup(c *syncGroup, begun time.Time, volumeErr, err error) {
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
	s.completed = s.ended
	s.took = s.ended.Sub(begun)
	s.volumeLatency = smooth(s.volumeLatency, s.took/time.Duration(c.size))
	if s.group == c {
		s.group = nil
	} else {
		s.overdue-- // abandonGroup has counted it
	}
	s.next()
}

// abandonGroup requeues the calls that wait for a slow sync of the volume, to sync their own files.
func (s *syncScheduler) abandonGroup(c *syncGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.group != c {
		return // it has just ended
	}
	s.group = nil
	s.overdue++
	s.waiting = append(c.others, s.waiting...)
	c.others = nil
	s.next()
}

// countOverdue changes the number of overdue syncs of the volume.
func (s *syncScheduler) countOverdue(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overdue += change
}

// isSlow reports whether a sync of the volume is overdue.
func (s *syncScheduler) isSlow() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.overdue > 0
}

// next hands free slots to waiting calls. The caller holds mu.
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

// shouldSyncVolume reports whether a sync of the volume serves the waiting calls better.
func (s *syncScheduler) shouldSyncVolume() bool {
	if s.volume == nil || len(s.waiting) < syncSlots || s.overdue > 0 || s.failed {
		return false
	}
	return s.volumeLatency <= volumeCostFactor*s.fileLatency/syncSlots || s.now().Sub(s.ended) >= volumeRetryFactor*s.took
}

// smooth updates an exponential moving average with weight 1/8.
func smooth(before, now time.Duration) time.Duration {
	if before == 0 {
		return now
	}
	return before + (now-before)/8
}
