package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// ErrNoCopy is damage for which nothing was found to put in its place. It stays as it is.
var ErrNoCopy = errors.New("log: no sound copy was found")

// HealOptions is what Heal needs. All of it is called from Heal's goroutine, under no lock.
type HealOptions struct {
	// Sources are the other replicas.
	Sources []segment.Source
	// Quarantine is the folder in which damaged files are kept; it is made if absent.
	Quarantine string
	// Found is told of each damage once.
	Found func(Damage)
}

const (
	// verifyBackoff is how many times as long as an exam took the next one of the same segment
	// waits: consumers that ask again and again for what is lost must not keep the disk busy.
	verifyBackoff = 100
	// lockedCopy is about how many bytes of the segment being written are copied while appends
	// wait, and catchUps how often it is tried to get that near.
	lockedCopy = 4 << 20
	catchUps   = 8
)

// corruptFile is a file that is not known to be sound.
type corruptFile struct {
	name string

	// Guarded by Log.damages.
	suspected bool // since it was looked at
	runs      int
	last      segment.Index

	// Heal's alone.
	view        verifyView
	found       segment.Diagnosis
	nextVerify  time.Time
	reported    bool // of a small file
	quarantined bool // the quarantine has the frames with all the damage that is known
}

// Heal looks at the files that were suspected, and replaces those that are damaged, as far as it
// can; the package comment has the steps. The log is used meanwhile. While Health is not zero it
// is to be called again, by one goroutine at a time. The error is a *FatalError, or says why
// something is left: ErrNoCopy, ErrNoSpace, ErrChanged.
func (l *Log) Heal(ctx context.Context, opts HealOptions) (failed error) {
	if there, err := HasManifest(l.options.FS, l.options.Dir); !there { // somebody is removing the replica
		return cmp.Or(err, ErrClosed)
	}
	for _, a := range l.corruptFiles() {
		err := cmp.Or(ctx.Err(), l.usable())
		if err != nil {
			return err
		}
		if base, ours := segment.ParseName(a.name); ours && a.name == segment.LogName(base) {
			err = l.healSegment(ctx, a, base, opts)
		} else {
			err = l.healMetadataFile(ctx, a, opts)
		}
		l.corrupt.Lock()
		if err == nil && !a.suspected {
			delete(l.corrupt.files, a.name)
		}
		l.corrupt.Unlock()
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("heal %s: %w", a.name, err))
		}
	}
	return failed
}

// takeSuspicion reports whether a file was suspected since the last call.
func (l *Log) takeSuspicion(a *corruptFile) (suspected bool) {
	l.corrupt.Lock()
	defer l.corrupt.Unlock()
	suspected, a.suspected = a.suspected, false
	return suspected
}

// healSegment heals frames and index of one segment.
func (l *Log) healSegment(ctx context.Context, a *corruptFile, base segment.Offset, opts HealOptions) error {
	if l.outdated(&a.view) || !time.Now().Before(a.nextVerify) && l.takeSuspicion(a) {
		if err := l.verify(ctx, a, base, opts); err != nil {
			return err
		}
	}
	v, d := &a.view, &a.found
	if d.Sound() {
		v.seg = nil
		return nil
	}
	if err := vfs.Room(v.FS, v.Dir, 2*v.End.Position); err != nil { // the new file, and the copy of the old
		return err
	}
	m := segment.NewPeerRepair(&v.Verifier, d)
	defer m.Close()
	own := func(w segment.Want) []byte { // a file that has lost its name may still be open
		frames, _ := l.salvage(w, false)
		return frames
	}
	left, err := m.Fetch(d.Ranges, append([]segment.Source{own}, opts.Sources...))
	if err != nil {
		return l.failHealing(err)
	}
	written := v.Header.Seal == nil
	// Without its files the segment being written takes no append, so they are made in any case.
	frames := len(left) < len(d.Ranges) || len(left) == 0 && d.File != nil ||
		written && (errors.Is(d.File, fs.ErrNotExist) || d.File == nil && d.Index != nil)
	if frames || !written && d.Index != nil {
		if err := l.replace(ctx, a, m, frames, opts); err != nil {
			if errors.Is(err, segment.ErrUnread) {
				v.seg = nil // it is examined again
			}
			return err
		}
		l.takeSuspicion(a) // of the old files
		if v.seg, d.Index = nil, nil; frames {
			d.File = nil
		}
	}
	return l.recordUnrepaired(a, left)
}

// verify finds out what is wrong with a segment.
func (l *Log) verify(ctx context.Context, a *corruptFile, base segment.Offset, opts HealOptions) error {
	l.takeSuspicion(a)
	a.view.seg = nil
	v, begun := l.viewAt(base), time.Now()
	if v.seg.base != base { // trimmed, cut or compacted away
		a.found = segment.Diagnosis{}
		return nil
	}
	v.Pace = func(segment.Offset, int64) error { return ctx.Err() }
	d, err := v.Run()
	if err != nil {
		return err
	}
	if d.Sound() {
		a.found = d
		l.reopenFiles(v.seg)
		return nil
	}
	l.append.Lock() // a cut that is being made changes the files before it says so
	outdated := l.outdated(&v) || d.Index != nil && l.viewAt(base).Indexed < v.Indexed
	l.append.Unlock()
	if outdated {
		return ErrChanged
	}
	if len(d.Ranges) > 0 {
		v.seg.checks.Forget()
	}
	a.view, a.nextVerify = v, time.Now().Add(verifyBackoff*time.Since(begun))
	l.recordDiagnosis(a, d, opts)
	return nil
}

// recordDiagnosis takes what an exam found, and tells what is new of it.
func (l *Log) recordDiagnosis(a *corruptFile, d segment.Diagnosis, opts HealOptions) {
	known := map[int64]segment.Range{}
	for _, r := range a.found.Ranges {
		known[r.From.Position] = r
	}
	news := l.damageTo(a.name, "")
	if d.File != nil && a.found.File == nil {
		news.Detail = d.File.Error()
	}
	for i, r := range d.Ranges {
		if before, told := known[r.From.Position]; told {
			if before.From == r.From && before.To == r.To {
				d.Ranges[i] = before // it remembers how far it was fetched
			}
			continue
		}
		if news.Bytes == 0 {
			news.Offset = r.From.Offset
			news.Detail = cmp.Or(news.Detail, fmt.Sprintf("at byte %d: %s", r.From.Position, r.Detail))
		}
		news.Next, news.Bytes = r.To.Offset, news.Bytes+r.Bytes()
	}
	if news.Detail != "" {
		a.quarantined = false
		opts.Found(news)
	}
	if d.Index != nil && a.found.Index == nil {
		opts.Found(l.damageTo(segment.IndexName(a.view.Header.BaseOffset), d.Index.Error()))
	}
	a.found = d
	_ = l.recordUnrepaired(a, d.Ranges) // nobody was asked yet
}

// damageTo is damage that affects no record.
func (l *Log) damageTo(name, detail string) Damage {
	return Damage{File: filepath.Join(l.options.Dir, name), Offset: -1, Next: -1, Detail: detail}
}

// recordUnrepaired notes which ranges are still damaged; ErrNoCopy if any are.
func (l *Log) recordUnrepaired(a *corruptFile, left []segment.Range) error {
	a.found.Ranges = left
	l.corrupt.Lock()
	defer l.corrupt.Unlock()
	a.runs, a.last = 0, 0
	var next segment.Offset // behind the first run
	for i, r := range left {
		if i == 0 || left[i-1].To.Position != r.From.Position {
			a.runs++
		}
		if a.runs == 1 {
			next = r.To.Offset
		}
		a.last = max(a.last, r.To.Index-1)
	}
	if len(left) > 0 {
		return fmt.Errorf("%w from offset %d up to %d", ErrNoCopy, left[0].From.Offset, next)
	}
	return nil
}

// failHealing is fail for what is written beside the log. Only a disk that fails ends the
// process: a quarantine that belongs to another user does not.
func (l *Log) failHealing(err error) error {
	if errors.Is(err, segment.ErrUnread) {
		return fmt.Errorf("%w: %w", ErrChanged, err)
	}
	if !errors.Is(err, segment.ErrSync) && (errors.Is(err, errCanceled) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)) {
		return err
	}
	return l.fail("heal", asNoSpace(err))
}

// prepare fills the new file of frames up to a position, unless that is negative, and keeps the
// files that are damaged.
func (l *Log) prepare(ctx context.Context, a *corruptFile, m *segment.PeerRepair, to int64, opts HealOptions) error {
	if a.found.Index != nil {
		if err := l.quarantine(ctx, segment.IndexName(a.view.Header.BaseOffset), opts.Quarantine); err != nil {
			return err
		}
	}
	if to < 0 {
		return nil
	}
	old, err := segment.OpenRemains(l.options.FS, filepath.Join(l.options.Dir, a.name))
	if err != nil {
		return err
	}
	defer old.Close()
	if err := m.Copy(cancelableReader{ctx, l, a.found.Strict(old)}, to); err != nil || a.quarantined || len(a.found.Ranges) == 0 && a.found.File == nil {
		return err
	}
	err = l.quarantine(ctx, a.name, opts.Quarantine)
	a.quarantined = err == nil
	return err
}

// replace completes the files of a mend, and puts them in the place of the segment's.
func (l *Log) replace(ctx context.Context, a *corruptFile, m *segment.PeerRepair, frames bool, opts HealOptions) error {
	l.reclaiming.Lock()
	defer l.reclaiming.Unlock()
	v, to := &a.view, int64(-1)
	if frames {
		to = v.End.Position
	}
	if err := l.usable(); err != nil || l.outdated(v) {
		return cmp.Or(err, ErrChanged)
	}
	err := l.prepare(ctx, a, m, to, opts)
	if err == nil && v.Header.Seal == nil {
		err = l.catchUp(ctx, a, m)
	}
	if err != nil {
		return l.failHealing(err)
	}
	l.append.Lock()
	defer l.append.Unlock()
	// A writer of a later segment says that a commit has failed, and its cut is still to be made.
	w := l.tail.writer
	if err := l.usable(); err != nil || l.outdated(v) || v.Header.Seal == nil && (w == nil || w.Header().BaseOffset != v.seg.base) {
		return cmp.Or(err, ErrChanged)
	}
	if v.Header.Seal == nil {
		err = errors.Join(m.Copy(a.found.Strict(w.Reader().Remains()), w.End().Position), m.Follow(w, v.End.Position))
	}
	if err == nil {
		err = m.Index()
	}
	if err != nil {
		return l.failHealing(err)
	}
	return l.installRepaired(v, m, frames)
}

// catchUp copies most of what was appended since a view, while appends go on.
func (l *Log) catchUp(ctx context.Context, a *corruptFile, m *segment.PeerRepair) error {
	v := &a.view
	h := l.files.retain(v.seg)
	if h == nil {
		return nil
	}
	defer l.files.release(h)
	copied := v.End.Position
	for range catchUps {
		end := l.viewAt(v.seg.base).End.Position
		if end-copied < lockedCopy {
			break
		}
		if err := m.Copy(cancelableReader{ctx, l, a.found.Strict(h.reader.Remains())}, end); err != nil {
			return err
		}
		copied = end
	}
	return nil
}

// installRepaired renames the new files, under Log.append, and has everybody go on with them. Who
// has the old ones open keeps them.
func (l *Log) installRepaired(v *verifyView, m *segment.PeerRepair, frames bool) (err error) {
	l.checkpointing.Lock()
	defer l.checkpointing.Unlock()
	v.seg.opening.Lock()
	defer v.seg.opening.Unlock()
	var w *segment.Writer
	if v.Header.Seal == nil {
		w, err = m.Succeed(l.tail.writer)
	} else {
		err = m.Place(frames)
	}
	if err != nil { // whatever it is: an append might go to a file without a name
		return l.fail("place healed segment", errors.New(err.Error()))
	}
	l.forgetFiles(v.seg)
	if w != nil {
		l.files.releaseWriter(l.tail.handle)
		l.tail.writer, l.tail.handle = w, l.files.adopt(v.seg, w.Reader())
	}
	return nil
}

// reopenFiles is for a segment that was suspected and is sound. Somebody may have put its file back
// from a backup, while consumers that try again and again keep the damaged one open.
func (l *Log) reopenFiles(p *logSegment) {
	p.opening.Lock() // no cut makes it the one being written
	defer p.opening.Unlock()
	if p.sealed.Load() {
		l.forgetFiles(p)
	}
}

// forgetFiles drops the open files of a segment and what was read from them, under part.opening.
func (l *Log) forgetFiles(p *logSegment) {
	l.files.drop(p)
	l.heals.Add(1)
	l.files.located.forget(p)
	l.lastLookup.Lock()
	l.lastLookup.seg = nil
	l.lastLookup.Unlock()
}

// errCanceled is a copy that was given up.
var errCanceled = fmt.Errorf("%w, or its node stops", ErrClosed)

// cancelableReader keeps the copy of a large file from holding up a stop.
type cancelableReader struct {
	ctx  context.Context
	log  *Log
	file io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (u cancelableReader) ReadAt(p []byte, at int64) (int, error) {
	if u.ctx.Err() != nil || u.log.stopping.Load() {
		return 0, errCanceled
	}
	return u.file.ReadAt(p, at)
}
