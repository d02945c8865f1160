//go:build !linux

package kafkajars

import "syscall"

// ChildAttributes returns none: only Linux can end a child when the test dies.
func ChildAttributes() *syscall.SysProcAttr { return nil }
