//go:build unix

package recordexec

import (
	"context"
	"os/exec"
	"syscall"
)

// newShell returns a shell that is not started yet. The end of ctx kills its process group.
func newShell(ctx context.Context, args ...string) (*exec.Cmd, error) {
	shell := exec.CommandContext(ctx, "/bin/sh", args...)

	// In a session of its own it does not get the terminal's Ctrl-C, so it can finish its record.
	// And a prompt for a password fails at once, instead of stopping it until the timeout.
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	shell.Cancel = func() error {
		return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL)
	}
	return shell, nil
}
