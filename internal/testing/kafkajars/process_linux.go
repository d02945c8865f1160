package kafkajars

import "syscall"

// ChildAttributes makes the kernel end a child when the test dies, as it does at its time-out.
func ChildAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
