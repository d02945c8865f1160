package server

import (
	"net"

	"golang.org/x/sys/unix"
)

// onSocket calls do with the descriptor of a connection, if that is an open one of TCP.
func onSocket(conn net.Conn, do func(socket int)) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(func(socket uintptr) { do(int(socket)) })
		}
	}
}

// limitUnsent bounds what a socket takes beyond what its peer has room for; 0 is the system's
// own bound. Where that cannot be done, the latter holds.
func limitUnsent(conn net.Conn, bytes int) {
	onSocket(conn, func(socket int) { _ = unix.SetsockoptInt(socket, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
}

// hangUp closes a connection so that the client's next write fails. After an ordinary close that
// write succeeds, maybe when the broker is long back, and a client that does not watch its idle
// connections takes the missing answer for a failure: franz-go pauses for a second then, while
// it repeats at once what it could not write. So a reset follows the orderly end, which is all
// that a reader sees; but not while answers are on their way, which it would destroy.
func hangUp(conn net.Conn) {
	onSocket(conn, func(socket int) {
		if underWay, err := unix.IoctlGetInt(socket, unix.SIOCOUTQ); err == nil && underWay == 0 && unix.Shutdown(socket, unix.SHUT_WR) == nil {
			_ = unix.SetsockoptLinger(socket, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		}
	})
	conn.Close()
}
