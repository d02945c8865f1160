package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/tools/copier"
)

// A backup and a restore each transfer partitions between one cluster and an archive.

// runAll runs a few jobs at a time, up to the first error.
func runAll(ctx context.Context, jobs []func(context.Context) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for _, job := range jobs {
		if running.Err() == nil {
			group.Go(func() error { return job(running) })
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// track adds offsets to those that are left to copy. The caller reports how far it has come.
func (w *Work) track(s span) (reached func(int64)) {
	var left int64
	reached = func(offset int64) {
		now := max(s.end-max(s.start, offset), 0)
		w.Copy.Add(now - left)
		left = now
	}
	reached(s.start)
	return reached
}

// finalErrors are those that another attempt would meet again.
var finalErrors = []error{copier.ErrStartOver, copier.ErrOpenTransaction, copier.ErrCorrupt, copier.ErrPromoted, copier.ErrEndFell,
	kerr.TopicAuthorizationFailed, kerr.InvalidRecord, kerr.MessageTooLarge}

// persist repeats a step for six times the timeout, so that hours of work outlast a broker's restart.
func (c *cluster) persist(ctx context.Context, what string, step func(context.Context) error) error {
	for began, wait := time.Now(), 10*time.Millisecond; ; wait = min(2*wait, time.Second) {
		limited, cancel := context.WithTimeout(ctx, 3*c.timeout)
		err := step(limited)
		if cancel(); err == nil {
			return nil
		}
		final := slices.ContainsFunc(finalErrors, func(e error) bool { return errors.Is(err, e) })
		if final || time.Since(began) > 6*c.timeout || pause(ctx, wait) != nil {
			return c.side.failed(what, rejection(err, "")).advise("when that is mended, repeat the command; --exclude leaves a topic out")
		}
	}
}

// ofOneCluster words an error for a command that has no two sides, and needs rights of its own.
func ofOneCluster(err error, rights string) error {
	if err == nil {
		return nil
	}
	e := *asError(err)
	if e.Side = ""; errors.Is(client.Typed(e.Err), client.ErrDenied) || e.Remedy == lockOutRemedy {
		e.Remedy = rights
	}
	return &e
}
