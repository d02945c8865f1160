package journal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	dataDir   = "/data"
	testFiles = busyFiles + 1
	smallRing = 24 // sectors, so that the ring wraps and fills
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func nameOf(i int) string {
	return filepath.Join(dataDir, "topics", "t", fmt.Sprintf("%d-%s", i, segment.TopicID{1}), segment.LogName(0))
}

// contents is what each file holds.
type contents map[string][]byte

// rig is a journal with some segment files, and a model of what they hold.
type rig struct {
	*testing.T
	disk    *crashfs.FS
	journal *Journal
	fsys    vfs.FS
	rng     *rand.Rand
	files   [testFiles]vfs.File
	ends    [testFiles]int // where the next append goes
	model   contents
	fatal   error
}

func newRig(t *testing.T, seed, capacity uint64) *rig {
	r := &rig{T: t, disk: crashfs.New(int64(seed)), rng: rand.New(rand.NewPCG(seed, 0)), model: contents{}}
	mount := r.disk.Mount()
	node, err := datadir.Open(mount, dataDir, 1)
	must(t, err)
	must(t, node.RaiseLevel(metadata.MinLevel))
	r.journal = New(Config{FS: mount, Node: node, Failed: func(err error) { r.fatal = err }, capacity: capacity})
	r.fsys = r.journal.Wrap(mount)
	for i := range r.files {
		must(t, r.create(i))
	}
	return r
}

// busyRig returns a rig in which every file has a record.
func busyRig(t *testing.T, seed, capacity uint64) *rig {
	r := newRig(t, seed, capacity)
	for i := range 2 * testFiles {
		must(t, r.append(i%testFiles, 100))
	}
	return r
}

func (r *rig) random(n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(1 + r.rng.IntN(255))
	}
	return data
}

func (r *rig) create(i int) (err error) {
	r.model[nameOf(i)], r.ends[i] = []byte{}, 0
	if err := datadir.MakeDir(r.fsys, filepath.Dir(nameOf(i))); err != nil {
		return err
	}
	if r.files[i], err = r.fsys.Create(nameOf(i)); err != nil {
		return err
	}
	return errors.Join(r.files[i].Sync(), r.fsys.SyncDir(filepath.Dir(nameOf(i))))
}

// resize gives the model of a file a length, in a copy.
func (r *rig) resize(i, length int) []byte {
	resized := make([]byte, length)
	copy(resized, r.model[nameOf(i)])
	r.model[nameOf(i)] = resized
	return resized
}

func (r *rig) write(i, at, n int) error {
	data := r.random(n)
	copy(r.resize(i, max(len(r.model[nameOf(i)]), at+n))[at:], data)
	r.ends[i] = max(r.ends[i], at+n)
	_, err := r.files[i].WritevAt([][]byte{data[:n/2], data[n/2:]}, int64(at))
	return err
}

func (r *rig) append(i, n int) error {
	if err := r.write(i, r.ends[i], n); err != nil {
		return err
	}
	return r.files[i].Sync()
}

// step makes one random change durable.
func (r *rig) step() error {
	i := r.rng.IntN(testFiles)
	name, end := nameOf(i), r.ends[i]
	sync := func() error { return r.files[i].Sync() }
	reopen := func() (err error) {
		if err = r.files[i].Close(); err == nil {
			r.files[i], err = r.fsys.Open(name)
		}
		return err
	}
	var calls []func() error
	then := func(next ...func() error) { calls = append(calls, next...) }
	switch r.rng.IntN(24) {
	case 0: // too large for the journal
		then(func() error { return r.append(i, maxWrite+1) })
	case 1:
		then(func() error { return r.write(i, max(end-50, 0), 80) }, sync)
	case 2:
		r.ends[i] = max(end-r.rng.IntN(150), 0)
		r.resize(i, r.ends[i])
		then(func() error { return r.files[i].Truncate(int64(r.ends[i])) }, sync)
	case 3: // as healing and compaction do
		r.model[name], r.ends[i] = r.random(end), end
		then(func() error { return vfs.WriteFile(r.fsys, name, r.model[name]) }, reopen)
	case 4: // as with a replica that is replaced
		then(r.files[i].Close, func() error { return r.fsys.RemoveAll(filepath.Dir(name)) },
			func() error { return r.fsys.SyncDir(filepath.Dir(filepath.Dir(name))) }, func() error { return r.create(i) })
	case 5:
		then(reopen)
	case 6:
		then(r.journal.checkpoint)
	case 7, 8:
		length := len(r.model[name])
		r.resize(i, length+2000)
		then(func() error { return r.files[i].Preallocate(int64(length), 2000) }, func() error { return r.append(i, 60) })
	case 9:
		then(func() error { return r.write(i, end, 30) }, func() error { return r.append(i, 30) })
	default:
		then(func() error { return r.append(i, 1+r.rng.IntN(1200)) })
	}
	for _, call := range calls {
		if err := call(); err != nil {
			return err
		}
	}
	return nil
}

// replay does what a start does with the journal.
func replay(disk *crashfs.FS) error {
	mount := disk.Mount()
	node, err := datadir.Inspect(mount, dataDir)
	if err != nil {
		return err
	}
	return errors.Join(Replay(node, mount, slog.New(slog.DiscardHandler)), node.Close())
}

// compare returns an error unless each byte of each file is as before or as after.
func compare(fsys vfs.FS, before, after contents) error {
	for name, want := range after {
		got, err := vfs.ReadFile(fsys, name, 1<<30)
		old := before[name]
		switch {
		case errors.Is(err, fs.ErrNotExist) && len(want) == 0: // it is being replaced
			continue
		case err != nil:
			return err
		case bytes.Equal(got, want) || bytes.Equal(got, old):
			continue
		case bytes.Equal(old, want) || len(got) < min(len(old), len(want)) || len(got) > max(len(old), len(want)):
			return fmt.Errorf("%s differs: it has %d bytes, and had %d and then %d", name, len(got), len(old), len(want))
		}
		at := func(data []byte, i int) byte { return cmp.Or(data[min(i, len(data)):min(i+1, len(data))]...) }
		for i, b := range got {
			if b != at(old, i) && b != at(want, i) {
				return fmt.Errorf("%s differs at byte %d", name, i)
			}
		}
	}
	return nil
}

// markedLost counts the replicas whose end is marked as lost.
func markedLost(fsys vfs.FS) (n int) {
	for i := range testFiles {
		if _, err := fsys.Stat(filepath.Join(filepath.Dir(nameOf(i)), "end.lost")); err == nil {
			n++
		}
	}
	return n
}

// requireReplayed replays a disk, and requires that no crash can take the result away.
func requireReplayed(t *testing.T, where string, disk *crashfs.FS, before, after contents) {
	t.Helper()
	if err := replay(disk); err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	if err := compare(disk, before, after); err != nil || markedLost(disk) > 0 {
		t.Fatalf("%s: %v, %d replicas on probation", where, err, markedLost(disk))
	}
}

// crashed returns a copy of the disk after a power cut.
func (r *rig) crashed() *crashfs.FS {
	disk := r.disk.Clone(1)
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	return disk
}

func (r *rig) snapshot() contents { return maps.Clone(r.model) }
