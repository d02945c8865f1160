package log

import (
	"context"

	"github.com/millrace/millrace/segment"
)

// pendingSync is the sync that CommitEarly has left in flight.
type pendingSync struct {
	first segment.Index // of the append
	done  chan struct{}
	err   error // valid once done is closed
}

// CommitEarly is Commit for a leader, which sends the entries to its followers while it syncs them.
// It may return, with the entries visible, before their last round is durable. The caller must not
// count them as stored until AwaitSync says so. Whatever else changes the end of the log waits for
// that sync, so still only the last round can be torn.
//
// Unless CommitEarly returns an error, it calls ended once, from any goroutine and perhaps before
// it returns, with nil or a *FatalError.
func (a *Append) CommitEarly(ended func(error)) error {
	l := a.log
	l.append.Lock()
	a.early = true
	if err := a.write(); err != nil {
		a.Abort()
		l.append.Unlock()
		return err
	}
	var pending *pendingSync
	if a.roundOpen {
		pending = &pendingSync{first: a.begun, done: make(chan struct{})}
		l.syncing.Store(pending) // before anybody can read the entries
	}
	a.publish()
	a.end()
	if pending == nil {
		ended(l.finishAppend(nil))
	} else {
		go func() { ended(l.finishAppend(pending)) }()
	}
	return nil
}

// finishAppend does the pending sync, if there is one, writes the index, and unlocks l.append.
// Only then do the waiters go on, so an acknowledgement finds the log as it does after Commit.
func (l *Log) finishAppend(pending *pendingSync) error {
	if pending == nil {
		defer l.append.Unlock()
		return l.flushIndex()
	}
	defer close(pending.done)
	defer l.append.Unlock()
	if err := l.tail.writer.FinishRound(); err != nil {
		pending.err = l.failForGood("append", err)
		return pending.err
	}
	l.steps.Add(1)
	if pending.err = l.flushIndex(); pending.err == nil {
		l.syncing.Store(nil)
	}
	return pending.err
}

// AwaitSync returns nil once no entry up to through waits for the sync of a CommitEarly. It returns
// a *FatalError if that sync has failed.
func (l *Log) AwaitSync(ctx context.Context, through segment.Index) error {
	pending := l.syncing.Load()
	if pending == nil || through < pending.first {
		return nil
	}
	select {
	case <-pending.done:
		return pending.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
