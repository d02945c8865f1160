package localcluster

import "golang.org/x/sys/unix"

// commandLine returns the arguments of a process, each followed by a zero byte. macOS puts their
// number and the executable's path before them, and the environment after them.
func commandLine(pid int) ([]byte, error) {
	return unix.SysctlRaw("kern.procargs2", pid)
}
