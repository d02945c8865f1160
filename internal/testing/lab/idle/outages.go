package idle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

// outagesLimit bounds all outages together.
const outagesLimit = 20 * time.Minute

// outages measures what faults cost a few busy partitions beside the idle ones.
type outages struct {
	options
	cluster *localcluster.Cluster
	busy    *writers
	out     io.Writer
}

// measureOutages prints a line for each fault. All brokers must run.
func measureOutages(ctx context.Context, cluster *localcluster.Cluster, o options, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, outagesLimit)
	defer cancel()

	busy, err := startWriters(ctx, cluster.Addrs())
	if err != nil {
		return err
	}
	defer busy.stop()

	m := outages{options: o, cluster: cluster, busy: busy, out: out}
	for _, fault := range []func(context.Context) error{m.killOne, m.stopOne, m.killAll} {
		timeutil.Sleep(ctx, o.settle)
		if _, err := busy.longestWait(ctx); err != nil {
			return err
		}
		if err := fault(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (m outages) killOne(ctx context.Context) error {
	const victim = 2
	if err := m.cluster.Kill(victim); err != nil {
		return err
	}
	waited, err := m.busy.longestWait(ctx)
	if err != nil {
		return err
	}

	// The broker then has something to catch up with in each partition.
	if err := writeAll(ctx, m.cluster.Addrs(), topic, m.partitions); err != nil {
		return err
	}
	synced, err := m.bringBack(ctx, victim)
	if err != nil {
		return err
	}

	fmt.Fprintf(m.out, "one is killed: busy partitions wait %.1f s; all are in sync %.1f s after its start\n", waited.Seconds(), synced.Seconds())
	return nil
}

func (m outages) stopOne(ctx context.Context) error {
	const victim = 3
	began := time.Now()
	if err := m.cluster.Stop(ctx, victim); err != nil {
		return err
	}
	stopped := time.Since(began)

	synced, err := m.bringBack(ctx, victim)
	if err != nil {
		return err
	}

	fmt.Fprintf(m.out, "one is stopped: that takes %.1f s; all are in sync %.1f s after its start\n", stopped.Seconds(), synced.Seconds())
	return nil
}

func (m outages) killAll(ctx context.Context) error {
	if err := m.onAll(m.cluster.Kill); err != nil {
		return err
	}
	began := time.Now()
	if err := m.onAll(m.cluster.StartNode); err != nil {
		return err
	}

	if _, err := m.busy.longestWait(ctx); err != nil {
		return err
	}
	busy := time.Since(began)
	if err := writeAll(ctx, m.cluster.Addrs(), topic, m.partitions); err != nil {
		return err
	}

	fmt.Fprintf(m.out, "all are killed and started: busy partitions take writes after %.1f s, and all after %.1f s\n", busy.Seconds(), time.Since(began).Seconds())
	return nil
}

func (m outages) onAll(do func(node int) error) (err error) {
	for node := 1; node <= m.cluster.Nodes(); node++ {
		err = errors.Join(err, do(node))
	}
	return err
}

// bringBack starts a broker, and returns how long it takes until all replicas are in sync.
func (m outages) bringBack(ctx context.Context, node int) (time.Duration, error) {
	began := time.Now()
	if err := startReady(ctx, m.cluster, node); err != nil {
		return 0, err
	}

	for !m.allInSync(ctx) {
		if !timeutil.Sleep(ctx, 2*writePause) {
			return 0, fmt.Errorf("wait for broker %d to be in sync: %w", node, ctx.Err())
		}
	}
	return time.Since(began), nil
}

func (m outages) allInSync(ctx context.Context) bool {
	topics, err := kadm.NewClient(m.busy.client).ListTopics(ctx)
	inSync := 0
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if len(p.ISR) == replicas {
			inSync++
		}
	})
	return err == nil && inSync == m.partitions+busyPartitions
}
