package devcluster

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/millrace/millrace/internal/testing/localcluster"
)

const (
	// DefaultPort is the Kafka port of the first broker.
	DefaultPort = 9092

	// portStep is the distance between the ports of one broker and those of the next.
	portStep = 1000
	// httpOffset and rpcOffset lead from a Kafka port to the others: 9092, 9644 and 33145.
	httpOffset, rpcOffset = 9644 - DefaultPort, 33145 - DefaultPort
	lastPort              = 65535
)

// MaxPort is the highest Config.Port that leaves room for so many brokers.
func MaxPort(nodes int) int { return lastPort - httpOffset - (nodes-1)*portStep }

// portsFrom gives the ports of each broker; 0 is any free one.
func portsFrom(first, nodes int) []localcluster.Ports {
	ports := make([]localcluster.Ports, nodes)
	for i := 0; i < nodes && first != 0; i++ {
		kafka := first + i*portStep
		ports[i] = localcluster.Ports{Kafka: kafka, HTTP: kafka + httpOffset}
		if kafka+rpcOffset <= lastPort {
			ports[i].RPC = kafka + rpcOffset
		}
	}
	return ports
}

// FreePort is a Config.Port shortly after the given one whose ports are all free now, or else 0.
func FreePort(after, nodes int) int {
	for port := after + 1; port <= min(after+20, MaxPort(nodes)); port++ {
		bound := listeners{}
		_, err := bound.bindAll(portsFrom(port, nodes))
		if bound.close(); err == nil {
			return port
		}
	}
	return 0
}

// PortError is a port that cannot be listened on.
type PortError struct {
	node, port int
	use        string
	cause      error
}

// Error names port, broker and cause.
func (e *PortError) Error() string {
	return fmt.Sprintf("listen on port %d, the %s port of broker %d: %v", e.port, e.use, e.node, e.cause)
}

// InUse reports whether another program has the port.
func (e *PortError) InUse() bool {
	const onWindows = syscall.Errno(10048) // package syscall has no name for it
	return errors.Is(e.cause, syscall.EADDRINUSE) || errors.Is(e.cause, onWindows)
}

// listeners are bound ports, by address.
type listeners map[string]net.Listener

// bindAll takes the ports of all brokers before any starts, so that each knows where the others
// will be. An RPC port that is taken is replaced, since only the brokers need to know it.
func (ls listeners) bindAll(ports []localcluster.Ports) (nodes []Node, err error) {
	for i, p := range ports {
		n := Node{ID: i + 1}
		if n.Kafka, err = ls.bind(n.ID, "Kafka", p.Kafka); err != nil {
			return nil, err
		}
		if n.HTTP, err = ls.bind(n.ID, "HTTP", p.HTTP); err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	for i, p := range ports { // last, so that a replacement takes no port of a later broker
		if nodes[i].RPC, err = ls.bind(i+1, "RPC", p.RPC); err != nil {
			nodes[i].RPC, err = ls.bind(i+1, "RPC", 0)
		}
		if err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

func (ls listeners) bind(node int, use string, port int) (address string, err error) {
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		if number, ok := errors.AsType[syscall.Errno](err); ok {
			err = number
		}
		return "", &PortError{node: node, port: port, use: use, cause: err}
	}
	ls[l.Addr().String()] = l
	return l.Addr().String(), nil
}

// take hands a listener to its broker, which closes it.
func (ls listeners) take(_, address string) (net.Listener, error) {
	l := ls[address]
	delete(ls, address)
	return l, nil
}

// close closes those that no broker has taken.
func (ls listeners) close() {
	for _, l := range ls {
		l.Close()
	}
}
