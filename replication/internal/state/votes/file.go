package votes

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/state/witness"
	"github.com/millrace/millrace/segment/vfs"
)

// Sizes of the votes file, in bytes.
const (
	// minCapacity is the minimum preallocation, for the file and for the spare file each.
	minCapacity = 1 << 19
	// minRewrite is the least that is written before the file is replaced.
	minRewrite = minCapacity / 2
	// rewriteFactor is the multiple of its live size at which a file is replaced. Twice that is
	// preallocated, in case there is no space for a new file.
	rewriteFactor = 4
	// retryRewrite is how much is written before a replacement that had no
	// space is tried again.
	retryRewrite = maxRoundSize
)

// The suffixes of the files next to the votes file.
const (
	// newSuffix marks the file that is about to replace it. A crash can leave one behind; it never
	// holds acknowledged data.
	newSuffix = ".new"
	// spareSuffix marks a preallocated file of zeros that replaces it on a full disk. Each process
	// recreates it.
	spareSuffix = ".spare"
	// TornSuffix marks a copy of an uncertain end that was truncated. It is never removed.
	TornSuffix = ".torn"
)

// Open opens the votes file, creating it if needed, recovers it after a crash, and replaces it by a
// fresh copy. It returns a *CorruptionError, and leaves the file untouched, if no crash explains a
// bad part or if the file is older than its witness. The directory must exist, and only one File at
// a time may have the file open.
func Open(fsys vfs.FS, path string) (*File, error) {
	data, content, err := read(fsys, path)
	if err != nil {
		return nil, err
	}
	if content.tail == endsUncertain {
		if err := doubtAll(fsys, path, data[content.end:], content.groups); err != nil {
			return nil, fmt.Errorf("keep the uncertain end of the file of votes: %w", err)
		}
	}
	file := &diskFile{fs: fsys, path: path, mark: content.mark}
	for file.mark.Owner == 0 {
		file.mark.Owner = rand.Uint64()
	}
	// A crash may have left half a new file in the spare one, and its space may be
	// all there is.
	if err := fsys.Remove(path + spareSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("open the file of votes: %w", err)
	}
	err = file.rewrite(content.groups)
	if errors.Is(err, vfs.ErrNoSpace) && !errors.Is(err, ErrFailed) && data != nil && content.tail == endsClean {
		err = file.reuse(data, content)
	}
	if err != nil {
		return nil, fmt.Errorf("open the file of votes: %w", errors.Join(err, file.close()))
	}
	v := &File{
		path: path, groups: content.groups, file: file,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{}),
	}
	go v.write()
	return v, nil
}

// doubtAll copies an uncertain end into a separate file, and marks all groups as in doubt.
func doubtAll(fsys vfs.FS, path string, end []byte, groups map[transport.GroupID]groupState) error {
	name := path + TornSuffix
	for i := 1; ; i++ {
		if _, err := fsys.Stat(name); errors.Is(err, fs.ErrNotExist) {
			break
		} else if err != nil {
			return err
		}
		name = path + TornSuffix + "." + strconv.Itoa(i)
	}
	if err := vfs.WriteFile(fsys, name, end[:min(len(end), maxRoundSize)]); err != nil {
		return err
	}
	for group, state := range groups {
		state.doubt = true
		groups[group] = state
	}
	return nil
}

// write is the writer goroutine.
func (v *File) write() {
	defer close(v.stopped)
	for {
		select {
		case <-v.wake:
			v.linger()
			v.restore()
			v.flush()
		case <-v.stop: // closed: nothing is added any more
			v.restore()
			for v.flush() {
			}
			return
		}
	}
}

// A round of manyRecords shows that many groups are electing. The next one then waits lingerTime for
// more records, because each round costs a block and a sync.
const (
	manyRecords = 5
	lingerTime  = 5 * time.Millisecond
)

// linger waits until the next round may begin.
func (v *File) linger() { time.Sleep(time.Until(v.nextRound)) }

// flush stores the batch that waits, and reports whether there was one.
func (v *File) flush() bool {
	v.mu.Lock()
	batch := v.next
	v.next, v.writing = nil, batch
	failed := v.failed
	v.mu.Unlock()
	if batch == nil {
		return false
	}
	err := failed
	if err == nil {
		begun := time.Now()
		err = v.file.store(batch.records, v.groups)
		v.notePace(time.Since(begun))
		if len(batch.records) >= manyRecords {
			v.nextRound = begun.Add(lingerTime)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.writing = nil
	if err == nil {
		for _, r := range batch.records {
			applyRecord(v.groups, r)
		}
		close(batch.done)
		return true
	}
	if !errors.Is(err, vfs.ErrNoSpace) || errors.Is(err, ErrFailed) {
		err = finalError("store votes", err)
		v.failed = err
	}
	batch.err = err
	close(batch.done)
	if next := v.next; next != nil { // it was based on the failed batch
		v.next = nil
		next.err = err
		close(next.done)
	}
	return true
}

// diskFile is the open file and where it ends. One goroutine uses it.
type diskFile struct {
	fs   vfs.FS
	path string

	file         vfs.File
	end          int64        // where the next round goes
	sequence     uint64       // of the next round
	mark         witness.Mark // of the last round
	capacity     int64        // preallocated bytes
	rewriteAt    int64        // an end at which the file should be replaced
	partialWrite bool         // a write had no space and may have left half a round at end
	info         fs.FileInfo  // of the open file, see restore; may be nil

	spare         vfs.File // only zeros, as this process made it; nil for none
	spareCapacity int64    // its preallocated bytes
}

// store writes one round and syncs it. After vfs.ErrNoSpace nothing was stored, and later calls may
// succeed. After any other error the file must not be used.
func (f *diskFile) store(records []record, groups map[transport.GroupID]groupState) error {
	var encoded []byte
	for _, r := range records {
		encoded = r.append(encoded)
	}
	round := appendRound(nil, f.sequence, encoded)
	full := f.end+int64(len(round)) > f.capacity
	if full || f.partialWrite || f.end >= f.rewriteAt {
		err := f.rewrite(groups)
		switch {
		case err == nil:
			round = appendRound(round[:0], f.sequence, encoded)
		case full || f.partialWrite || !errors.Is(err, vfs.ErrNoSpace) || errors.Is(err, ErrFailed):
			return err
		default: // there is room left in the old file
			f.rewriteAt = f.end + retryRewrite
		}
	}
	if _, err := f.file.WriteAt(round, f.end); err != nil {
		f.partialWrite = true
		return fmt.Errorf("write votes: %w", err)
	}
	if err := f.file.Sync(); err != nil {
		return finalError("sync votes", err)
	}
	f.end += int64(len(round))
	f.sequence++
	f.mark.Writes++
	return witness.Write(f.fs, witnessOf(f.path), f.mark)
}

// finalError wraps err in ErrFailed, so that a failed sync or rename never passes for a mere full
// disk: what is durable is no longer known.
func finalError(what string, err error) error {
	if errors.Is(err, ErrFailed) {
		return err
	}
	return fmt.Errorf("%w: %s: %w", ErrFailed, what, err)
}

// rewrite replaces the file by one with only the live records. After vfs.ErrNoSpace the old file is
// unchanged and still in use.
func (f *diskFile) rewrite(groups map[transport.GroupID]groupState) error {
	data, sequence := encodeFile(groups, f.mark)
	size := int64(len(data))
	name, file, capacity, err := f.replacement(data)
	if err != nil {
		return fmt.Errorf("replace votes: %w", err)
	}
	if err := f.fs.Rename(name, f.path); err != nil {
		return errors.Join(finalError("replace votes", err), file.Close())
	}
	if err := f.fs.SyncDir(filepath.Dir(f.path)); err != nil {
		return errors.Join(finalError("replace votes", err), file.Close())
	}
	old := f.file
	f.file, f.end, f.sequence, f.capacity, f.partialWrite = file, size, sequence, capacity, false
	f.identify()
	f.rewriteAt = max(minRewrite, rewriteFactor*size)
	if old != nil {
		if err := old.Close(); err != nil {
			return finalError("close the replaced votes", err)
		}
	}
	f.makeSpare()
	return nil
}

// replacement returns a synced file with this content, under a temporary name: a new file, or the
// spare if there is no space for one.
func (f *diskFile) replacement(data []byte) (name string, file vfs.File, capacity int64, err error) {
	name, capacity = f.path+newSuffix, max(minCapacity, 2*rewriteFactor*int64(len(data)))
	file, err = f.create(name, capacity)
	if err == nil {
		err = f.fill(name, file, data)
	}
	if f.spare == nil || !errors.Is(err, vfs.ErrNoSpace) || int64(len(data)+maxRoundSize) > f.spareCapacity {
		return name, file, capacity, err
	}
	name, file = f.path+spareSuffix, f.spare
	f.spare = nil
	return name, file, f.spareCapacity, f.fill(name, file, data)
}

// create makes a file of zeros, or leaves nothing behind.
func (f *diskFile) create(name string, capacity int64) (vfs.File, error) {
	if err := f.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file, err := f.fs.Create(name)
	if err != nil {
		return nil, err
	}
	if err := file.Preallocate(0, capacity); err != nil {
		return nil, errors.Join(err, file.Close(), f.fs.Remove(name))
	}
	return file, nil
}

// fill writes and syncs a new file's content, or removes the file.
func (f *diskFile) fill(name string, file vfs.File, data []byte) error {
	_, err := file.WriteAt(data, 0)
	if err == nil {
		err = file.Sync()
	}
	if err != nil {
		return errors.Join(err, file.Close(), f.fs.Remove(name))
	}
	return nil
}

// makeSpare keeps a spare file as large as the current one. On a full disk it uses the space that
// the replaced file has just freed. If another writer took that first, the next replacement tries
// again. Nothing depends on the spare until it is written and synced, so errors are ignored.
func (f *diskFile) makeSpare() {
	if f.spare != nil {
		if f.spareCapacity >= f.capacity {
			return
		}
		_ = f.spare.Close()
		f.spare = nil
	}
	if file, err := f.create(f.path+spareSuffix, f.capacity); err == nil {
		f.spare, f.spareCapacity = file, f.capacity
	}
}

// encodeFile returns a whole file, all of it settled, and the sequence of the round after it.
func encodeFile(groups map[transport.GroupID]groupState, mark witness.Mark) (data []byte, sequence uint64) {
	var rounds, encoded []byte
	sequence = 1
	flush := func() {
		rounds = appendRound(rounds, sequence, encoded)
		encoded = encoded[:0]
		sequence++
	}
	for _, r := range liveRecords(groups) {
		if roundHeaderSize+len(encoded)+r.size() > maxRoundSize {
			flush()
		}
		encoded = r.append(encoded)
	}
	if len(encoded) > 0 {
		flush()
	}
	return append(appendHeader(nil, int64(blockSize+len(rounds)), mark), rounds...), sequence
}

// reuse continues with the old file when there is no space for a new one. It rewrites the last
// round of the previous process: if that sync failed, another sync alone would not make it durable.
func (f *diskFile) reuse(data []byte, content content) error {
	file, err := f.fs.Open(f.path)
	if err != nil {
		return err
	}
	f.file, f.end, f.sequence, f.mark = file, content.end, content.next, content.mark
	f.capacity, f.rewriteAt = int64(len(data)), content.end+retryRewrite
	f.identify()
	end := min(content.end, f.capacity)
	last := max(0, end-maxRoundSize) // each round before the last was synced
	if _, err := file.WriteAt(data[last:end], last); err != nil {
		return finalError("write votes again", err)
	}
	if err := file.Sync(); err != nil {
		return finalError("sync votes", err)
	}
	return nil
}

// close closes the files that are open.
func (f *diskFile) close() error {
	var errs []error
	for _, file := range []vfs.File{f.file, f.spare} {
		if file != nil {
			errs = append(errs, file.Close())
		}
	}
	return errors.Join(errs...)
}
