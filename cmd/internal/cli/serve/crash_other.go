//go:build !linux

package serve

// abortOnCrash does nothing where there is no systemd.
func abortOnCrash() {}
