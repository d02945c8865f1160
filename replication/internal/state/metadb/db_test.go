package metadb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// depth is a number of a test, by default and in an exhaustive run.
func depth(short, full int) int {
	if os.Getenv("MILLRACE_TORTURE") != "" {
		return full
	}
	return short
}

func entries(first, last uint64, size int) (all []*raft.Log) {
	for i := first; i <= last; i++ {
		all = append(all, &raft.Log{Index: i, Term: 3, Type: raft.LogType(i % 2), Data: bytes.Repeat([]byte{byte(i)}, size)})
	}
	return all
}

func snapshot(t testing.TB, db *DB, index uint64) {
	_, trans := raft.NewInmemTransport("a")
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {Suffrage: raft.Nonvoter, ID: "b", Address: "b"}}}
	sink, err := db.Snapshots().Create(1, index, 3, members, 1, trans)
	must(t, err)
	_, err = fmt.Fprint(sink, "state ", index)
	must(t, err, sink.Close())
}

func folder(t testing.TB) string {
	dir := filepath.Join(t.TempDir(), "metadata")
	must(t, os.Mkdir(dir, 0o755))
	return dir
}

// filled is an open store with a vote, two snapshots, and a log that needs a branch and a long page.
func filled(t testing.TB, identity string) *DB {
	db, err := Open(vfs.OS(), folder(t))
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	must(t, db.Set([]byte(IdentityKey), []byte(identity)), db.StoreLogs(entries(1, 30, 80)), db.StoreLogs(entries(31, 31, 4200)))
	snapshot(t, db, 4)
	snapshot(t, db, 8)
	must(t, db.DeleteRange(1, 2), db.SetUint64([]byte("CurrentTerm"), 3), db.Set([]byte("LastVoteCand"), []byte("b")))
	return db
}

// content is all that raft would get.
func content(t *testing.T, db *DB) string {
	text := fmt.Append(nil, db.values)
	for _, e := range db.entries {
		text = fmt.Appendf(text, "%d %d %d %s %s\n", e.Index, e.Term, e.Type, e.Data, e.Extensions)
	}
	list, err := db.Snapshots().List()
	must(t, err)
	for _, listed := range list[:min(1, len(list))] {
		m, from, err := db.Snapshots().Open(listed.ID)
		must(t, err)
		state, _ := io.ReadAll(from)
		text = fmt.Append(text, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, m.Size, state)
	}
	return string(text)
}

func requireSame(t *testing.T, db *DB) {
	t.Helper()
	read, err := Read(db.fs, db.dir)
	must(t, err)
	if content(t, read) != content(t, db) || read.mark.Writes != db.mark.Writes {
		t.Fatalf("the file after %d writes is not what the memory has after %d", read.mark.Writes, db.mark.Writes)
	}
}

// TestFlippedBits: each is refused, or is in bytes that say nothing.
func TestFlippedBits(t *testing.T) {
	db, cases := filled(t, "one"), 0
	want := content(t, db)
	must(t, db.Close())
	paths, _ := filepath.Glob(filepath.Join(db.dir, "snapshots", "*", "*"))
	for _, path := range append(paths, db.witnessPath(), filepath.Join(db.dir, FileName)) {
		data, err := os.ReadFile(path)
		must(t, err)
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(t, err)
		for bit, used := 0, len(bytes.TrimRight(data, "\x00")); bit < 8*used; cases++ {
			at := bit / 8
			_, err := file.WriteAt([]byte{data[at] ^ 1<<(bit%8)}, int64(at))
			must(t, err)
			read, err := Read(db.fs, db.dir)
			if err == nil && content(t, read) != want || err != nil && !(errors.As(err, new(*DamageError)) && strings.Contains(err.Error(), filepath.Base(path))) {
				t.Fatalf("bit %d of byte %d of %s: %v", bit%8, at, path, err)
			}
			_, err = file.WriteAt(data[at:at+1], int64(at))
			must(t, err)
			if at%4096 < 128 { // where pages say what they are
				bit += depth(29, 1)
			} else {
				bit = min(bit+depth(997, 7), (at/4096+1)*4096*8)
			}
		}
		must(t, file.Close())
	}
	t.Attr("cases", fmt.Sprint(cases, " flipped bit: metadata"))
}

// TestWhatBoltWritesIsSound: no shape of its trees is taken for damage.
func TestWhatBoltWritesIsSound(t *testing.T) {
	db, random := filled(t, "one"), rand.New(rand.NewPCG(1, 2))
	for range depth(40, 600) {
		last, _ := db.LastIndex()
		last = max(last, db.mark.Snapshot)
		at := db.mark.Snapshot + 1 + random.Uint64N(last-db.mark.Snapshot+3)
		switch random.IntN(7) {
		case 0:
			must(t, db.DeleteRange(at, last))
		case 1:
			snapshot(t, db, at)
			must(t, db.DeleteRange(0, at-random.Uint64N(3)))
		case 2:
			snapshot(t, db, last+5) // as a leader sends it
			must(t, db.DeleteRange(0, last-random.Uint64N(2)))
		default:
			must(t, db.StoreLogs(entries(last+1, last+1+random.Uint64N(1<<random.IntN(10)), 1<<random.IntN(13))))
		}
		requireSame(t, db)
	}
}

func TestDamagedSnapshots(t *testing.T) {
	newest := func(db *DB) string {
		ids, _ := snapshots{db}.ids()
		return filepath.Join(snapshots{db}.dir(), ids[0])
	}
	other := newest(filled(t, "two"))
	for name, damage := range map[string]func(dir string) error{
		"missing":     os.RemoveAll,
		"all missing": func(dir string) error { return os.RemoveAll(filepath.Dir(dir)) },
		"another's": func(dir string) error {
			return errors.Join(os.RemoveAll(dir), os.Rename(other, filepath.Join(filepath.Dir(dir), filepath.Base(other))))
		},
	} {
		db := filled(t, "one")
		must(t, db.Close(), damage(newest(db)))
		if _, err := Open(db.fs, db.dir); !errors.As(err, new(*DamageError)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFirstFormatGetsChecksums(t *testing.T) {
	dir := folder(t)
	first, err := raftboltdb.NewBoltStore(filepath.Join(dir, FileName))
	must(t, err)
	must(t, first.Set([]byte(IdentityKey), []byte("one")), first.SetUint64([]byte("CurrentTerm"), 3), first.StoreLogs(entries(1, 9, 9)), first.Close())
	files, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	must(t, err)
	sink, err := files.Create(1, 5, 3, raft.Configuration{}, 1, nil)
	must(t, err)
	_, err = io.WriteString(sink, v1Magic)
	must(t, err, sink.Close())

	db, err := Open(vfs.OS(), dir)
	must(t, err)
	must(t, db.StoreLogs(entries(10, 10, 9)), db.Close())
	requireSame(t, db)
	db, err = Read(vfs.OS(), dir)
	must(t, err)
	if term, _ := db.GetUint64([]byte("CurrentTerm")); !db.summed || term != 3 || len(db.entries) != 10 || db.mark.Snapshot != 5 {
		t.Errorf("read %+v", db)
	}
}

func TestNewerFormatIsNotDamage(t *testing.T) {
	db := filled(t, "one")
	must(t, db.bolt.Set([]byte(valuesKey), segment.Wrap(segment.NewestFormat+1, nil)))
	if _, err := Read(db.fs, db.dir); !errors.Is(err, segment.ErrNewerFormat) || errors.As(err, new(*DamageError)) {
		t.Error(err)
	}
}

func TestGolden(t *testing.T) {
	db := &DB{values: map[string]string{IdentityKey: "a"}}
	m := &raft.SnapshotMeta{Index: 1, Term: 2, ConfigurationIndex: 3, Configuration: raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "b"}}}}
	const want = "a8ee56c3 4d4c52430000000f0000000e00000001000000016b000000017691f449c3 4d4c52430000000f0000000caf63dc4c8601ec8ca8d3c13235ce81ac"
	if got := fmt.Sprintf("%x %x %x", entrySum(entries(1, 1, 2)[0]), encodeValues(map[string]string{"k": "v"}), snapshots{db}.label(m)); got != want {
		t.Errorf("the format changed: %s", got)
	}
}

func FuzzFile(f *testing.F) {
	data, err := os.ReadFile(filepath.Join(filled(f, "one").dir, FileName))
	must(f, err)
	f.Add(uint16(8200), []byte{1})
	f.Fuzz(func(_ *testing.T, at uint16, patch []byte) {
		patched := bytes.Clone(data)
		copy(patched[int(at)%len(data):], patch)
		_ = new(DB).decode(patched)
	})
}

// TestSnapshotsAfterARecovery: a later term wins against a higher index.
func TestSnapshotsAfterARecovery(t *testing.T) {
	db := filled(t, "one")
	for _, index := range []uint64{5, 6} { // the second removes that of entry 8
		sink, err := db.Snapshots().Create(1, index, 1003, raft.Configuration{}, 1, nil)
		must(t, err)
		must(t, sink.Close())
		read, err := Read(db.fs, db.dir)
		must(t, err)
		if list, _ := read.Snapshots().List(); list[0].Index != index {
			t.Errorf("a start would restore %s", list[0].ID)
		}
	}
}
