package datadir

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/metamodel"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

// storeUnderTest opens the same stores again and again.
type storeUnderTest struct {
	name string
	open func() (MetaStores, error)
}

func bothStores(t *testing.T) []storeUnderTest {
	dir := t.TempDir()
	fs := crashfs.New(1)
	if err := fs.MkdirAll("/m"); err != nil {
		t.Fatal(err)
	}
	return []storeUnderTest{
		{"raft-boltdb", func() (MetaStores, error) { return BoltStores(vfs.OS(), dir) }},
		{"model", func() (MetaStores, error) { return modelStores(fs.Mount(), "/m") }},
	}
}

// TestStoresAgree runs the same calls against raft-boltdb and its model, across a reopening, and
// compares the results.
func TestStoresAgree(t *testing.T) {
	var transcripts []string
	for _, s := range bothStores(t) {
		stores, err := s.open()
		if err != nil {
			t.Fatal(err)
		}
		text := storeTranscript(t, stores)
		if err := stores.Close(); err != nil {
			t.Fatal(err)
		}
		if stores, err = s.open(); err != nil {
			t.Fatal(err)
		}
		text += describeStores(stores) + describeSnapshots(t, stores)
		if err := stores.Close(); err != nil {
			t.Fatal(err)
		}
		transcripts = append(transcripts, text)
	}
	if diff := cmp.Diff(transcripts[0], transcripts[1]); diff != "" {
		t.Errorf("(-raft-boltdb +model):\n%s", diff)
	}
}

func storeTranscript(t *testing.T, s MetaStores) (text string) {
	t.Helper()
	entry := func(index, term uint64) *raft.Log {
		return &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: fmt.Append(nil, "data ", index, term), AppendedAt: time.Unix(1700000000, 5).UTC()}
	}
	step := func(what string, err error) { text += fmt.Sprintf("%s: %v\n%s", what, err, describeStores(s)) }
	step("nothing", nil)
	step("set", s.Set([]byte("CurrentCand"), []byte("1/aa")))
	step("set empty", s.Set([]byte("empty"), nil))
	step("number", s.SetUint64([]byte("CurrentTerm"), 7))
	step("store one", s.StoreLog(entry(1, 1)))
	step("store more", s.StoreLogs([]*raft.Log{entry(2, 1), entry(3, 1), entry(4, 2)}))
	step("cut the end", s.DeleteRange(3, 4))
	step("store again", s.StoreLogs([]*raft.Log{entry(3, 3), entry(4, 3)}))
	step("trim the begin", s.DeleteRange(1, 2))
	step("delete nothing", s.DeleteRange(90, 99))
	step("number again", s.SetUint64([]byte("CurrentTerm"), 8))
	_, peers := raft.NewInmemTransport("1/aa")
	configuration := raft.Configuration{Servers: []raft.Server{{ID: "1/aa", Address: "1/aa"}}}
	for index := uint64(3); index <= 6; index++ {
		sink, err := s.Snapshots().Create(raft.SnapshotVersionMax, index, 3, configuration, 1, peers)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprint(sink, "state ", index); err != nil {
			t.Fatal(err)
		}
		finish := sink.Close
		if index == 5 {
			finish = sink.Cancel
		}
		step(fmt.Sprint("snapshot ", index), finish())
	}
	return text + describeSnapshots(t, s)
}

func describeStores(s MetaStores) (text string) {
	first, err1 := s.FirstIndex()
	last, err2 := s.LastIndex()
	text = fmt.Sprintf("  first %d %v, last %d %v\n", first, err1, last, err2)
	for i := uint64(0); i <= 5; i++ {
		var l raft.Log
		err := s.GetLog(i, &l)
		text += fmt.Sprintf("  %d: term %d type %v %q at %v, %v, bare %v\n", i, l.Term, l.Type, l.Data, l.AppendedAt.UTC(), err, err == raft.ErrLogNotFound)
	}
	for _, key := range []string{"CurrentCand", "empty", "absent"} {
		v, err := s.Get([]byte(key))
		text += fmt.Sprintf("  %s: %q %v\n", key, v, err)
	}
	n, err := s.GetUint64([]byte("CurrentTerm"))
	_, absent := s.GetUint64([]byte("absent"))
	return text + fmt.Sprintf("  CurrentTerm: %d %v; absent: %v\n", n, err, absent)
}

func describeSnapshots(t *testing.T, s MetaStores) (text string) {
	t.Helper()
	list, err := s.Snapshots().List()
	if err != nil {
		t.Fatal(err)
	}
	for _, listed := range list {
		meta, from, err := s.Snapshots().Open(listed.ID)
		if err != nil {
			t.Fatal(err)
		}
		state, err := io.ReadAll(from)
		text += fmt.Sprintf("  snapshot %d.%d size %d %v: %q %v %v\n", meta.Term, meta.Index, meta.Size, meta.Configuration, state, err, from.Close())
	}
	return text
}

func TestBoltStoresRejectCorruption(t *testing.T) {
	dir := t.TempDir()
	stores, err := BoltStores(vfs.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := stores.Close(); err != nil {
		t.Fatal(err)
	}
	garbage := make([]byte, 64<<10)
	for i := range garbage {
		garbage[i] = byte(i * 7)
	}
	if err := os.WriteFile(filepath.Join(dir, "raft.db"), garbage, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := BoltStores(vfs.OS(), dir); err == nil {
		t.Error("a damaged database was opened")
	}
}

func modelStores(fsys vfs.FS, dir string) (MetaStores, error) { return metamodel.Open(fsys, dir) }

// TestNamesOfTheRealStores checks that BoltStores makes its files' names durable. The library
// writes to the machine's own disk, so a file of the same name stands in on the crashing one.
func TestNamesOfTheRealStores(t *testing.T) {
	disk, name := crashfs.New(1), filepath.Join(t.TempDir(), "raft.db")
	testutil.Must(t, MakeDir(disk, filepath.Dir(name)), vfs.PlaceFile(disk, name, nil))
	stores, err := BoltStores(disk, filepath.Dir(name))
	testutil.Must(t, err)
	testutil.Must(t, stores.Close())
	if disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing}); !testutil.IsOnDisk(disk, name) {
		t.Error("the name is lost")
	}
}
