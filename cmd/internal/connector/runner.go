package connector

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// retryAfter is the pause between the attempts of a failed connector.
	retryAfter = 30 * time.Second
	// shortPause follows a transient problem, or one that is part of a planned change such as a rolling update.
	shortPause = 2 * time.Second
	// prepareWithin bounds the checks and the claim before a run.
	prepareWithin = 30 * time.Second
)

// backend is what the runner needs of a [Session].
type backend interface {
	reportReader
	write(ctx context.Context, records []*kgo.Record) (datedByBroker bool, err error)
	denials(ctx context.Context, rights []Right) ([]error, error)
	reconnect(ctx context.Context) error
}

// reconnect gives a backend a new client, or gives up within the interval of the reports.
func reconnect(ctx context.Context, b backend) error {
	ctx, cancel := context.WithTimeout(ctx, connectorstatus.Interval)
	defer cancel()
	return b.reconnect(ctx)
}

// Runner is one copy of some connectors.
type Runner struct {
	// IsTrial says that the file may name the resources of another cluster, as under "dev". It is set before Run.
	IsTrial bool

	backend  backend
	tasks    []*task
	copyName string
	log      *slog.Logger
}

// task is one connector in a runner.
type task struct {
	*Env
	reporter *reporter
	restarts atomic.Int64
	checked  atomic.Bool // it has once passed its checks
}

// NewRunner returns a runner that has not started. version is the program's.
func NewRunner(session *Session, connectors []Declared, version string, log *slog.Logger) *Runner {
	return newRunner(session, session.cluster, connectors, version, log)
}

func newRunner(backend backend, cluster Cluster, connectors []Declared, version string, log *slog.Logger) *Runner {
	r := &Runner{backend: backend, copyName: newCopyName(), log: log}

	for _, d := range connectors {
		env := NewEnv(d, cluster, log)
		r.tasks = append(r.tasks, &task{Env: env, reporter: newReporter(backend, env, r.copyName, version)})
	}
	return r
}

// Run runs the connectors until ctx ends, and then lets them finish. The failure of one is in its reports,
// and does not end Run. The error names those that did not finish within [StopWithin].
func (r *Runner) Run(ctx context.Context) error {
	r.log.Info("starting", "copy", r.copyName, "connectors", len(r.tasks))

	// Reports go on while the connectors finish.
	reporting, endReports := context.WithCancel(context.WithoutCancel(ctx))
	var reporters, tasks sync.WaitGroup
	for _, t := range r.tasks {
		reporters.Go(func() {
			t.reporter.run(reporting)
			t.reporter.reportLast(context.WithoutCancel(ctx))
		})
		tasks.Go(func() { r.keepRunning(ctx, t) })
	}

	<-ctx.Done()
	r.log.Info("stopping", "cause", context.Cause(ctx))
	err := r.awaitStop(&tasks)

	endReports()
	reporters.Wait()
	return err
}

// awaitStop leaves all tasks stopped, and names those that it had to give up on.
func (r *Runner) awaitStop(tasks *sync.WaitGroup) error {
	finished := make(chan struct{})
	go func() {
		tasks.Wait()
		close(finished)
	}()

	select {
	case <-finished:
		return nil
	case <-time.After(StopWithin):
	}

	var late []string
	for _, t := range r.tasks {
		if t.Report().State != connectorstatus.Stopped {
			late = append(late, t.Name)
			t.stop()
		}
	}
	if len(late) == 0 {
		return nil
	}
	return fmt.Errorf("%s did not finish within %s; the next run repeats what was under way", strings.Join(late, ", "), StopWithin)
}

// keepRunning makes attempts until ctx ends.
func (r *Runner) keepRunning(ctx context.Context, t *task) {
	defer t.stop()

	for {
		err := r.attempt(ctx, t)
		if ctx.Err() != nil {
			if err != nil && !errors.Is(err, context.Canceled) {
				t.Log.Warn("the connector has stopped with an error", "err", err)
				t.NoteError(err)
			}
			return
		}

		if isTransient(err) {
			t.retry(err)
			if !timeutil.Sleep(ctx, shortPause) {
				return
			}
			continue
		}

		if err == nil {
			err = errors.New("it has ended without being told to")
		}
		t.fail(err)

		pause := pauseAfter(err)
		if isRejectedLogin(err) {
			loginErr := reconnect(ctx, r.backend)
			if loginErr == nil {
				// The password or a certificate has been renewed, and the cluster accepts the new one.
				pause = shortPause
			}
		}

		if !timeutil.Sleep(ctx, pause) {
			return
		}
		t.restarts.Add(1)
	}
}

// pauseAfter returns the wait for the next attempt.
func pauseAfter(failure error) time.Duration {
	if errors.As(failure, new(*conflictError)) {
		// The random part keeps two copies from colliding again.
		return shortPause + rand.N(shortPause)
	}
	return retryAfter
}

// attempt checks a connector, and runs it until it fails or ctx ends.
func (r *Runner) attempt(ctx context.Context, t *task) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			t.Log.Error("the connector has panicked", "stack", string(debug.Stack()))
			err = fmt.Errorf("a bug in Millrace: %v", cause)
		}
	}()

	// Only the checks show that a resource is this cluster's.
	mayTouch := !r.IsTrial || t.checked.Load()
	if protect := t.declared.Resource().Protect; protect != nil && mayTouch {
		_ = protect(ctx, t.Env) // the checks meet the same trouble, and report it
	}

	if err := r.prepare(ctx, t); err != nil {
		return err
	}
	return t.declared.Run(ctx, t.Env)
}

func (r *Runner) prepare(ctx context.Context, t *task) error {
	ctx, cancel := context.WithTimeout(ctx, prepareWithin)
	defer cancel()

	found := problems(ctx, r.backend, t.Env)
	found = slices.DeleteFunc(found, isPartial)
	if err := errors.Join(found...); err != nil {
		return err
	}
	t.checked.Store(true)

	return t.claim(ctx)
}
