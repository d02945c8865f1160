package archive

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/segment"
)

func got[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

const first, end = 100, 119

// batches has a record for each offset, with the offset as its time.
func batches(from, to int64) (all []byte) {
	for ; from < to; from++ {
		all = append(all, segment.Build([]segment.Record{{Timestamp: from}}, segment.BuildOptions{BaseOffset: segment.Offset(from)})...)
	}
	return all
}

// upload writes two batches to a block, two blocks to a chunk, and two chunks to a page.
func upload(t *testing.T, s store.Store) (w *Writer, commit func() error) {
	w = got(Create(t.Context(), s, "../c"))
	w.blockBytes, w.chunkBytes, w.pageChunks = len(batches(0, 2)), len(batches(0, 4)), 2
	p := w.Partition(first)
	if err := p.Append(t.Context(), batches(first, end)); err != nil || p.Append(t.Context(), batches(end+1, end+2)) == nil {
		t.Fatal("a gap was taken, or: ", err)
	}
	state := State{Topics: []Topic{{Name: "t", Partitions: []Partition{got(p.Close(t.Context()))}}}}
	return w, func() error { return w.Commit(t.Context(), time.Unix(500, 0), state, nil) }
}

func sample(t *testing.T) *Snapshot {
	s := got(store.Open(t.TempDir(), store.Options{}))
	_, commit := upload(t, s)
	return got(Open(t.Context(), got(s, commit()), "", time.Time{}))
}

// lost reads from an offset on, checks what it gets, and counts the offsets that it does not get.
func lost(t *testing.T, s *Snapshot, from int64) (n int64) {
	t.Helper()
	next := from &^ 1
	err := s.Records(t.Context(), s.Topics[0].Partitions[0], from, func(p Piece) error {
		if p.Start != next || p.Corrupt == nil && !bytes.Equal(p.Batches, batches(p.Start, p.End)) {
			t.Fatalf("at %d: %+v", next, p)
		}
		if next = p.End; p.Corrupt != nil {
			n += p.End - p.Start
		}
		return nil
	})
	if err != nil || next != end {
		t.Fatal(next, err)
	}
	return n
}

func TestReadFromAnyOffsetOrTime(t *testing.T) {
	s := sample(t)
	for at := int64(first); at < end; at++ {
		older := got(s.Before(t.Context(), s.Topics[0].Partitions[0], time.UnixMilli(at)))
		if lost(t, s, at) > 0 || older.End != at&^1 || older.Records != older.End-first {
			t.Errorf("before %d: %+v", at, older)
		}
	}
	if _, err := Open(t.Context(), s.store, "", time.Unix(499, 0)); err == nil {
		t.Error("a later point was opened")
	}
}

func TestAllDamageIsFound(t *testing.T) {
	dir := sample(t).store
	files := got(filepath.Glob(dir.String() + "/*/*/*"))
	if len(files) != 5+3+4 {
		t.Fatal(files)
	}
	for _, file := range files {
		sound := got(os.ReadFile(file))
		versions := [][]byte{{}, sound[:len(sound)-1]}
		for i := 0; i < len(sound); i += 97 {
			versions = append(versions, slices.Concat(sound[:i], []byte{^sound[i]}, sound[i+1:]))
		}
		for i, data := range versions {
			os.WriteFile(file, data, 0o600)
			s, err := Open(t.Context(), dir, "", time.Time{})
			if errors.Is(err, ErrCorrupt) || errors.Is(got(s, err).LostGroups, ErrCorrupt) {
				continue
			}
			n, gaps := lost(t, got(s, err), first), got(s.Verify(t.Context(), len(data) == len(sound)))
			if inBlock := i == 2 && filepath.Ext(file) == ".chunk"; len(gaps) != 1 || gaps[0].Last-gaps[0].First+1 != n || inBlock && n != 2 {
				t.Fatalf("%s, version %d: %d are lost: %v", file, i, n, gaps)
			}
		}
		os.WriteFile(file, sound, 0o600)
	}
}

func TestAnAbsentStoreIsNoLoss(t *testing.T) {
	s := sample(t)
	os.RemoveAll(s.store.String())
	if gaps, err := s.Verify(t.Context(), true); len(gaps) > 0 || err == nil || errors.Is(err, ErrCorrupt) {
		t.Error(gaps, err)
	}
}

// forgetful loses the response to each first PutNew.
type forgetful struct{ store.Store }

func (f forgetful) PutNew(ctx context.Context, name string, data []byte) error {
	f.Store.PutNew(ctx, name, data)
	return f.Store.PutNew(ctx, name, data)
}

func TestOneOfTwoWritersWins(t *testing.T) {
	s, ctx := forgetful{got(store.Open(t.TempDir(), store.Options{}))}, t.Context()
	a, commitA := upload(t, s)
	b, commitB := upload(t, s)
	if errA, errB := commitA(), commitB(); errA != nil || !errors.Is(errB, ErrNotEmpty) || a.Abort(ctx) != nil || b.Abort(ctx) != nil {
		t.Fatal(errA, errB)
	}
	if left := got(s.List(ctx, a.base.Cluster+"/data/")); len(left) != 11 || lost(t, got(Open(ctx, s, "", time.Time{})), first) > 0 {
		t.Error(left)
	}
	if _, err := Create(ctx, s, "other"); !errors.Is(err, ErrNotEmpty) {
		t.Error(err)
	}
}

func TestAnUnknownSectionIsNotSkipped(t *testing.T) {
	if err := decode(got(encode(map[string]int{"later": 1})), new(State)); !errors.Is(err, ErrNewer) {
		t.Error(err)
	}
}
