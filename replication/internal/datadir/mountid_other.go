//go:build !linux

package datadir

// mountIDs knows no mounts: only Linux tells whether its page cache has survived.
func mountIDs([]string) []string { return nil }
