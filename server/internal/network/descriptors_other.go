//go:build !linux && !darwin

package network

// FileLimit returns how many files this process may have open at a time, or 0 if that is unknown.
func FileLimit() int64 { return 0 }
