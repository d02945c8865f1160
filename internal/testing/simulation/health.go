package simulation

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
)

// noticeWithin is how much virtual time the brokers have to say what is wrong.
const noticeWithin = 30 * time.Second

// warnings asks a broker for the warnings that cluster health shows of it. A broker that does not
// respond has none.
func (n *node) warnings() []tags.Warning {
	dial := n.cluster.network.Dialer("client")
	client, err := kgo.NewClient(kgo.SeedBrokers(n.KafkaAddr()),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }))
	if err != nil {
		panic(err) // The options are constant.
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	status, _, err := ops.Status(ctx, client.SeedBrokers()[0])
	if err != nil || status == nil {
		return nil
	}
	return status.Warnings
}

// awaitWarning waits until one of the nodes has a warning whose message contains all these texts.
func (o *operator) awaitWarning(nodes []*node, texts ...string) error {
	hasAll := func(w tags.Warning) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(w.Message, text) })
	}

	var seen []tags.Warning
	warned := func() bool {
		time.Sleep(500 * time.Millisecond) // Each look costs a connection to each broker.

		seen = nil
		for _, n := range nodes {
			seen = append(seen, n.warnings()...)
		}
		return slices.ContainsFunc(seen, hasAll)
	}

	if !within(noticeWithin, warned) {
		return fmt.Errorf("after %v the health of %v does not name %q; its warnings are %+v", noticeWithin, nodes, texts, seen)
	}
	o.trace.add("health names %q", texts)
	return nil
}

// waiting returns what keeps the node's process from being a member, or "" if nothing does or none runs.
func (n *node) waiting() string {
	p := n.current()
	if p == nil {
		return ""
	}
	return p.host.Meta().Waiting()
}

// awaitWaiting waits until a node says that it waits, for a reason that contains a text.
func (o *operator) awaitWaiting(n *node, text string) error {
	if !within(noticeWithin, func() bool { return strings.Contains(n.waiting(), text) }) {
		return fmt.Errorf("after %v %s does not say %q, but %q", noticeWithin, n, text, n.waiting())
	}
	o.trace.add("%s waits: %s", n, n.waiting())
	return nil
}

// allVote reports whether the metadata's leader counts the process of each node as a voter.
func (c *cluster) allVote() bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()

	for _, n := range c.nodes {
		p := n.current()
		if p == nil {
			return false
		}

		quorum, err := p.host.Meta().Quorum(ctx)
		if err != nil || !votesIn(quorum, n.id, p.host.Incarnation()) {
			return false
		}
	}
	return true
}

// votesIn reports whether an incarnation of a node is a voter.
func votesIn(quorum replication.Quorum, id metadata.NodeID, incarnation metadata.Incarnation) bool {
	return slices.ContainsFunc(quorum.Members, func(m replication.QuorumMember) bool {
		return m.Node == id && m.Incarnation == incarnation && m.Voter
	})
}

// identities are the incarnations that some nodes have at one time.
type identities map[*node]metadata.Incarnation

// identitiesOf notes the incarnations of nodes that run.
func identitiesOf(nodes []*node) identities {
	noted := identities{}
	for _, n := range nodes {
		noted[n] = n.current().host.Incarnation()
	}
	return noted
}

// kept returns an error unless each node runs as the same incarnation, and is registered as that at
// its own address.
func (noted identities) kept() error {
	for n, incarnation := range noted {
		p := n.current()
		if p == nil {
			return fmt.Errorf("%s has stopped", n)
		}
		if p.host.Incarnation() != incarnation {
			return fmt.Errorf("%s has given up its identity", n)
		}

		registered, ok := p.host.Meta().View().Broker(n.id)
		if !ok || registered.Incarnation != incarnation || registered.RPCAddress != n.RPCAddr() {
			return fmt.Errorf("%s has lost its place in the metadata to %+v", n, registered)
		}
	}
	return nil
}
