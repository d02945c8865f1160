//go:build linux || darwin

package doctor

import (
	"math"

	"golang.org/x/sys/unix"
)

// ownFileLimit is how many files this process may open, and so a broker that is started as it was;
// 0 if that is not known.
func ownFileLimit() int64 {
	var files unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &files) // a failure leaves 0
	return int64(min(files.Cur, math.MaxInt64))
}
