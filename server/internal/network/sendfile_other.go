//go:build !linux

package network

import "net"

// newSendfiler returns nil: outside Linux, file ranges are read and then written.
func newSendfiler(net.Conn, chan struct{}) sendfiler { return nil }
