//go:build !darwin

package localcluster

import (
	"fmt"
	"os"
)

// commandLine returns the arguments of a process, each followed by a zero byte. It fails on a system
// without /proc.
func commandLine(pid int) ([]byte, error) {
	return os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
}
