package inprocess

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"time"

	"github.com/millrace/millrace/server"
)

const (
	// lowestPort and highestPort (not included) bound the ports that are chosen here: below the
	// ephemeral ones of every system, which could become somebody's connection while their broker
	// is down.
	lowestPort, highestPort = 26_000, 32_000
	// portTries bounds how many ports are tried.
	portTries = 100
	// portTimeout bounds how long a restarted broker waits for its old port.
	portTimeout = 5 * time.Second
)

// Ports are those of one broker; 0 is any free one.
type Ports struct {
	// Kafka and HTTP must be free.
	Kafka, HTTP int
	// RPC is replaced by a free one if it is taken: only the other brokers need to know it.
	RPC int
}

// PortError is a port that cannot be listened on.
type PortError struct {
	// Node is the id of the broker, and Use what it needs the port for: Kafka, HTTP or RPC.
	Node int
	Use  string
	Port int
	Err  error
}

// Error names port, broker and cause.
func (e *PortError) Error() string {
	cause := e.Err
	var number syscall.Errno
	if errors.As(cause, &number) {
		cause = number
	}
	return fmt.Sprintf("listen on port %d, the %s port of broker %d: %v", e.Port, e.Use, e.Node, cause)
}

// Unwrap gives the system's error.
func (e *PortError) Unwrap() error { return e.Err }

// InUse reports whether err says that somebody else has a port.
func InUse(err error) bool {
	const onWindows = syscall.Errno(10048) // package syscall has no name for it
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, onWindows)
}

// bind takes the node's ports.
func (n *Node) bind(ports Ports) (err error) {
	if n.Kafka, err = n.bindPort("Kafka", ports.Kafka); err != nil {
		return err
	}
	if n.cluster.config.HTTP {
		if n.HTTP, err = n.bindPort("HTTP", ports.HTTP); err != nil {
			return err
		}
	}
	if n.RPC, err = n.bindPort("RPC", ports.RPC); err != nil {
		n.RPC, err = n.bindPort("RPC", 0)
	}
	return err
}

func (n *Node) bindPort(use string, wanted int) (address string, err error) {
	for try := 1; ; try++ {
		port := wanted
		if wanted == 0 {
			port = lowestPort + rand.IntN(highestPort-lowestPort)
		}
		address = fmt.Sprintf("127.0.0.1:%d", port)
		l, err := net.Listen("tcp", address)
		if err == nil {
			n.bound[address] = l
			return address, nil
		}
		if wanted != 0 || try == portTries {
			return "", &PortError{Node: n.ID, Use: use, Port: port, Err: err}
		}
	}
}

// openLocked opens the broker; the caller holds n.mu. Its first start takes the listeners that were
// bound for it. Later it binds its own, which refuse clients while it waits for the other brokers;
// the system may hold the old ones for a moment.
func (n *Node) openLocked(ctx context.Context, config server.Config) (*server.Broker, error) {
	if len(n.bound) > 0 {
		config.Listen = func(_, address string) (net.Listener, error) {
			l := n.bound[address]
			delete(n.bound, address)
			return l, nil
		}
	}
	deadline := time.Now().Add(portTimeout)
	for {
		broker, err := server.Open(ctx, config)
		if !InUse(err) || time.Now().After(deadline) {
			return broker, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
