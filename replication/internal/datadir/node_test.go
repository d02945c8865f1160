package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// onBoot opens the folder as a process of one boot of the machine would.
func onBoot(t *testing.T, fs *crashfs.FS, boot string) *Node {
	t.Helper()
	n, err := OpenInBoot(fs.Mount(), "/var/lib/data", 3, boot)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestNodeKeepsItsIdentity(t *testing.T) {
	fs := crashfs.New(1)
	n := onBoot(t, fs, "boot-1")
	first := n.Incarnation()
	if n.ID() != 3 || first == 0 || n.ClusterID() != "" || n.Starts() != 1 || n.SameBoot() || n.CleanStop() || n.MetadataIndex() != 0 {
		t.Fatalf("a new folder: %+v", n.State())
	}
	peers := []Peer{{2, 0xabc, "host2:1", 4, 9}}
	for _, err := range []error{n.BecomeMember("C1", peers), n.RaiseMetadataIndex(9, nil), n.RaiseMetadataIndex(4, nil), n.RaiseStarts(), n.RecordBoot()} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if id := n.Identity(); id.Node != 3 || id.Incarnation != first || id.Cluster != "C1" {
		t.Errorf("identity %+v", id)
	}
	fs.Crash(crashfs.CrashOptions{}) // nothing of it may be lost
	_ = n.Close()
	n = onBoot(t, fs, "boot-1")
	want := NodeFile{Node: 3, Incarnation: first, Cluster: "C1", Member: true, Boot: "boot-1", MetadataIndex: 9, Starts: 3, StartUnused: true, Peers: peers}
	if diff := cmp.Diff(want, n.State()); diff != "" {
		t.Errorf("after a crash (-want +got):\n%s", diff)
	}
	if !n.SameBoot() || n.CleanStop() {
		t.Errorf("same boot %v, clean %v after a crash of the process", n.SameBoot(), n.CleanStop())
	}
}

// TestBootCountsOnceRecovered: a process that is killed while it recovers what a
// power cut left must not make the next start believe that there was none.
func TestBootCountsOnceRecovered(t *testing.T) {
	fs := crashfs.New(1)
	testutil.Must(t, onBoot(t, fs, "boot-1").RecordBoot())
	fs.Crash(crashfs.CrashOptions{})
	if n := onBoot(t, fs, "boot-2"); n.SameBoot() {
		t.Fatal("another boot counts as the same")
	}
	fs.Crash(crashfs.CrashOptions{}) // before RecordBoot
	n := onBoot(t, fs, "boot-2")
	if n.SameBoot() {
		t.Error("a boot counts in which nothing was recovered yet")
	}
	testutil.Must(t, n.RecordBoot())
	fs.Crash(crashfs.CrashOptions{})
	if n = onBoot(t, fs, "boot-2"); !n.SameBoot() {
		t.Error("the boot was not recorded")
	}
}

// TestCleanStopMark: the mark counts once. It is gone, durably, as soon as a
// process uses the folder.
func TestCleanStopMark(t *testing.T) {
	fs := crashfs.New(1)
	n := onBoot(t, fs, "boot-1")
	if err := errors.Join(n.MarkClean(), n.Close()); err != nil {
		t.Fatal(err)
	}
	n = onBoot(t, fs, "boot-2")
	if !n.CleanStop() || n.SameBoot() {
		t.Errorf("clean %v, same boot %v", n.CleanStop(), n.SameBoot())
	}
	fs.Crash(crashfs.CrashOptions{})
	_ = n.Close()
	if n = onBoot(t, fs, "boot-3"); n.CleanStop() {
		t.Error("the mark of an earlier stop survived")
	}
	_ = n.Close()
	if n = onBoot(t, fs, ""); n.SameBoot() {
		t.Error("an unknown boot counts as the same")
	}
	_ = n.Close()
	if n = onBoot(t, fs, ""); n.SameBoot() {
		t.Error("two unknown boots count as the same")
	}
}

func TestReincarnate(t *testing.T) {
	n := onBoot(t, crashfs.New(1), "b")
	before := n.Incarnation()
	if err := errors.Join(n.BecomeMember("C1", nil), n.Reincarnate()); err != nil {
		t.Fatal(err)
	}
	if n.Incarnation() == before || n.IsMember() || n.ClusterID() != "C1" || n.Starts() != 1 {
		t.Errorf("%+v", n.State())
	}
}

// TestOpenNodeRefuses: each folder that must not be used, and that nothing in it
// was touched.
func TestOpenNodeRefuses(t *testing.T) {
	good, err := NodeFile{Node: 3, Incarnation: 0x1234, Cluster: "C1", Starts: 7}.encode()
	if err != nil {
		t.Fatal(err)
	}
	const newer = `{"format":999,"node":"three","checksum":"%s"}`
	flipped := slices.Clone(good)
	flipped[slices.Index(flipped, '3')] = '4'
	rows := []struct {
		name  string
		files map[string]string
		want  error
		text  string
	}{
		{"a newer format", map[string]string{"FORMAT": "millrace 999\n", "node.json": string(good)}, ErrFormat, `says "millrace 999": written by a newer`},
		{"a newer node.json", map[string]string{"FORMAT": "millrace 1\n", "node.json": fmt.Sprintf(newer, nodeSum(fmt.Appendf(nil, newer, "")))}, segment.ErrNewerFormat, "node.json"},
		{"another program's", map[string]string{"FORMAT": "cafebabe"}, ErrFormat, "FORMAT"},
		{"an endless format", map[string]string{"FORMAT": strings.Repeat("x", 2000)}, vfs.ErrTooLarge, "FORMAT"},
		{"another node's", map[string]string{"FORMAT": "millrace 1\n", "node.json": string(mustEncode(t, NodeFile{Node: 8, Incarnation: 1}))}, ErrOtherNode, "belongs to node 8, not to node 3: start with --node-id 8"},
		{"a flipped digit", map[string]string{"FORMAT": "millrace 1\n", "node.json": string(flipped)}, ErrNodeFile, "checksum"},
		{"an empty node.json", map[string]string{"FORMAT": "millrace 1\n", "node.json": ""}, ErrNodeFile, "node.json"},
		{"node.json lost", map[string]string{"FORMAT": "millrace 1\n", "votes.log": "x"}, ErrNodeFile, "has votes.log but no node.json"},
		{"topics without anything", map[string]string{"topics/a": "x"}, ErrNodeFile, "has topics but no node.json"},
	}
	for _, row := range rows {
		fs := crashfs.New(1)
		if err := fs.MkdirAll("/d/topics"); err != nil {
			t.Fatal(err)
		}
		if _, ok := row.files["topics/a"]; !ok {
			_ = fs.Remove("/d/topics")
		}
		for name, text := range row.files {
			if err := vfs.WriteFile(fs, filepath.Join("/d", name), []byte(text)); err != nil {
				t.Fatal(err)
			}
		}
		_, err := OpenInBoot(fs, "/d", 3, "b")
		if !errors.Is(err, row.want) || !strings.Contains(err.Error(), row.text) {
			t.Errorf("%s: %v", row.name, err)
		}
		for name, text := range row.files {
			if data, err := vfs.ReadFile(fs, filepath.Join("/d", name), 1<<20); err != nil || string(data) != text {
				t.Errorf("%s: %s was changed: %v", row.name, name, err)
			}
		}
		if errors.Is(row.want, ErrFormat) {
			if names, _ := fs.List("/d"); len(names) != len(row.files) {
				t.Errorf("%s: the folder was touched: %v", row.name, names)
			}
		}
	}
	if _, err := OpenInBoot(crashfs.New(1), "/d", -1, ""); err == nil {
		t.Error("a negative node id was accepted")
	}
}

func mustEncode(t *testing.T, f NodeFile) []byte {
	t.Helper()
	data, err := f.encode()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestFolderInUse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	n, err := Open(vfs.OS(), dir, 1)
	if err != nil {
		t.Fatal(err)
	}
	_, err = Open(vfs.OS(), dir, 1)
	if !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), dir) {
		t.Errorf("opened twice: %v", err)
	}
	if err := errors.Join(n.RecordBoot(), n.Close()); err != nil {
		t.Fatal(err)
	}
	if n, err = Open(vfs.OS(), dir, 1); err != nil {
		t.Fatal(err)
	}
	if bootID(vfs.OS(), dir) != "" && !n.SameBoot() {
		t.Error("two starts of one boot count as two boots")
	}
	if err := errors.Join(n.Close(), n.Close()); err != nil {
		t.Fatal(err)
	}
	if n.MarkClean() == nil {
		t.Error("a closed folder was written")
	}
}

// TestCrashWhileOpening cuts the power at each change that opening a folder makes;
// the next opening must find the folder usable, and the start counter above any
// that a caller has seen.
func TestCrashWhileOpening(t *testing.T) {
	for nth := 1; ; nth++ {
		fs := crashfs.New(int64(nth))
		fault := fs.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() { fs.Crash(crashfs.CrashOptions{}) }})
		n, err := OpenInBoot(fs.Mount(), "/x/y/data", 1, "b")
		seen := uint64(0)
		var incarnation metadata.Incarnation
		if err == nil {
			seen, incarnation = n.Starts(), n.Incarnation()
			_ = n.Close()
		}
		fault.Remove()
		fs.Crash(crashfs.CrashOptions{})
		again, openErr := OpenInBoot(fs.Mount(), "/x/y/data", 1, "b")
		if openErr != nil {
			t.Fatalf("crash at change %d: %v", nth, openErr)
		}
		if again.Starts() <= seen || seen > 0 && again.Incarnation() != incarnation {
			t.Fatalf("crash at change %d: start %d after %d", nth, again.Starts(), seen)
		}
		_ = again.Close()
		if err == nil {
			t.Logf("%d changes", nth-1)
			return
		}
	}
}

func TestNodeFileGolden(t *testing.T) {
	f := NodeFile{Node: 2, Incarnation: 0x9f3c01d2a4b5c6d7, Cluster: "kOq2Fv9sTbW3mZx1LrYhDg", Member: true, Boot: "f0a1", Clean: true, MetadataIndex: 12, Starts: 3,
		Peers: []Peer{{1, 0x11, "10.0.0.1:33145", 8, 0}, {3, 0x33, "broker-3:33145", 1, 0}}}
	got := mustEncode(t, f)
	want, err := os.ReadFile("testdata/node2.json")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("the format changed (-golden +now):\n%s", diff)
	}
	first, err := os.ReadFile("testdata/node.json")
	testutil.Must(t, err)
	for _, data := range [][]byte{first, want} {
		read, err := decodeNodeFile(data)
		if diff := cmp.Diff(f, read); err != nil || diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
	}
}

// TestUnmadeTopicsAreKept: what may still be made is known after a crash, and another
// disk begins without.
func TestUnmadeTopicsAreKept(t *testing.T) {
	fs := crashfs.New(1)
	n := onBoot(t, fs, "boot-1")
	testutil.Must(t, n.RaiseMetadataIndex(9, []uint64{3, 7}))
	if n.RaiseMetadataIndex(10, make([]uint64, MaxUnmade+1)) == nil {
		t.Error("more unmade topics than the file may hold")
	}
	fs.Crash(crashfs.CrashOptions{})
	_ = n.Close()
	n = onBoot(t, fs, "boot-1")
	for index, want := range map[uint64]bool{1: false, 3: true, 5: false, 7: true, 9: false, 10: true} {
		if got := n.MayMake(index); got != want {
			t.Errorf("topic %d may be made: %v, want %v", index, got, want)
		}
	}
	testutil.Must(t, n.RaiseMetadataIndex(3, []uint64{7}))
	if n.MayMake(3) || n.MetadataIndex() != 9 {
		t.Errorf("after topic 3 was made: %+v", n.State())
	}
	testutil.Must(t, n.Reincarnate())
	if n.MetadataIndex() != 0 || len(n.State().Unmade) > 0 { // what was given to the one before names its incarnation
		t.Errorf("another disk begins with %+v", n.State())
	}
	for _, wrong := range [][]uint64{{7, 3}, make([]uint64, MaxUnmade+1)} {
		f := n.State()
		f.Unmade = wrong
		if _, err := decodeNodeFile(mustEncode(t, f)); err == nil {
			t.Errorf("%d unmade topics that no node writes were read", len(wrong))
		}
	}
	testutil.Must(t, n.Close())
}

func FuzzNodeFile(f *testing.F) {
	seed, err := NodeFile{Node: 1, Incarnation: 2, Cluster: "C", Peers: []Peer{{2, 3, "a:1", 1, 4}}}.encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	if seed, err = (NodeFile{Node: 1, Incarnation: 2, MetadataIndex: 9, Unmade: []uint64{3, 7}}).encode(); err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add([]byte("{}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		file, err := decodeNodeFile(data)
		if err != nil {
			return
		}
		again, err := file.encode()
		if err != nil {
			return // larger than a file may be
		}
		second, err := decodeNodeFile(again)
		if diff := cmp.Diff(file, second); err != nil || diff != "" {
			t.Fatalf("%v\n%s", err, diff)
		}
	})
}

// TestIdentityDoesNotWaitForTheDisk: the transport asks for it between two pings. If it
// waited for a sync that hangs, the whole node would fall silent with its disk.
func TestIdentityDoesNotWaitForTheDisk(t *testing.T) {
	fs := crashfs.New(1)
	n := onBoot(t, fs, "boot-1")
	hangs, release := make(chan struct{}), make(chan struct{})
	fs.Inject(crashfs.Fault{Op: crashfs.OpSync, Do: func() { close(hangs); <-release }})
	changed := make(chan error, 1)
	go func() { changed <- n.BecomeMember("C1", nil) }()
	<-hangs
	asked := make(chan string, 1)
	go func() { asked <- n.Identity().Cluster }()
	select {
	case cluster := <-asked:
		if cluster != "" {
			t.Errorf("the cluster is %q before it is durable", cluster)
		}
	case <-time.After(testutil.Timeout):
		t.Error("the identity waits for the disk")
	}
	close(release)
	testutil.Must(t, <-changed)
	if n.ClusterID() != "C1" {
		t.Error("the change did not come")
	}
}
