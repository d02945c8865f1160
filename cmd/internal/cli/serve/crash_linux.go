package serve

import (
	"os"
	"runtime/debug"
	"syscall"
)

// abortOnCrash makes Go's runtime end a crashed broker with SIGABRT. Its own exit code is 2, which
// systemd would take for a wrong setting, and not restart. A core file would hold keys and records,
// so only GOTRACEBACK=crash allows one.
func abortOnCrash() {
	if os.Getenv("GOTRACEBACK") != "crash" {
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // a process may always lower it
		debug.SetTraceback("crash")
	}
}
