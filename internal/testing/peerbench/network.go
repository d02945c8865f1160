package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// farBroker is the one whose links differ from the others, if any do. It then leads no partition.
	farBroker = brokers

	// A link that stalls delivers nothing for stallLength, as TCP does until it retransmits a lost
	// packet. That happens once in each stallPeriod.
	stallLength = 200 * time.Millisecond
	stallPeriod = 2 * time.Second

	// maxRoundTrip rejects a mistaken unit, with which brokers would only time out.
	maxRoundTrip = time.Second
)

const networksHelp = `Networks, for -rtt. Clients are near all brokers. Kafka's controllers are not delayed.
  10ms        that round trip between all brokers; 0 is plain loopback
  far:40ms    only between broker 3 and the others, which lead all partitions (not JetStream)
  10ms+stall  and the links of broker 3, which leads nothing, stop for 0.2 s in 2 s (not JetStream)
`

// A network is what lies between the brokers. The zero value is that of a run without -rtt.
type network struct {
	name      string
	roundTrip time.Duration
	onlyFar   bool // the round trip is that to farBroker, and the others are next to each other
	stalls    bool // the links of farBroker do
}

// parseNetworks reads the value of -rtt.
func parseNetworks(list string) ([]network, error) {
	if list == "" {
		return nil, nil
	}

	var networks []network
	for word := range strings.SplitSeq(list, ",") {
		n, err := parseNetwork(word)
		if err != nil {
			return nil, err
		}
		if slices.Contains(networks, n) {
			return nil, fmt.Errorf("%q is named twice", word)
		}
		networks = append(networks, n)
	}
	return networks, nil
}

func parseNetwork(word string) (network, error) {
	duration, onlyFar := strings.CutPrefix(word, "far:")
	duration, stalls := strings.CutSuffix(duration, "+stall")
	roundTrip, err := time.ParseDuration(duration)
	if err != nil {
		return network{}, fmt.Errorf("%q is not like 10ms, far:40ms or 10ms+stall", word)
	}
	if roundTrip < 0 || roundTrip > maxRoundTrip {
		return network{}, fmt.Errorf("%q is not between 0 and %v", word, maxRoundTrip)
	}

	// Results are grouped by name, so 0.01s and 10ms get the same.
	name := strings.Replace(word, duration, roundTrip.String(), 1)
	return network{name: name, roundTrip: roundTrip, onlyFar: onlyFar, stalls: stalls}, nil
}

// needsProxy reports whether any link differs from loopback.
func (n network) needsProxy() bool { return n.roundTrip > 0 || n.stalls }

// needsNearLeaders reports whether farBroker must be only a follower.
func (n network) needsNearLeaders() bool { return n.onlyFar || n.stalls }

// suits leaves out JetStream where leaders must be placed, which is done only in Kafka's protocol.
func (n network) suits(sys system) bool { return sys.kind != jetStream || !n.needsNearLeaders() }

// checkSomeSystemSuits fails if a network would get no turn at all.
func checkSomeSystemSuits(networks []network, systems []system) error {
	for _, n := range networks {
		if !slices.ContainsFunc(systems, n.suits) {
			return fmt.Errorf("-rtt %s cannot keep JetStream's leaders off broker %d; add another system", n.name, farBroker)
		}
	}
	return nil
}

// shortestAck returns the time that a leader needs to hear from its nearest follower.
func (n network) shortestAck() time.Duration {
	if n.onlyFar {
		return 0
	}
	return n.roundTrip
}

// A link is the way between two brokers. It is the same in both directions.
type link struct {
	oneWay time.Duration
	stalls bool
}

// link returns the link between two brokers.
func (n network) link(a, b int) link {
	switch {
	case a == b:
		// A broker that starts calls its own advertised address.
		return link{}
	case a == farBroker || b == farBroker:
		return link{oneWay: n.roundTrip / 2, stalls: n.stalls}
	case n.onlyFar:
		return link{}
	}
	return link{oneWay: n.roundTrip / 2}
}

// arrival returns when bytes reach the other end. Both times count from the start of the proxy.
func (l link) arrival(sent time.Duration) time.Duration {
	due := sent + l.oneWay
	untilNextPeriod := stallPeriod - due%stallPeriod
	if l.stalls && untilNextPeriod <= stallLength {
		return due + untilNextPeriod
	}
	return due
}
