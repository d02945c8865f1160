//go:build unix

package soak

import (
	"context"
	"fmt"
	"syscall"
	"time"
)

// maxPause is long enough that most paused leaders wake up with a successor.
const maxPause = 5 * time.Second

// pause suspends a broker for a while.
func (s *soak) pause(ctx context.Context, n int) error {
	pid := s.cluster.Pid(n)
	if pid <= 0 { // which would signal a whole process group
		return fmt.Errorf("node %d is not running", n)
	} else if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return fmt.Errorf("pause node %d: %w", n, err)
	}
	s.sleepUpTo(ctx, maxPause)
	return syscall.Kill(pid, syscall.SIGCONT)
}
