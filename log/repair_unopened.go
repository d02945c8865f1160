package log

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Unopened is a log that Open rejected as corrupt. Open needs the header of every frame after the
// checkpoint. If the index still identifies those frames, they can be fetched from peers like any
// others. That matters most when no replica can be opened, each because of different frames.
type Unopened struct {
	log    *Log // without segments
	cause  *CorruptionError
	file   corruptFile
	ownEnd bool // see checkEnd
}

// NewUnopened returns an Unopened for the options and the error of a failed Open.
func NewUnopened(o Options, cause *CorruptionError) (*Unopened, error) {
	o, err := o.withDefaults()
	return &Unopened{log: &Log{options: o, identity: o.Identity}, cause: cause, file: corruptFile{name: cause.File}}, err
}

// Heal is Log.Heal for the segment that Open blamed. If it returns nil, something was repaired and
// the caller should retry Open. After an error the caller may retry Heal.
func (u *Unopened) Heal(ctx context.Context, opts HealOptions) error {
	l, a := u.log, &u.file
	if !a.reported {
		if err := u.verify(ctx, opts); err != nil {
			return err
		}
		if a.reported = true; a.found.Sound() {
			opts.Found(l.damageTo(a.name, u.cause.Detail))
		}
	}
	if len(a.found.Ranges) == 0 {
		return fmt.Errorf("%w: nothing says what %s has held", ErrNoCopy, a.name)
	}
	length, endLost, err := u.checkEnd(opts.Sources)
	if err == nil {
		err = vfs.Room(a.view.FS, a.view.Dir, 2*length)
	}
	if err != nil {
		return err
	}
	m := segment.NewPeerRepair(&a.view.Verifier, &a.found)
	defer m.Close()
	left, err := m.Fetch(a.found.Ranges, opts.Sources)
	if err != nil {
		return l.failHealing(err)
	}
	if len(left) == len(a.found.Ranges) {
		return l.recordUnrepaired(a, left)
	}
	// The new file is in the directory by now. If that is quarantined later, the rename fails.
	if now, err := ReadIdentity(a.view.FS, a.view.Dir); err != nil || matches(l.identity, now) != nil {
		return errors.Join(ErrChanged, err)
	}
	err = l.prepare(ctx, a, m, length, opts)
	a.reported = !errors.Is(err, segment.ErrUnread) // otherwise it is verified again
	if err == nil && endLost {
		err = l.LoseEnd()
	}
	if err == nil {
		err = m.Index()
	}
	if err == nil {
		err = m.Place(true)
	}
	if err != nil {
		return l.failHealing(err)
	}
	return nil
}

// verify finds the corrupt ranges, if the file is a .log file with a readable header.
func (u *Unopened) verify(ctx context.Context, opts HealOptions) error {
	o, a := &u.log.options, &u.file
	base, ours := segment.ParseName(a.name)
	if !ours || a.name != segment.LogName(base) {
		return nil
	}
	header, err := segment.ReadHeader(o.FS, o.Dir, base)
	if segment.Unreadable(err) || errors.Is(err, segment.ErrFormat) {
		return nil
	}
	if err != nil {
		return err
	}
	a.view.Verifier = segment.Verifier{FS: o.FS, Dir: o.Dir, Header: header, Pace: func(segment.Offset, int64) error { return ctx.Err() }}
	if a.view.End, err = segment.LastAnchor(o.FS, o.Dir, header); err != nil {
		return err
	}
	d, err := a.view.Run()
	if err == nil {
		u.log.recordDiagnosis(a, d, opts)
	}
	return err
}

// checkEnd returns the length of the new file, and whether the log's end is lost. Nothing proves
// what follows the last index entry of the last segment, and corruption that reaches that entry may
// continue past it. If nothing follows, acknowledged frames may be missing. If something follows,
// it may come from another log and fit by chance, unless another replica continues with the same
// frame.
func (u *Unopened) checkEnd(sources []segment.Source) (length int64, lost bool, err error) {
	v := &u.file.view
	if v.Header.Seal != nil {
		return v.End.Position, false, nil
	}
	file, err := segment.OpenRemains(v.FS, filepath.Join(v.Dir, u.file.name))
	if err != nil {
		return 0, false, err
	}
	defer file.Close()
	if u.ownEnd || !slices.ContainsFunc(u.file.found.Ranges, func(r segment.Range) bool { return r.To.Position == v.End.Position }) {
		return max(file.Size, v.End.Position), file.Size < v.End.Position, nil
	}
	if ends, err := segment.EndsAt(v.FS, v.Dir, v.Header.BaseOffset, v.End.Position); ends || err != nil {
		return v.End.Position, true, err
	}
	next := make([]byte, segment.HeaderSize)
	if _, err := file.ReadAt(next, v.End.Position); err != nil {
		return 0, false, err
	}
	want := segment.Want{Index: v.End.Index, Offset: v.End.Offset, Chain: [2]uint32{v.End.Chain, segment.Chained(v.End.Chain, next)}}
	if u.ownEnd = slices.ContainsFunc(sources, func(source segment.Source) bool { return want.Met(source(want)) }); !u.ownEnd {
		return 0, false, fmt.Errorf("%w: nothing says whose the end of %s is", ErrNoCopy, u.file.name)
	}
	return file.Size, false, nil
}

// LoseEnd durably records that acknowledged entries may be missing at the end of the log; see
// Recovery.Lost. Only the caller of Open may call it, before the log is shared.
func (l *Log) LoseEnd() error {
	l.recovery.Lost = true
	if err := MarkEndLost(l.options.FS, l.options.Dir); err != nil {
		return l.fail("note that the end is lost", asNoSpace(err))
	}
	return nil
}

// MarkEndLost is Log.LoseEnd for a directory whose log is not open.
func MarkEndLost(fsys vfs.FS, dir string) error {
	// By rename, because an existing name may not be durable.
	if err := placeEmpty(fsys, filepath.Join(dir, lostName)); err != nil {
		return err
	}
	return hideNoSpace(fsys.SyncDir(dir))
}

// ReadUnopenedForRepair is Log.ReadForRepair for a directory whose log is not open. It needs no
// manifest.
func ReadUnopenedForRepair(fsys vfs.FS, dir string, w segment.Want) []byte {
	names, _ := fsys.List(dir) // on any failure there is nothing to return
	for _, name := range slices.Backward(names) {
		base, ours := segment.ParseName(name)
		if !ours || name != segment.LogName(base) || base > w.Offset {
			continue
		}
		header, err := segment.ReadHeader(fsys, dir, base)
		if err != nil {
			return nil
		}
		if !startsAfter(header, w) {
			frames, _ := segment.SalvageUnopened(fsys, dir, header, w)
			return frames
		}
	}
	return nil
}
