package journal

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// syncsOf returns how often run syncs the journal, and how often the segments.
func (r *rig) syncsOf(run func()) [2]int {
	trace := r.disk.Trace()
	run()
	trace.Stop()
	return [2]int{trace.Count(crashfs.OpSync, filepath.FromSlash("/journal")), trace.Count(crashfs.OpSync, ".log")}
}

func TestWhatArrivesDuringASyncSharesTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := busyRig(t, 1, 0)
		must(t, r.journal.ring.grow(maxGrowth)) // which takes a sync of its own
		got := r.syncsOf(func() {
			disk := make(chan struct{})
			r.disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: "/journal", Stall: disk})
			var syncs sync.WaitGroup
			for i, file := range r.files {
				must(t, r.write(i, r.ends[i], 500))
				syncs.Go(func() {
					if err := file.Sync(); err != nil {
						t.Error(err)
					}
				})
				synctest.Wait()
			}
			close(disk)
			syncs.Wait()
		})
		if got != [2]int{2, 0} {
			t.Errorf("%d files took %v syncs of the journal and of their own", testFiles, got)
		}
		requireReplayed(t, "after both", r.crashed(), r.model, r.model)
	})
}

func TestFilesSyncThemselves(t *testing.T) {
	for why, c := range map[string]struct {
		files, size int
		free        int64
	}{
		"few files":        {busyFiles - 1, 100, -1},
		"large writes":     {testFiles, maxWrite + 1, -1},
		"a volume is full": {testFiles, 100, 64 << 20},
	} {
		r := newRig(t, 1, 0)
		r.disk.SetFree(c.free)
		got := r.syncsOf(func() {
			for i := range 12 {
				must(t, r.append(i%c.files, c.size))
			}
		})
		if _, err := r.disk.Stat(dataDir + "/journal"); got != [2]int{0, 12} || !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: syncs %v, journal: %v", why, got, err)
		}
	}
}

// On a file system that copies on write, even a write into the file's own space may find none.
func TestCommitWithoutSpace(t *testing.T) {
	r := busyRig(t, 1, smallRing)
	must(t, r.journal.ring.grow(smallRing))
	r.disk.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathEnds: "/journal", Err: vfs.ErrNoSpace, Short: true})
	must(t, r.append(0, 900))
	for range 60 {
		must(t, r.step())
		requireReplayed(t, "after the failed write", r.crashed(), r.model, r.model)
	}
	must(t, r.fatal)
}

func TestCheckpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := busyRig(t, 1, smallRing)
		go r.journal.Run(t.Context())
		requireEmpty := func(when string) {
			t.Helper()
			synctest.Wait()
			if err := compare(r.crashed(), r.model, r.model); err != nil || r.journal.ring.start.Load() != r.journal.ring.next.Load() {
				t.Fatalf("%s the files still need the journal: %v", when, err)
			}
		}
		<-time.After(maxAge)
		requireEmpty("after a while")
		must(t, r.append(0, smallRing/2*sectorBytes))
		requireEmpty("at half of the ring")
		if got := r.syncsOf(func() { <-time.After(time.Hour) }); got != [2]int{} {
			t.Errorf("an idle journal syncs: %v", got)
		}
	})
}

func TestCloseLeavesNoJournal(t *testing.T) {
	r := busyRig(t, 1, 0)
	must(t, r.journal.Close())
	if _, err := r.disk.Stat(dataDir + "/journal"); !errors.Is(err, fs.ErrNotExist) || r.journal.config.Node.State().Journal {
		t.Errorf("the journal is there or marked: %v", err)
	}
	must(t, compare(r.crashed(), r.model, r.model))
}

// An operator removes a replica's directory while the broker runs, and the broker makes a new one.
func TestNameIsUsedAgain(t *testing.T) {
	r := busyRig(t, 1, 0)
	old := r.files[0]
	must(t, r.disk.RemoveAll(filepath.Dir(nameOf(0))))
	must(t, r.create(0))
	for range 2 {
		_, err := old.WriteAt([]byte("old"), 1000)
		must(t, errors.Join(err, old.Sync()))
	}
	requireReplayed(t, "the new file", r.crashed(), r.model, r.model)
}

func TestAuditSeesWhatAStartWillFind(t *testing.T) {
	disk, model := func() (*crashfs.FS, contents) { r := busyRig(t, 1, 0); return r.crashed(), r.model }()
	changes := disk.Count(crashfs.OpWrite)
	found, replayed := Audit(disk, dataDir)
	must(t, compare(replayed, model, model))
	if len(found.Findings) > 0 || found.Files != 1 || disk.Count(crashfs.OpWrite) != changes {
		t.Errorf("found %+v, or wrote", found)
	}
}

// A file system that ignores case lists the replicas of topic t under T, if that topic came first.
func TestAuditOfADirectoryInAnotherCase(t *testing.T) {
	r := busyRig(t, 1, 0)
	disk := r.crashed()
	must(t, disk.Rename(dataDir+"/topics/t", dataDir+"/topics/T"))

	listed := contents{}
	for name, content := range r.model {
		listed[strings.Replace(name, filepath.FromSlash("/t/"), filepath.FromSlash("/T/"), 1)] = content
	}

	_, replayed := Audit(disk, dataDir)
	must(t, compare(replayed, listed, listed))
}

// Whatever a commit holds, a replay stays within the replicas' directories.
func FuzzRecords(f *testing.F) {
	f.Add(appendRelease(appendWrite(nil, "t/0/0.log", write{9, 3, []byte("abc")}), "t/1/0.log"))
	f.Add(appendWrite(nil, "../../0.log", write{9, 3, []byte("abc")}))
	f.Fuzz(func(t *testing.T, records []byte) {
		h := header{capacity: 8}
		all, _ := scan(append(appendSectors(h.encode(), records, 0), blankSectors(1)...), h)
		for name, writes := range all {
			if len(name) == 0 || name[0] == '/' || path.Clean("x/" + name)[:2] != "x/" || writes[0].position < 0 {
				t.Errorf("%q: %+v", name, writes)
			}
		}
	})
}

// An operator verifies a replica from within its directory.
func TestAuditByRelativePaths(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "topics", "t", "0")
	must(t, os.MkdirAll(dir, 0o755))
	t.Chdir(dir)
	must(t, os.WriteFile("0.log", nil, 0o644))
	replayed := replayedFS{vfs.OS(), topicsPrefix("../../.."), writes{"t/0/0.log": {{data: []byte("abc")}}}}
	if got, err := vfs.ReadFile(replayed, "0.log", 10); string(got) != "abc" {
		t.Errorf("read %q, %v", got, err)
	}
}

func TestGrowthTakesNoSyncOfItsOwn(t *testing.T) {
	r := busyRig(t, 1, defaultCapacity)
	appendRounds := func(n int) {
		for i := range n {
			must(t, r.append(i%busyFiles, 8<<10))
		}
	}
	appendRounds(recentSyncs)
	if syncs := r.syncsOf(func() { appendRounds(100) }); syncs[0]+syncs[1] != 100 {
		t.Errorf("100 appends took %v syncs", syncs)
	}
	requireReplayed(t, "after the growth", r.crashed(), r.snapshot(), r.snapshot())
}
