package simulation

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server"
)

// setup is what an operator decides about a machine, apart from its disk. A process reads join and
// settings when it starts.
type setup struct {
	join     []string
	settings map[string]string
	// productTimings gives raft the product's timeouts, and not the simulator's short ones.
	productTimings bool
	// clockError is how many nanoseconds the machine's wall clock is ahead.
	clockError atomic.Int64
	// mayExit is set while it is right for the broker to stop by itself.
	mayExit atomic.Bool
	// exited is why it last did so, or nil.
	exited atomic.Pointer[error]
}

// newSetup returns the correct setup for a member of a cluster of these nodes.
func newSetup(nodes []*node) *setup {
	return &setup{join: rpcAddresses(nodes), settings: map[string]string{"log.retention.check.interval.ms": "500"}}
}

// rpcAddresses returns the --join list that names these nodes.
func rpcAddresses(nodes []*node) (addresses []string) {
	for _, n := range nodes {
		addresses = append(addresses, n.RPCAddr())
	}
	return addresses
}

// wallClock reads the machine's wall clock.
func (s *setup) wallClock() time.Time {
	return time.Now().Add(time.Duration(s.clockError.Load()))
}

// machines returns the nodes and the strangers.
func (c *cluster) machines() []*node { return slices.Concat(c.nodes, c.strangers) }

// openAsSetUp starts a whole broker. Of config it takes only what makes the machine a simulated one,
// so that policies and defaults are those of a real broker with the node's setup.
func (n *node) openAsSetUp(p *process, config replication.Config) (err error) {
	if n.setup.productTimings {
		config.Timings = replication.Timings{}
	}

	whole := n.Config(int32(n.id), n.setup.join)
	whole.Settings = maps.Clone(n.setup.settings)
	whole.Dial = config.Dial
	whole.Logger = p.logger

	blocks := hook.Of(&whole)
	blocks.FS = config.FS
	blocks.Timings = config.Timings
	blocks.OpenHost = func(ctx context.Context, given replication.Config) (_ *replication.Host, err error) {
		given.WallClock = n.setup.wallClock
		given.Fatal = func(err error) { n.exit(p, err) }
		p.host, err = replication.Open(ctx, given)
		return p.host, err
	}

	p.broker, err = server.Open(context.Background(), whole)
	return err
}

// exit ends a process that has called Fatal, as the command does.
func (n *node) exit(p *process, err error) {
	if p.dead.Load() {
		return
	}

	n.cluster.trace.add("%s exits: %v", n, err)
	if !n.setup.mayExit.Load() {
		n.cluster.faults.Add(durability.CE, "%s exited: %v", n, err)
	}
	n.setup.exited.Store(&err)
	n.crashInIO(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
}

// readDisk returns a copy of all that is on a node's disk. The node may be running.
func (o *operator) readDisk(n *node) *crashfs.FS {
	synctest.Wait() // Clone must not race with a call to the disk.
	return n.Disk().Clone(o.rng.Int64())
}

// snapshot copies a node's disk as a snapshot of its volume does, which may lack unsynced data.
func (o *operator) snapshot(n *node) *crashfs.FS {
	o.trace.add("the disk of %s is copied", n)
	disk := o.readDisk(n)
	disk.Crash(crashfs.CrashOptions{})
	return disk
}

// swapDisk gives a stopped node another disk, and returns the one that it had.
func (o *operator) swapDisk(n *node, disk *crashfs.FS, what string) (previous *crashfs.FS) {
	o.trace.add("%s gets %s", n, what)
	n.crashing.Wait()

	previous = n.Disk()
	n.SetDisk(disk)
	n.Reboot() // The page cache holds nothing of this disk.
	return previous
}

// addStranger adds a machine that has the node id of an original, and other addresses. The caller
// sets it up.
func (o *operator) addStranger(alias string, original *node, disk *crashfs.FS) *node {
	stranger := o.newNode(alias, original.id, disk)
	o.strangers = append(o.strangers, stranger)
	o.latency()
	return stranger
}

// stopStrangers turns all strangers off for good.
func (o *operator) stopStrangers() {
	for _, stranger := range o.strangers {
		o.end(stranger)
	}
}
