package mirror

import (
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/tools/mirror"
	"github.com/millrace/millrace/internal/tools/transfer"
)

const (
	progressInterval = 2 * time.Second
	// quietInterval is the time between two lines of a mirror whose state stays the same.
	quietInterval = time.Minute
	// caughtUpWithin is how old a copy may be to count as caught up while producers go on.
	caughtUpWithin = time.Second
	// idleWithin is how long a source without new records may take to say so.
	idleWithin = 10 * time.Second
)

// showProgress prints the lines that are not empty on standard error, until stop is called.
func (s *sides) showProgress(line func(time.Time) string) (stop func()) {
	done, ticker := make(chan struct{}), time.NewTicker(progressInterval)
	var running sync.WaitGroup
	running.Go(func() {
		for s.app.Format == "text" {
			select {
			case <-done:
				return
			case now := <-ticker.C:
				if text := line(now); text != "" {
					s.tell(text)
				}
			}
		}
	})
	return func() { ticker.Stop(); close(done); running.Wait() }
}

// showWork is showProgress for verify and promote.
func (s *sides) showWork(work *transfer.Work) (stop func()) {
	var copying, comparing trend
	return s.showProgress(func(now time.Time) string {
		if left := work.Copy.Load(); left > 0 {
			return "copying: " + copying.left(now, left)
		} else if left := work.Compare.Load(); left > 0 {
			return "comparing: " + comparing.left(now, left)
		}
		return ""
	})
}

// trend is the latest values of a figure.
type trend []sample

type sample struct {
	at    time.Time
	value int64
}

// perSecond adds a value, and returns how fast the figure has risen in the last half minute.
func (t *trend) perSecond(now time.Time, value int64) float64 {
	*t = append((*t)[max(len(*t)-15, 0):], sample{now, value})
	return float64(value-(*t)[0].value) / max(now.Sub((*t)[0].at), 1).Seconds()
}

// left estimates the time from how fast the rest shrinks, which allows for what producers add.
func (t *trend) left(now time.Time, offsets int64) string {
	text := app.Count(offsets, "offset") + " left"
	switch rate := -t.perSecond(now, offsets); {
	case rate > 0:
		return fmt.Sprintf("%s, about %s more", text, time.Duration(min(max(float64(offsets)/rate, 1), 1e9))*time.Second)
	case rate < 0:
		return text + " and growing"
	}
	return text
}

// copyMeter words the progress of a run.
type copyMeter struct {
	lag, bytes trend
	state      string // of the last line
	wrote      time.Time
}

func (m *copyMeter) line(now time.Time, s mirror.Stats) string {
	state, rate := "copying: "+m.lag.left(now, s.Lag), m.bytes.perSecond(now, s.Bytes)
	switch {
	case s.Waiting+s.Stopped == 0 && (s.Lag == 0 && s.Age < idleWithin || s.Age < caughtUpWithin):
		state, m.lag = "caught up", nil
	case s.Lag == 0:
		state = "not caught up"
	case s.Waiting > 0: // the lag of a partition is unknown until it has been fetched
		state, m.lag = "copying: at least "+app.Count(s.Lag, "offset")+" left", nil
	}
	if s.Waiting > 0 {
		state += ", " + app.Count(s.Waiting, "partition") + " waiting"
	}
	if s.Stopped > 0 {
		state += ", " + app.Count(s.Stopped, "partition") + " stopped"
	}
	if state == m.state && now.Sub(m.wrote) < quietInterval {
		return ""
	}
	m.state, m.wrote = state, now
	text := fmt.Sprintf("%s; copied %s, %s", state, app.Count(s.Records, "record"), app.ShowBytes(s.Bytes))
	if rate >= 1 {
		text += fmt.Sprintf(", %s/s", app.ShowBytes(int64(rate)))
	}
	return text
}
