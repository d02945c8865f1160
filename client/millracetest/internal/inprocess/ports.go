package inprocess

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"time"
)

const (
	// lowestPort and highestPort (not included) bound the ports of brokers: below the ephemeral
	// ones of every system, which could become somebody's connection while their broker is down.
	lowestPort, highestPort = 26_000, 32_000
	// portTries bounds how many ports are tried.
	portTries = 100
	// portTimeout bounds how long a restarted broker waits for its old port.
	portTimeout = 5 * time.Second
)

// bind takes a free port for the node's first start, and returns its address.
func (n *Node) bind() (address string, err error) {
	for range portTries {
		var l net.Listener
		address = fmt.Sprintf("127.0.0.1:%d", lowestPort+rand.IntN(highestPort-lowestPort))
		if l, err = net.Listen("tcp", address); err == nil {
			n.bound[address] = l
			return address, nil
		}
	}
	return "", fmt.Errorf("listen on any of %d ports: %w", portTries, err)
}

// listenLocked gives the listener that was bound for the node, or binds its address anew after a
// restart; the system may hold the old one for a moment. The caller holds n.mu. Clients of such a
// listener wait for a starting broker instead of being refused, so a test need not.
func (n *Node) listenLocked(network, address string) (net.Listener, error) {
	if l, ok := n.bound[address]; ok {
		delete(n.bound, address)
		return l, nil
	}
	deadline := time.Now().Add(portTimeout)
	for {
		l, err := net.Listen(network, address)
		if !errors.Is(err, syscall.EADDRINUSE) || time.Now().After(deadline) {
			return l, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
