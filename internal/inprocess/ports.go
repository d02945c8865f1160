package inprocess

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/millrace/millrace/server"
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

// openLocked opens the broker; the caller holds n.mu. After a restart the system may hold the old
// ports for a moment.
//
// With a Listen function clients wait for a starting broker, so that a test need not. One that a
// partition may keep from starting refuses them instead, and they turn to the other brokers.
func (n *Node) openLocked(ctx context.Context, config server.Config) (*server.Broker, error) {
	cutOff := func(other *Node) bool { return !n.cluster.Reaches(n.ID, other.ID) }
	if !slices.ContainsFunc(n.cluster.nodes, cutOff) {
		config.Listen = n.listenLocked
	}
	deadline := time.Now().Add(portTimeout)
	for {
		broker, err := server.Open(ctx, config)
		if !errors.Is(err, syscall.EADDRINUSE) || time.Now().After(deadline) {
			return broker, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// listenLocked gives the listener that was bound for the first start, or else a new one.
func (n *Node) listenLocked(network, address string) (net.Listener, error) {
	if l, ok := n.bound[address]; ok {
		delete(n.bound, address)
		return l, nil
	}
	return net.Listen(network, address)
}
