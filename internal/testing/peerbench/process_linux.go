package main

import (
	"io/fs"
	"syscall"
)

func allocated(file fs.FileInfo) int64 { return file.Sys().(*syscall.Stat_t).Blocks * 512 }

// clientAttributes keep Ctrl-C from a client, whose exit would count as a failed load, and have the
// kernel kill the client when this process dies.
var clientAttributes = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
