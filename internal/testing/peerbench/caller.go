package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

var (
	errCallerGone = errors.New("the caller has closed its connection")
	errNotABroker = errors.New("a process that is not a broker has connected, so clients may be delayed too")
)

// brokerThatCalled returns the number of the broker that holds the other end of a connection on
// loopback. All brokers call from the same address, so it finds their sockets in /proc.
func brokerThatCalled(accepted net.Conn, pids []int) (int, error) {
	socket := callerSocket(accepted)
	if socket == "" {
		return 0, errCallerGone
	}

	for i, pid := range pids {
		if holds(pid, socket) {
			return i + 1, nil
		}
	}

	if callerSocket(accepted) == "" {
		// It may have been a broker's, and closed during the search.
		return 0, errCallerGone
	}
	return 0, errNotABroker
}

// callerSocket returns the name in /proc of a connection's other end, or nothing if that is closed.
func callerSocket(accepted net.Conn) string {
	// The columns of /proc/net/tcp.
	const localColumn, remoteColumn, inodeColumn = 1, 2, 9

	// Java's sockets are in tcp6 also when they use IPv4.
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		for line := range strings.Lines(contents(table)) {
			columns := strings.Fields(line)
			if len(columns) <= inodeColumn || columns[inodeColumn] == "0" {
				continue
			}
			if hasPort(columns[localColumn], accepted.RemoteAddr()) && hasPort(columns[remoteColumn], accepted.LocalAddr()) {
				return "socket:[" + columns[inodeColumn] + "]"
			}
		}
	}
	return ""
}

// hasPort reports whether an address in /proc/net/tcp has the port of addr.
func hasPort(column string, addr net.Addr) bool {
	return strings.HasSuffix(column, fmt.Sprintf(":%04X", addr.(*net.TCPAddr).Port))
}

// holds reports whether a process has a socket open.
func holds(pid int, socket string) bool {
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, descriptor := range descriptors {
		target, err := os.Readlink(descriptor)
		if err == nil && target == socket {
			return true
		}
	}
	return false
}
