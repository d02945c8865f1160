package replicastore

import (
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

func TestSplitCreated(t *testing.T) {
	failure := errors.New("made up")
	assignments := func(indexes ...uint64) (list []datadir.Assignment) {
		for _, i := range indexes {
			list = append(list, datadir.Assignment{Topic: &metadata.Topic{Index: i}})
		}
		return list
	}
	for name, row := range map[string]struct {
		known   uint64
		created []uint64
		failed  []int // positions in created
		made    []uint64
		index   uint64
		unmade  []uint64
	}{
		"all":                           {0, []uint64{3, 5}, nil, []uint64{3, 5}, 5, nil},
		"none":                          {2, []uint64{3, 5}, []int{0, 1}, nil, 2, nil},
		"the last":                      {0, []uint64{3, 5}, []int{1}, []uint64{3}, 3, nil},
		"the first":                     {0, []uint64{3, 5}, []int{0}, []uint64{5}, 5, []uint64{3}},
		"one of a topic's replicas":     {0, []uint64{3, 3, 5}, []int{1}, []uint64{5}, 5, []uint64{3}},
		"an old one again":              {9, []uint64{3, 12}, []int{0}, []uint64{12}, 12, []uint64{3}},
		"an old one at last, not other": {9, []uint64{3, 7}, []int{1}, []uint64{3}, 9, []uint64{7}},
		"an old one at last":            {9, []uint64{7}, nil, []uint64{7}, 9, nil},
	} {
		t.Run(name, func(t *testing.T) {
			errs := make([]error, len(row.created))
			for _, i := range row.failed {
				errs[i] = failure
			}
			list, index, unmade := splitCreated(row.known, assignments(row.created...), errs)
			var made []uint64
			for _, a := range list {
				made = append(made, a.Topic.Index)
			}
			if !slices.Equal(made, row.made) || index != row.index || !slices.Equal(unmade, row.unmade) {
				t.Errorf("made %v, index %d, unmade %v, want %v, %d, %v", made, index, unmade, row.made, row.index, row.unmade)
			}
		})
	}
	var indexes []uint64
	for i := range uint64(2 * (datadir.MaxUnmade + 10)) {
		indexes = append(indexes, i+1)
	}
	errs := make([]error, len(indexes))
	for i := range errs {
		if i%2 == 0 {
			errs[i] = failure
		}
	}
	made, index, unmade := splitCreated(0, assignments(indexes...), errs)
	if len(unmade) != datadir.MaxUnmade || len(made) != datadir.MaxUnmade || index != unmade[datadir.MaxUnmade-1]+1 {
		t.Errorf("of too many that failed %d are named, %d others are made, up to %d", len(unmade), len(made), index)
	}
}

// emptyStore returns a Store on an empty disk, with only what clearing a directory needs.
func emptyStore() (*Store, *crashfs.FS) {
	disk := crashfs.New(1)
	return New(Config{FS: disk, DataDir: "/data"}), disk
}

func countQuarantined(t *testing.T, s *Store) int {
	t.Helper()
	names, err := s.config.FS.List(s.quarantineDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return len(names)
}

// The directory of a new replica may hold what a crash left of that replica, which is removed, or
// something else, which is quarantined.
func TestClearDir(t *testing.T) {
	s, disk := emptyStore()
	topic := &metadata.Topic{Name: "orders", ID: segment.TopicID{7}}
	own, other := metadata.Replica{Node: 1, Incarnation: 40}, metadata.Replica{Node: 1, Incarnation: 41}
	l, err := log.Create(log.Options{FS: disk, Dir: "/model", SegmentBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler),
		Identity: log.Identity{Cluster: "cluster", Topic: topic.Name, TopicID: topic.ID, Incarnation: own.Incarnation}})
	testutil.Must(t, err)
	testutil.Must(t, l.Close())
	manifest, err := vfs.ReadFile(disk, "/model/manifest", 1<<20)
	testutil.Must(t, err)
	data := append(make([]byte, 30), 1)
	for name, row := range map[string]struct {
		files   map[string][]byte
		replica metadata.Replica
		kept    int
	}{
		"nothing":                    {nil, own, 0},
		"an empty directory":         {map[string][]byte{}, own, 0},
		"no manifest, an empty log":  {map[string][]byte{"/00000000000000000000.log": make([]byte, 4096)}, own, 0},
		"no manifest, and records":   {map[string][]byte{"/00000000000000000000.log": data}, own, 1},
		"this very replica":          {map[string][]byte{"/manifest": manifest, "/00000000000000000000.log": nil}, own, 0},
		"this very replica, corrupt": {map[string][]byte{"/manifest": manifest, "/00000000000000000000.log": data}, own, 1},
		"another replica":            {map[string][]byte{"/manifest": manifest}, other, 1},
		"an unreadable manifest":     {map[string][]byte{"/manifest": data}, own, 1},
	} {
		before := countQuarantined(t, s)
		a := datadir.Assignment{Topic: topic, Partition: 7, Replica: row.replica}
		if row.files != nil {
			testutil.Must(t, disk.MkdirAll(s.Dir(a)))
		}
		for file, content := range row.files {
			testutil.Must(t, vfs.WriteFile(disk, s.Dir(a)+file, content))
		}
		testutil.Must(t, s.clearDir(a))
		if _, err := disk.Stat(s.Dir(a)); err == nil {
			t.Errorf("%s: it is still there", name)
		}
		if kept := countQuarantined(t, s) - before; kept != row.kept {
			t.Errorf("%s: %d directories are quarantined, want %d", name, kept, row.kept)
		}
	}
}

// A directory without a manifest, whose segment the disk cannot read, must not count as empty.
func TestUnreadableDirIsQuarantined(t *testing.T) {
	s, disk := emptyStore()
	a := datadir.Assignment{Topic: &metadata.Topic{Name: "orders", ID: segment.TopicID{7}}, Partition: 7}
	testutil.Must(t, disk.MkdirAll(s.Dir(a)))
	testutil.Must(t, vfs.WriteFile(disk, s.Dir(a)+"/00000000000000000000.log", append(make([]byte, 30), 1)))
	disk.Inject(crashfs.Fault{Op: crashfs.OpRead, PathContains: "/7-", Err: syscall.EIO, Repeat: true})
	testutil.Must(t, s.clearDir(a))
	if countQuarantined(t, s) != 1 {
		t.Error("it was removed")
	}
}
