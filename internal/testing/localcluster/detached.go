package localcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// startDetached starts a node that outlives this process, unless it runs.
func (c *Cluster) startDetached(n int) error {
	if c.detachedPid(n) != 0 {
		return nil
	}
	command, err := c.launch(n)
	if err != nil {
		return err
	}
	pid := command.Process.Pid
	if err := os.WriteFile(c.pidFile(n), []byte(strconv.Itoa(pid)), 0o644); err != nil {
		command.Process.Kill()
		command.Wait()
		return fmt.Errorf("note process of node %d: %w", n, err)
	}

	exited := make(chan struct{})
	go func() {
		command.Wait() // so that a node that fails at once is no zombie here
		close(exited)
	}()
	awaitCommandLine(pid, exited)
	return nil
}

// awaitCommandLine waits until a new process shows its arguments, or has exited. Linux shows none for a
// moment after the start, and detachedPid would take the node for ended.
func awaitCommandLine(pid int, exited <-chan struct{}) {
	for {
		line, err := commandLine(pid)
		if err != nil || len(line) > 0 {
			return
		}

		select {
		case <-exited:
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// detachedPid returns a node's process ID, or 0. The ID may have been reused, so where the system
// exposes command lines, it checks that the process names the node's data directory.
func (c *Cluster) detachedPid(n int) int {
	text, err := os.ReadFile(c.pidFile(n))
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid <= 1 {
		return 0
	}
	process, err := os.FindProcess(pid)
	if err != nil || process.Signal(syscall.Signal(0)) != nil {
		return 0
	}
	line, err := commandLine(pid)
	if err == nil && !namesDataDir(string(line), c.DataDir(n)) {
		return 0
	}
	return pid
}

// namesDataDir reports whether a result of commandLine has dir as its --data-dir. It may spell the
// path in another way: on macOS, /tmp and /var are symbolic links, and case is ignored.
func namesDataDir(line, dir string) bool {
	_, rest, _ := strings.Cut(line, "\x00--data-dir\x00")
	named, _, _ := strings.Cut(rest, "\x00")
	if named == dir {
		return true
	}

	namedInfo, err := os.Stat(named)
	if err != nil {
		return false
	}
	dirInfo, err := os.Stat(dir)
	return err == nil && os.SameFile(namedInfo, dirInfo)
}

// StopDetached ends a detached node with SIGTERM and waits until it is gone;
// was tells whether it ran.
func (c *Cluster) StopDetached(ctx context.Context, n int) (was bool, err error) {
	pid := c.detachedPid(n)
	if pid == 0 {
		return false, c.forget(n)
	}
	process, err := os.FindProcess(pid)
	if err != nil {
		return true, fmt.Errorf("find broker %d: %w", n, err)
	}
	if err := process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return true, fmt.Errorf("stop broker %d: %w", n, err)
	}
	for c.detachedPid(n) == pid {
		select {
		case <-ctx.Done():
			return true, fmt.Errorf("broker %d (process %d) did not end: %w", n, pid, ctx.Err())
		case <-time.After(pollInterval):
		}
	}
	return true, c.forget(n)
}

func (c *Cluster) forget(n int) error {
	if err := os.Remove(c.pidFile(n)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("forget broker %d: %w", n, err)
	}
	return nil
}
