//go:build !linux && !darwin

package doctor

// fileSystem names the kind that holds a directory; empty if it is not known.
func fileSystem(string) string { return "" }
