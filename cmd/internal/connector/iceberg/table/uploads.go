package table

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive/store"
)

const (
	// A backlog of many days has a small file for each, whose upload mostly waits for the store. So many of
	// those, of up to smallUploadBytes, are in flight at once.
	parallelUploads  = 16
	smallUploadBytes = 1 << 20
)

// uploads stores small files in the background. The zero value has none in flight.
type uploads struct {
	group  *errgroup.Group
	ctx    context.Context // ends at the first failure
	cancel context.CancelFunc
}

// start begins to store a file, under the context of the first call since wait. It may return the error of
// an earlier file, and waits for a large one.
func (u *uploads) start(ctx context.Context, to store.Store, name string, data []byte) error {
	if len(data) > smallUploadBytes {
		return to.Put(ctx, name, data)
	}

	if u.group == nil {
		ctx, u.cancel = context.WithCancel(ctx)
		u.group, u.ctx = errgroup.WithContext(ctx)
		u.group.SetLimit(parallelUploads)
	}

	uploading := u.ctx
	u.group.Go(func() error { return to.Put(uploading, name, data) })
	if uploading.Err() != nil {
		return u.wait()
	}
	return nil
}

// wait returns when no upload is in flight, with the first error.
func (u *uploads) wait() error {
	if u.group == nil {
		return nil
	}

	err := u.group.Wait()
	u.cancel()
	*u = uploads{}
	return err
}

// abort ends the uploads in flight.
func (u *uploads) abort() {
	if u.group != nil {
		u.cancel()
	}
	_ = u.wait() // their files are not wanted
}
