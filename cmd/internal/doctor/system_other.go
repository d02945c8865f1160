//go:build !linux && !darwin

package doctor

// fileSystem names the kind that holds a directory; empty if it is not known.
func fileSystem(string) string { return "" }

// ownFileLimit is how many files this process may open; 0 if that is not known.
func ownFileLimit() int64 { return 0 }
