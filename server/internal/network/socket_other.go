//go:build !linux

package network

import "net"

// limitUnsent leaves it to the system how much a socket takes.
func limitUnsent(net.Conn, int) {}

// hangUp closes a connection.
func hangUp(conn net.Conn, _ []byte) { conn.Close() }
