package devcluster

import (
	"github.com/millrace/millrace/internal/inprocess"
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
func portsFrom(first, nodes int) []inprocess.Ports {
	ports := make([]inprocess.Ports, nodes)
	for i := 0; i < nodes && first != 0; i++ {
		kafka := first + i*portStep
		ports[i] = inprocess.Ports{Kafka: kafka, HTTP: kafka + httpOffset}
		if kafka+rpcOffset <= lastPort {
			ports[i].RPC = kafka + rpcOffset
		}
	}
	return ports
}

// FreePort is a Config.Port shortly after the given one whose ports are all free now, or else 0.
func FreePort(after, nodes int) int {
	for port := after + 1; port <= min(after+20, MaxPort(nodes)); port++ {
		if c, err := inprocess.Listen(inprocess.Config{Nodes: nodes, Ports: portsFrom(port, nodes), HTTP: true}); err == nil {
			c.KillAll()
			return port
		}
	}
	return 0
}

// PortError is a port that [Start] cannot listen on.
type PortError = inprocess.PortError
