package process

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

// SetClocks steps the wall clocks of the brokers and the clients. It needs brokers with the build tag
// steppedclock.
func (s *Stage) SetClocks(skipped time.Duration, clockErrors map[int]time.Duration) error {
	for _, m := range s.machines {
		m.mu.Lock()
		executable := s.executableOf(m.broker)
		m.mu.Unlock()

		if !executable.SteppedClock {
			return fmt.Errorf("%w: %s was built without the tag steppedclock", stage.ErrCannotPlay, executable.Origin)
		}
	}

	errorOf := map[*machine]time.Duration{}
	for id, clockError := range clockErrors {
		m, err := s.machine(id)
		if err != nil {
			return err
		}
		errorOf[m] = clockError
	}

	for _, m := range s.machines {
		err := m.clock.set(skipped + errorOf[m])
		if err != nil {
			return err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipped = skipped
	return nil
}

// now returns the clients' wall clock.
func (s *Stage) now() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Round(0).Add(s.skipped)
}

// A wallClock is the clock of one machine: that of this machine, and an offset in a file that the
// broker reads.
type wallClock struct {
	file string

	mu    sync.Mutex
	steps []clockStep
	// dated has the modification times that dateFiles has given out, in Unix nanoseconds.
	dated map[int64]bool
}

// A clockStep says how far a clock has been ahead since some time of this machine.
type clockStep struct {
	since time.Time
	ahead time.Duration
}

// newWallClock returns a clock that is right.
func newWallClock(file string) (*wallClock, error) {
	c := &wallClock{file: file, dated: map[int64]bool{}}
	return c, c.set(0)
}

func (c *wallClock) set(ahead time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.steps = append(c.steps, clockStep{since: time.Now(), ahead: ahead})

	// The broker must never read half a file.
	next := c.file + ".next"
	err := os.WriteFile(next, []byte(ahead.String()), 0o644)
	if err != nil {
		return err
	}
	return os.Rename(next, c.file)
}

// showedLocked returns what the clock showed at a time of this machine.
func (c *wallClock) showedLocked(at time.Time) time.Time {
	var ahead time.Duration
	for _, step := range c.steps {
		if !step.since.After(at) {
			ahead = step.ahead
		}
	}
	return at.Add(ahead)
}

// dateFiles gives the files of a stopped broker the modification times of this clock. The kernel has
// dated them by its own, so after a skip of days a broker would take a fresh segment for an old one.
func (c *wallClock) dateFiles(dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	return filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}

		modified := info.ModTime()
		if c.dated[modified.UnixNano()] {
			return nil
		}

		shown := c.showedLocked(modified)
		if shown.Equal(modified) {
			return nil
		}

		c.dated[shown.UnixNano()] = true
		return os.Chtimes(path, time.Time{}, shown)
	})
}
