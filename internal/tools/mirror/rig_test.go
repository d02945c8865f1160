package mirror

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/tools/toolstest"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// rig is two clusters, with the tools that copy between them.
type rig struct{ *toolstest.Rig }

func newRig(t *testing.T) *rig { return &rig{toolstest.New(t)} }

// got returns the result of a call that sets a test up.
func got[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (r *rig) only(problems []*transfer.Error, want string) {
	r.Helper()
	if len(problems) != 1 {
		r.Fatalf("got %v, want only %q", problems, want)
	}
	r.Fails(problems[0], want)
}

func (r *rig) mirror(alter ...func(*Config)) *Mirror {
	config := Config{Source: r.Source, Target: r.Target, Timeout: 20 * time.Second, Note: func(text string) { r.Log(text) }}
	for _, f := range alter {
		f(&config)
	}
	m := got(New(config))
	m.tick, m.round = 5*time.Millisecond, 25*time.Millisecond
	return m
}

// running is a Runner in the background.
type running struct {
	*Runner
	stop  func()
	ended chan error
}

func (r *rig) run(m *Mirror) running {
	ctx, cancel := context.WithCancel(r.Context())
	var done sync.WaitGroup
	run := running{m.NewRunner(), func() { cancel(); done.Wait() }, make(chan error, 1)}
	done.Go(func() { run.ended <- run.Run(ctx) })
	r.Cleanup(run.stop)
	return r.settle(run)
}

// settle waits until the target has the records and offsets that the source has now.
func (r *rig) settle(run running) running {
	r.Helper()
	now := time.Now()
	r.Await("the mirror", func() bool {
		if len(run.ended) > 0 {
			r.Fatal("the mirror has ended: ", <-run.ended)
		}
		run.mu.Lock()
		defer run.mu.Unlock()
		return run.offsets.After(now)
	})
	return run
}

func (r *rig) promote(m *Mirror, verify bool) (*Promotion, error) {
	p, err := m.PlanPromotion(r.Context())
	if err != nil {
		return nil, err
	}
	return p, m.Promote(r.Context(), p, verify, new(transfer.Work))
}

func (r *rig) differences(m *Mirror) []*transfer.Error {
	return got(m.Verify(r.Context(), new(transfer.Work))).Differences
}
