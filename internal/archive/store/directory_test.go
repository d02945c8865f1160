package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"
)

func openDirectory(t *testing.T) *directory {
	s, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	return s.(*directory)
}

func TestAHungCallEndsAndFewWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openDirectory(t)
		d.calls = make(blockingCalls, 3)

		var waiting atomic.Int32
		mended := make(chan struct{})
		d.link = func(string, string) error {
			waiting.Add(1)
			<-mended
			return nil
		}

		ctx, interrupt := context.WithTimeout(t.Context(), time.Second)
		defer interrupt()
		began := time.Now()
		err := d.PutNew(ctx, "a/first", []byte{1})
		if !errors.Is(err, errHung) || !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second+cancelGrace {
			t.Errorf("a caller that gives up got %v after %v", err, time.Since(began))
		}

		var callers sync.WaitGroup
		for i := range 10 {
			callers.Go(func() { fails(t, d.PutNew(t.Context(), fmt.Sprint("a/", i), []byte{1}), "does not respond") })
		}
		callers.Wait()
		if waiting.Load() != 3 {
			t.Errorf("%d calls wait, want 3", waiting.Load())
		}

		close(mended)
		synctest.Wait()
		if err := d.Put(t.Context(), "a/last", []byte{1}); err != nil {
			t.Errorf("after the mount is back: %v", err)
		}
	})
}

func TestWithoutHardLinksOnlyASingleWriterWorks(t *testing.T) {
	d := openDirectory(t)
	d.link = func(from, to string) error { return &os.LinkError{Op: "link", Old: from, New: to, Err: syscall.EPERM} }
	fails(t, CheckWritable(t.Context(), d, "a/probe"), "has no hard links")

	single := SingleWriter(d)
	if err := single.PutNew(t.Context(), "a/point", []byte{1}); err != nil {
		t.Errorf("the first write: %v", err)
	}
	if err := single.PutNew(t.Context(), "a/point", []byte{2}); !errors.Is(err, ErrExists) {
		t.Errorf("the second write: got %v, want %v", err, ErrExists)
	}
}

func TestAReadOnlyDirectoryNamesTheUnitsSetting(t *testing.T) {
	d := openDirectory(t)
	d.link = func(string, string) error { return syscall.EROFS }
	fails(t, d.PutNew(t.Context(), "a/x", []byte{1}), "ReadWritePaths="+d.root)
}

func TestALargeDirectoryComesInPages(t *testing.T) {
	d := openDirectory(t)
	for i := range filesPerPage + 1 {
		os.WriteFile(d.path(fmt.Sprint(i)), nil, 0o600)
	}

	var sizes []int
	err := d.ListPages(t.Context(), "", func(page []Entry) error {
		sizes = append(sizes, len(page))
		return nil
	})
	if err != nil || len(sizes) != 2 || sizes[0] != filesPerPage || sizes[1] != 1 {
		t.Errorf("got pages of %v and %v, want a full page and one name", sizes, err)
	}
}

func TestAnUnmountDuringAWriteIsNamed(t *testing.T) {
	d := openDirectory(t)
	if err := d.Put(t.Context(), "a/data/first", []byte{1}); err != nil {
		t.Fatal(err)
	}

	d.link = func(string, string) error { return os.RemoveAll(d.path("a")) }
	fails(t, d.PutNew(t.Context(), "a/data/during", []byte{1}), "check that it is mounted")
	fails(t, d.Put(t.Context(), "a/data/after", []byte{1}), "check that it is mounted")
	if !isMissing(d.path("a")) {
		t.Error("the directory was made again")
	}
}

func TestReadsThatShareASlowMountGetTheTimeOfAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reads, size = 16, 4 << 20
		const atTenMbits = reads * size * 800 * time.Nanosecond

		d := &directory{calls: make(blockingCalls, maxCalls)}
		d.read = func(string, int64, int64) ([]byte, error) {
			time.Sleep(atTenMbits)
			return nil, nil
		}

		var all errgroup.Group
		for range reads {
			all.Go(func() error {
				_, err := d.GetRange(t.Context(), "a", 0, size)
				return err
			})
		}
		if err := all.Wait(); err != nil {
			t.Error(err)
		}

		if _, err := d.GetRange(t.Context(), "a", 0, size); !errors.Is(err, errHung) {
			t.Errorf("a single read that takes %v: %v, want that the mount hangs", atTenMbits, err)
		}
		time.Sleep(atTenMbits)
	})
}
