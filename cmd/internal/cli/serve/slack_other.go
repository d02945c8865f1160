//go:build !linux

package serve

// relaxTimers does nothing: only Linux has a timer slack to set.
func relaxTimers() {}
