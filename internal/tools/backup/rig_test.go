package backup

import (
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/tools/toolstest"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// rig is two clusters, with backups and restores between them.
type rig struct{ *toolstest.Rig }

func newRig(t *testing.T) *rig { return &rig{toolstest.New(t)} }

// got returns the result of a call that sets a test up.
func got[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func directory(path string) store.Store { return got(store.Open(path, store.Options{})) }

// options returns the options for a backup of a cluster, or a restore into it.
func (r *rig) options(c *client.Client, topics ...string) Options {
	return Options{Cluster: c, Topics: topics, Timeout: 20 * time.Second, Note: func(text string) { r.Log(text) }}
}

// saver returns one that reads a cluster, and soon tells of an open transaction.
func (r *rig) saver(c *client.Client, alter ...func(*Options)) *saver {
	o := r.options(c)
	for _, f := range alter {
		f(&o)
	}

	s := got(newSaver(o, new(transfer.Work)))
	s.pollInterval = 5 * time.Millisecond
	s.noteAfter = 25 * time.Millisecond
	return s
}

// on returns the requests of a backup or a restore to a cluster.
func (r *rig) on(c *client.Client) task { return got(newTask(transfer.Target, r.options(c))) }

func (r *rig) backup(alter ...func(*Options)) store.Store {
	s := directory(r.TempDir())
	got(r.saver(r.Source, alter...).take(r.Context(), s))
	return s
}

func (r *rig) restore(s store.Store, o RestoreOptions, topics ...string) (*Restore, error) {
	saved := got(archive.Open(r.Context(), s, "", time.Time{}))
	plan, err := PlanRestore(r.Context(), r.options(r.Target, topics...), saved, o)
	if err != nil {
		return nil, err
	}
	return plan, plan.Run(r.Context(), new(transfer.Work))
}
