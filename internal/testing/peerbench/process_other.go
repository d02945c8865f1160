//go:build !linux

package main

import (
	"io/fs"
	"syscall"
)

func allocated(file fs.FileInfo) int64 { return file.Size() }

var clientAttributes *syscall.SysProcAttr
