//go:build !linux

package chaos

import (
	"context"
	"errors"
	"flag"

	"github.com/millrace/millrace/internal/testing/lab/command"
)

func setup(*flag.FlagSet) command.Run {
	return func(context.Context) error {
		return errors.New("FAILED it needs the network namespaces and the mounts of Linux")
	}
}
