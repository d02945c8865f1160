package datadir

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// onBoot opens the directory as a process of one boot of the machine would.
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

// TestBootCountsOnceRecovered kills a process while it recovers from a power cut. The next start
// must still assume the power cut.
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

// TestCleanStopMark checks that the mark counts once: opening the directory durably removes it.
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

// TestUnmadeTopicsAreKept checks that the list of uncreated topics survives a crash, and that a new
// incarnation starts without it.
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
	// earlier assignments name the old incarnation
	if n.MetadataIndex() != 0 || len(n.State().Unmade) > 0 {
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

// TestIdentityDoesNotWaitForTheDisk checks that a hung sync does not block Identity. The transport
// calls it between pings, so the whole node would fall silent.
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

// TestStartThatWasUsedIsNotUsedAgain checks that a used start counter rises, or the cluster would
// take an intact disk for a copy.
func TestStartThatWasUsedIsNotUsedAgain(t *testing.T) {
	disk := crashfs.New(1)
	n := onBoot(t, disk, "boot")
	testutil.Must(t, n.BecomeMember("C1", nil))
	for i, start := range []struct {
		want uint64
		used bool
	}{{2, false}, {2, true}, {3, true}, {4, false}, {4, false}} {
		disk.Crash(crashfs.CrashOptions{})
		_ = n.Close()
		if n = onBoot(t, disk, "boot"); n.Starts() != start.want {
			t.Fatalf("restart %d has the number %d, want %d", i+1, n.Starts(), start.want)
		}
		if start.used {
			testutil.Must(t, n.UseStart())
		}
	}
}
