package store_test

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/archive/store"
)

func got[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// contract is what an archive expects of every store. It lists so many objects.
func contract(t *testing.T, s store.Store, objects int) {
	ctx := t.Context()
	is := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	read := func(name string, position, size int64) error {
		_, err := s.GetRange(ctx, name, position, size)
		return err
	}
	if all := got(s.List(ctx, "")); len(all) > 0 {
		t.Fatal(all)
	}
	is(store.CheckWritable(ctx, s, "a/probe"), nil)
	is(s.Put(ctx, "a/x", []byte("0123456789")), nil)
	is(s.PutNew(ctx, "a/x", []byte("other")), store.ErrExists)
	if text := string(got(s.GetRange(ctx, "a/x", 0, 1))) + string(got(s.GetRange(ctx, "a/x", 7, 3))); text != "0789" {
		t.Error(text)
	}
	is(read("a/x", 7, 4), store.ErrShort)
	is(read("a/x", 20, 1), store.ErrShort)
	is(read("a/y", 0, 1), store.ErrNotFound)
	for i := range objects {
		is(s.Put(ctx, fmt.Sprint("a/b/", i), []byte{1}), nil)
	}
	if all := got(s.List(ctx, "a/")); len(all) != 2 || !slices.Contains(all, store.Entry{Name: "x", Size: 10}) || !slices.Contains(all, store.Entry{Name: "b/"}) {
		t.Error(all)
	}
	if n := len(got(s.List(ctx, "a/b/"))); n != objects {
		t.Error(n)
	}
	is(errors.Join(s.Delete(ctx, "a/x"), s.Delete(ctx, "a/x")), nil)
	is(read("a/x", 0, 1), store.ErrNotFound)

	var racing sync.WaitGroup
	var results [4]error
	for i := range results {
		racing.Go(func() { results[i] = s.PutNew(ctx, "c/race", []byte{byte(i)}) })
	}
	racing.Wait()
	for i, err := range results {
		if int(got(s.GetRange(ctx, "c/race", 0, 1))[0]) == i {
			is(err, nil)
		} else {
			is(err, store.ErrExists)
		}
	}
}

func TestDirectory(t *testing.T) {
	root := filepath.Join(t.TempDir(), "new", "a b")
	contract(t, got(store.Open(root, store.Options{})), 3)
	filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if got(info, err).Mode().Perm()&0o077 != 0 || info.Name()[0] == '.' {
			t.Errorf("%s is %s", path, info.Mode())
		}
		return nil
	})
}
