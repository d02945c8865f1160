//go:build differential

package differential

import "syscall"

// childAttributes makes the kernel end Kafka when the test dies, as it does at its time-out.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
