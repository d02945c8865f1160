//go:build !linux

package vfs

import (
	"errors"
	"fmt"
)

// openVolume always fails, because no system call here keeps Volume's contract.
func openVolume(dir string) (Volume, error) {
	return nil, fmt.Errorf("sync the volume of %s: %w", dir, errors.ErrUnsupported)
}
