package simulation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/durability/latency"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	// workedRoundWithin is how soon after a broker has fallen sick clients must have their usual latency.
	workedRoundWithin = 15 * time.Second
	// replaceAfter is how long a broker is down in these runs until it is gone.
	replaceAfter = 20 * time.Second
	// restWithin bounds how long after the last fault the cluster must be at rest, and restFor is how
	// long it must then stay so.
	restWithin = 5 * time.Minute
	restFor    = 10 * time.Second
)

// sickness is a fault of one broker that is no plain crash.
type sickness struct {
	name string
	// begin makes a node sick. Healing the network, starting all nodes and cure end that; cure may be nil.
	begin func(*operator, *node) (cure func(), err error)
	// says is what health must then say.
	says string
}

// sicknesses take the seeds in turn, with three brokers and then with five.
var sicknesses = []sickness{
	{"a broker's syncs are slow", (*operator).slowDown, "its disk takes"},
	{"a broker's large packets are dropped", (*operator).narrowLinks, "it is impaired"},
	{"one link is broken", (*operator).breakLink, "records do not pass"},
	{"a broker keeps crashing", (*operator).crashOften, "keeps crashing"},
	{"a broker's clock is off", (*operator).skewClock, "its clock differs"},
	{"a broker is gone", (*operator).abandon, "it is gone"},
}

// sicknessOf returns the sickness of a seed, and the size of its cluster.
func sicknessOf(seed uint64) (_ sickness, brokers int) {
	kinds := uint64(len(sicknesses))
	return sicknesses[seed%kinds], 3 + 2*int(seed/kinds%2)
}

// simulateSickness performs one run with a sick broker. It is called as simulate is.
func simulateSickness(seed uint64) *Result {
	sick, brokers := sicknessOf(seed)
	o := newOperator(seed, brokers)
	for _, n := range o.nodes {
		n.setup.productTimings = true
		n.setup.settings = map[string]string{
			"millrace.rebalance.replace.after.ms":  fmt.Sprint(replaceAfter.Milliseconds()),
			"millrace.rebalance.quiet.ms":          "5000",
			"transaction.state.log.num.partitions": "5",
		}
	}
	return o.sim.finish(o.playSickness(sick))
}

// playSickness checks that the cluster works round a sick broker, and that it comes to rest by itself
// after crashes on top of that.
func (o *operator) playSickness(sick sickness) error {
	if err := o.startCluster(mistake{}); err != nil {
		return err
	}
	if _, err := o.create(latency.Topic, latency.Partitions, nil, o.rng.Uint64); err != nil {
		return err
	}
	usual, err := o.measure()
	if err != nil {
		return err
	}

	patient := o.choosePatient()
	o.trace.add("%s: %s", patient, sick.name)
	o.count[sick.name]++
	cure, err := sick.begin(o, patient)
	if err == nil {
		err = o.checkWorkedRound(sick, usual)
	}
	if err == nil {
		err = o.run(o.rng.IntN(3))
	}
	if cure != nil {
		cure()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", sick.name, err)
	}

	if err := o.sim.injectAndHeal(o.nemesis, 0, "the sickness"); err != nil {
		return err
	}
	if err := errors.Join(o.sim.endLoad(), o.awaitRest()); err != nil {
		return err
	}
	return o.sim.verify(o.nemesis)
}

// choosePatient returns the metadata's leader in half of the runs, and otherwise any node.
func (o *operator) choosePatient() *node {
	leader, known := o.nodes[0].current().host.Meta().Leader()
	if known && o.rng.IntN(2) == 0 {
		return o.nodes[leader-1]
	}
	return o.shuffled()[0]
}

// checkWorkedRound requires that new clients soon have their usual latency, and that health says why.
func (o *operator) checkWorkedRound(sick sickness, usual latency.Medians) error {
	time.Sleep(workedRoundWithin)
	now, err := o.measure()
	if err != nil {
		return err
	}
	return errors.Join(now.Check(usual), o.awaitWarning(o.nodes, sick.says))
}

// measure returns the latency of clients that start now, at the nodes that run.
func (o *operator) measure() (latency.Medians, error) {
	const samples, limit = 5, 30 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	var seeds []string
	for _, n := range o.nodes {
		if n.current() != nil {
			seeds = append(seeds, n.KafkaAddr())
		}
	}

	dial := o.network.Dialer("client")
	medians, err := latency.Measure(ctx, seeds, samples,
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }))
	o.trace.add("new clients take %+v", medians)
	return medians, err
}

func (o *operator) slowDown(n *node) (cure func(), err error) {
	return n.slowSyncs(time.Duration(150+o.rng.IntN(600)) * time.Millisecond), nil
}

func (o *operator) narrowLinks(n *node) (cure func(), err error) {
	const mtu = 1500
	for _, other := range o.others(n) {
		o.network.DropLarge(n.Host(), other.Host(), mtu)
		o.network.DropLarge(other.Host(), n.Host(), mtu)
	}
	return nil, nil
}

func (o *operator) breakLink(n *node) (cure func(), err error) {
	others := o.others(n)
	other := others[o.rng.IntN(len(others))]
	o.trace.add("it does not reach %s", other)
	o.network.Drop(n.Host(), other.Host())
	return nil, nil
}

func (o *operator) crashOften(n *node) (cure func(), err error) {
	for range 3 {
		time.Sleep(5 * time.Second)
		if err := o.restart(n); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (o *operator) skewClock(n *node) (cure func(), err error) {
	n.setup.clockError.Store(int64(-time.Minute))
	return func() { n.setup.clockError.Store(0) }, nil
}

// abandon stops a node, and waits until its replicas are replaced, if there are brokers for that.
func (o *operator) abandon(n *node) (cure func(), err error) {
	o.end(n)
	time.Sleep(replaceAfter)
	if len(o.nodes) == members {
		return nil, nil
	}
	return nil, o.awaitWarning(o.others(n), "its replicas were replaced")
}

// awaitRest waits until all brokers are fit and have replicas, all of those are in sync, and nothing
// has moved for a while.
func (o *operator) awaitRest() error {
	var unrest error
	since := time.Now()
	rests := func() bool {
		time.Sleep(time.Second)
		if found := o.findUnrest(); found != nil {
			unrest = found
			since = time.Now()
		}
		return time.Since(since) >= restFor
	}

	if !within(restWithin, rests) {
		return fmt.Errorf("%v after the last fault: %w", restWithin, unrest)
	}
	o.trace.add("the cluster is at rest")
	return nil
}

// findUnrest returns something that the cluster has yet to mend, or nil.
func (o *operator) findUnrest() error {
	host := o.nodes[0].current().host
	view := host.Meta().View()
	for _, c := range host.Health().Conditions() {
		if c.State != tags.Fit || view.ReplicaCounts()[metadata.NodeID(c.Node)] == 0 {
			return fmt.Errorf("broker %d is %s, and the replicas by broker are %v", c.Node, c.State, view.ReplicaCounts())
		}
	}
	if slices.ContainsFunc(slices.Collect(view.Brokers()), func(b *metadata.Broker) bool { return !b.Filled }) {
		return errors.New("a broker lacks its share")
	}

	for t := range view.Topics() {
		for i, p := range t.Partitions {
			leader, led := host.Leader(t.ID, int32(i))
			if !led || !p.IsSettled() || len(leader.InSync) != members {
				return fmt.Errorf("%s/%d has the replicas %+v and the leader %+v", t.Name, i, p, leader)
			}
		}
	}
	return nil
}
