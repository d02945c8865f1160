package votes

import (
	"errors"
	"io/fs"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs"
)

// Somebody removes votes.log under a running broker, replaces it by an older copy, or
// cuts it. The process notices nothing: it goes on writing into a file without a name, and
// the next one would find no votes, or old ones. What is in memory is right, though: it is
// exactly what was promised, since a record gets there only after its sync and nothing is
// promised before. So a whole new file is written from it, and no replica is lost.
//
// A process that dies before the file is looked at leaves what the others make of it:
// without votes, all its replicas count as lost (lost.go).

// Restore looks whether the file is still there under its name, and writes it anew if not;
// true if it did. It waits for its turn among those that store something. After an error
// that is not ErrFailed the next call tries again.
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

// restore answers the calls of Restore. The writer calls it, before it stores what waits:
// that belongs into the new file.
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

// restore writes the file anew if its name stands for another one, or for none.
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

// identify remembers which file has just got the name. Without an answer the next look
// writes it once more.
func (f *diskFile) identify() {
	f.info = nil
	if info, err := f.fs.Stat(f.path); err == nil {
		f.info = info
	}
}
