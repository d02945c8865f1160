package millracetest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/internal/inprocess"
	"github.com/millrace/millrace/internal/ops"
)

// Isolate cuts the broker with this id off from all others, which reach each other. It is
// [Cluster.Split] with one side.
func (c *Cluster) Isolate(id int) {
	c.t.Helper()
	c.Split([]int{id})
}

// Split partitions the network between the brokers. Each side is a list of ids, and the brokers
// that no side names are one more. Connections between sides are cut in both directions and new
// ones are refused, also after a restart. Clients still reach every broker;
// helpers such as [Cluster.Send] use only the side of the majority, if there is one.
//
// A Split replaces the one before it, and lasts until [Cluster.Heal].
func (c *Cluster) Split(sides ...[]int) {
	c.t.Helper()
	named := slices.Concat(sides...)
	for i, id := range named {
		if c.node(id); slices.Contains(named[:i], id) {
			c.t.Fatalf("millracetest: broker %d is named twice in the sides %v", id, sides)
		}
	}
	whole := func(side []int) bool { return len(side) == len(c.nodes.Nodes()) }
	if len(named) == 0 || slices.ContainsFunc(sides, whole) {
		c.t.Fatalf("millracetest: the sides %v leave all brokers on one side", sides)
	}
	c.nodes.Split(sides...)
}

// Heal ends a [Cluster.Split] or [Cluster.Isolate]. It does not wait: the brokers connect again
// within a second, and then catch up.
func (c *Cluster) Heal() { c.nodes.Split() }

// reached counts the running brokers among ids that a broker reaches, itself included.
func (c *Cluster) reached(from *inprocess.Node, ids []int32) (count int) {
	for _, n := range c.nodes.Nodes() {
		if slices.Contains(ids, int32(n.ID)) && n.Runs() && c.nodes.Reaches(from.ID, n.ID) {
			count++
		}
	}
	return count
}

// bestAddrs are the addresses of the running brokers that reach a majority, or else all.
func (c *Cluster) bestAddrs() (addrs []string) {
	var ids []int32
	for _, n := range c.nodes.Nodes() {
		ids = append(ids, int32(n.ID))
	}
	for _, n := range c.nodes.Nodes() {
		if n.Runs() && c.reached(n, ids) > len(ids)/2 {
			addrs = append(addrs, n.Kafka)
		}
	}
	if len(addrs) == 0 {
		return c.Addrs()
	}
	return addrs
}

// Leader returns the id of the broker that leads a partition, and waits for an election if need
// be. It never names a broker that is down or cut off from the majority of the replicas, even if
// that one still takes itself for the leader.
func (c *Cluster) Leader(topic string, partition int) int {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	for {
		leader, epoch, running, unknown := 0, int32(-1), 0, 0
		for _, n := range c.nodes.Nodes() {
			if !n.Runs() {
				continue
			}
			running++
			p, exists, err := c.askPartition(ctx, n, topic, partition)
			switch {
			case err != nil:
			case !exists:
				unknown++
			case int(p.Leader) == n.ID && p.LeaderEpoch > epoch && c.reached(n, p.Replicas) > len(p.Replicas)/2:
				leader, epoch = n.ID, p.LeaderEpoch
			}
		}
		switch {
		case leader != 0:
			return leader
		case running > 0 && unknown == running:
			c.t.Fatalf("millracetest: there is no partition %d of a topic %q", partition, topic)
		case !pause(ctx):
			c.t.Fatalf("millracetest: partition %d of topic %q has no leader after %s%s", partition, topic, c.timeout, c.faults())
		}
	}
}

// askPartition returns what one broker knows of a partition.
func (c *Cluster) askPartition(ctx context.Context, n *inprocess.Node, topic string, partition int) (p kmsg.MetadataResponseTopicPartition, exists bool, err error) {
	const patience = time.Second // a broker that has not caught up yet does not answer
	opts := []kgo.Opt{kgo.SeedBrokers(n.Kafka), kgo.RequestTimeoutOverhead(patience)}
	if l := c.login; l != nil {
		opts = append(opts, kgo.DialTimeout(patience), kgo.DialTLSConfig(l.tls), kgo.SASL(scram.Auth{User: l.admin.Name, Pass: l.admin.Password}.AsSha256Mechanism()))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return p, false, err
	}
	defer cl.Close()
	response, err := ops.MetadataQuery{Topics: []string{topic}}.Ask(ctx, cl.SeedBrokers()[0])
	if err != nil {
		return p, false, err
	}
	for _, t := range response.Topics {
		if t.ErrorCode == kerr.LeaderNotAvailable.Code {
			return p, false, kerr.LeaderNotAvailable
		}
		for _, p := range t.Partitions {
			if int(p.Partition) == partition {
				return p, true, nil
			}
		}
	}
	return p, false, nil
}

// faults is an addition to a message that recalls what the test has done to the cluster.
func (c *Cluster) faults() (text string) {
	var down []int
	var sides [][]int
	for _, n := range c.nodes.Nodes() {
		if !n.Runs() {
			down = append(down, n.ID)
		}
		if i := slices.IndexFunc(sides, func(side []int) bool { return c.nodes.Reaches(n.ID, side[0]) }); i >= 0 {
			sides[i] = append(sides[i], n.ID)
		} else {
			sides = append(sides, []int{n.ID})
		}
	}
	if len(down) > 0 {
		text += fmt.Sprintf("; brokers that are down: %v", down)
	}
	if len(sides) > 1 {
		text += fmt.Sprintf("; the network is split into %v", sides)
	}
	return text
}
