//go:build !linux && !darwin

package brokerstatus

// FileLimit is how many files this process may have open at a time, 0 if that is
// not known.
func FileLimit() int64 { return 0 }
