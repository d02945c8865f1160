package votes

import (
	"errors"
	"io/fs"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment/vfs"
)

// votes.log may be removed, replaced by an older copy, or truncated under a running broker. The
// process does not notice, and keeps writing to an unlinked file, so the next process would find no
// votes or stale ones. But the state in memory is exactly what was acknowledged, because a record
// is applied there only after its sync, and nothing is acknowledged earlier. So a whole new file is
// written from memory, and no replica is lost.
//
// If the process dies before the file is checked, the usual rule applies: without votes, all its
// replicas count as lost.

// Restore checks that the file still exists under its name, rewrites it if not, and reports whether
// it did. It queues with the writes. After an error other than ErrFailed, the next call tries
// again.
func (v *File) Restore() (bool, error) {
	call := &restoreCall{done: make(chan struct{})}
	v.mu.Lock()
	switch {
	case v.failed != nil:
		defer v.mu.Unlock()
		return false, v.failed
	case v.closed:
		defer v.mu.Unlock()
		return false, ErrClosed
	}
	v.restores = append(v.restores, call)
	v.mu.Unlock()
	poke(v.wake)
	<-call.done
	return call.restored, call.err
}

// restoreCall is a call of Restore that waits for the writer.
type restoreCall struct {
	done     chan struct{}
	restored bool // readable after done, as is err
	err      error
}

// restore serves the waiting calls of Restore. The writer calls it before storing the next batch,
// which belongs in the new file.
func (v *File) restore() {
	v.mu.Lock()
	calls, failed := v.restores, v.failed
	v.restores = nil
	v.mu.Unlock()
	if len(calls) == 0 {
		return
	}
	restored, err := false, failed
	if err == nil {
		restored, err = v.file.restore(v.groups)
	}
	if errors.Is(err, ErrFailed) {
		v.mu.Lock()
		v.failed = err
		v.mu.Unlock()
	}
	for _, call := range calls {
		call.restored, call.err = restored, err
		close(call.done)
	}
}

// restore rewrites the file if its name now refers to another file, or to none.
func (f *diskFile) restore(groups map[transport.GroupID]groupState) (bool, error) {
	info, err := f.fs.Stat(f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if err == nil && f.info != nil && vfs.SameFile(info, f.info) && info.Size() >= f.capacity {
		return false, nil
	}
	err = f.rewrite(groups)
	return err == nil, err
}

// identify remembers which file now has the name. If Stat fails, the next Restore rewrites the
// file.
func (f *diskFile) identify() {
	f.info = nil
	if info, err := f.fs.Stat(f.path); err == nil {
		f.info = info
	}
}
