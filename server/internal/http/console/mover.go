package console

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/http/web"
)

// resultTime is how long the page of the brokers shows how a job has ended.
const resultTime = 10 * time.Minute

// mover runs one job of moves at a time, beyond the request that began it. The cluster completes the moves
// in flight by itself; the job only begins the next ones.
type mover struct {
	mu     sync.Mutex // guards the rest
	owner  string
	state  notice
	ended  time.Time
	cancel func() // ends the job and waits for it; nil if none runs
}

// job returns the tone and the text of the notice at its end.
type job func(context.Context, admin.MoveOptions) (notice, error)

// start runs a job in the background, unless another still runs.
func (m *mover) start(ctx context.Context, owner string, options admin.MoveOptions, run job) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cancel != nil || ctx.Err() != nil {
		return web.Errorf(http.StatusConflict, "this broker is still busy with other moves, or is stopping").WithHint("wait for them, or cancel them")
	}

	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	m.owner = owner
	m.state = notice{Tone: neutral, Title: "Partitions are moving"}
	m.cancel = func() {
		cancel()
		<-done
	}

	options.Progress = m.showProgress
	go func() {
		defer close(done)
		defer cancel()

		result, err := run(ctx, options)
		m.finish(endNotice(ctx, result, err))
	}()
	return nil
}

// showProgress puts the figures of the running job into its notice.
func (m *mover) showProgress(p admin.MoveProgress) {
	done := len(p.Moves) - p.Running - p.Waiting

	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.Text = fmt.Sprintf("%d of %d are done, and %d in flight.", done, len(p.Moves), p.Running)
}

// endNotice says how a job has ended. It is empty for one that was cancelled.
func endNotice(ctx context.Context, result notice, err error) notice {
	switch {
	case ctx.Err() != nil:
		return notice{}
	case err != nil:
		return notice{Tone: bad, Title: "The moves have stopped; the same action goes on with them", Text: sentence(err.Error())}
	}
	return notice{Tone: result.Tone, Title: "The moves are complete", Text: result.Text}
}

// finish keeps the last notice of a job, and lets the next one start.
func (m *mover) finish(state notice) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.cancel = nil
	m.ended = time.Now()
	m.state = state
}

// report shows the end of a job only to its owner, since an error may name a topic.
func (m *mover) report(principal string) (state notice, running bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cancel == nil && (principal != m.owner || time.Since(m.ended) > resultTime) {
		return notice{}, false
	}
	return m.state, m.cancel != nil
}

func (m *mover) stop() {
	m.mu.Lock()
	cancel := m.cancel
	m.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// Wait returns when the console's jobs have ended. The broker must have begun to stop.
func (c *Console) Wait() {
	c.mover.stop()
	c.erasures.wait()
}
