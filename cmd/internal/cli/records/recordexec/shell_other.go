//go:build !unix

package recordexec

import (
	"context"
	"errors"
	"os/exec"
)

// newShell fails, since this system has neither the shell nor process groups.
func newShell(context.Context, ...string) (*exec.Cmd, error) {
	return nil, errors.New("it needs /bin/sh, which this system lacks; on Windows, use WSL")
}
