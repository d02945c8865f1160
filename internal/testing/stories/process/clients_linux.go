package process

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/clients"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
	"github.com/millrace/millrace/internal/timeutil"
)

// StartClient starts a client: one of Go in this process, and any other in its library's driver.
func (s *Stage) StartClient(c stage.Client, reporter stage.Reporter) (stage.Running, error) {
	c = s.logins.apply(c)
	if s.programs.Drivers[c.Library] == nil {
		// Without a dial function they connect as their defaults say.
		return clients.Start(c, reporter, nil, s.now)
	}

	d, err := s.driverOf(c.Library)
	if err != nil {
		return stage.Running{}, err
	}

	outcomes, err := d.add(c, s.logins.files.CAFile(), reporter)
	if err != nil {
		return stage.Running{}, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	var sending sync.WaitGroup
	if c.Role == stage.Producer || c.Role == stage.Transactor {
		sending.Go(func() { s.keepSending(ctx, d, c, outcomes, reporter) })
	}

	stop := func() {
		cancel()
		sending.Wait()
		d.remove(c.Name)
	}
	return stage.Running{Timeout: timeoutOf(c), Idempotent: isIdempotent(c), Stop: stop}, nil
}

// SetDisconnected implements [stage.Stage].
func (s *Stage) SetDisconnected(string, bool) error {
	return fmt.Errorf("%w: all its clients share one machine", stage.ErrCannotPlay)
}

// driverOf returns a library's driver, which starts with its first client.
func (s *Stage) driverOf(library story.Library) (*driver, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	d, started := s.drivers[library]
	if started {
		return d, nil
	}

	d, err := startDriver(s.programs.Drivers[library], filepath.Join(s.dir, string(library)+".log"))
	if err != nil {
		return nil, err
	}

	s.drivers[library] = d
	return d, nil
}

// keepSending has a client send one record after another, and reports each outcome.
func (s *Stage) keepSending(ctx context.Context, d *driver, c stage.Client, outcomes <-chan event, reporter stage.Reporter) {
	for n := 1; ctx.Err() == nil; n++ {
		value := c.Value(n)
		err := d.tell(c.Name, "send", value, s.now().UnixMilli())
		if err != nil {
			reporter.Failed(err)
			return
		}

		select {
		case outcome := <-outcomes:
			report(reporter, value, outcome)
		case <-ctx.Done():
			return
		}

		timeutil.Sleep(ctx, stage.Pause)
	}
}

func report(reporter stage.Reporter, value string, outcome event) {
	switch outcome.kind {
	case acknowledged:
		reporter.Acknowledged(outcome.partition, outcome.offset, value)
	case refused:
		reporter.Refused(value, outcome.err)
	default:
		reporter.Failed(outcome.err)
	}
}

// timeoutOf returns how long a driver's library waits for a silent broker or member, by its defaults.
func timeoutOf(c stage.Client) time.Duration {
	switch {
	case c.Library == story.Librdkafka:
		return 60 * time.Second // socket.timeout.ms
	case c.Role == stage.Consumer:
		return 45 * time.Second // session.timeout.ms
	default:
		return 30 * time.Second // request.timeout.ms
	}
}

// isIdempotent reports whether a driver's client is. A plain producer of librdkafka is not, by default.
func isIdempotent(c stage.Client) bool {
	return c.Library != story.Librdkafka || c.Role != stage.Producer
}
