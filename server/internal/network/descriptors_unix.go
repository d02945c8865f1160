//go:build linux || darwin

package network

import (
	"math"
	"syscall"
)

// FileLimit returns how many files this process may have open at a time, or 0 if that is unknown.
// Go's runtime raises the soft limit to the hard one at startup.
func FileLimit() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int64(min(limit.Cur, math.MaxInt64))
}
