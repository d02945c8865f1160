package simulation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/queueload"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server"
)

// stateTopic is where the transaction coordinators keep their state.
const stateTopic = "__transaction_state"

// transactional reports whether a seed's run has whole brokers, with transactions and a queue.
func transactional(seed uint64) bool { return seed%11 >= 8 }

// openBroker starts a whole broker around the replication layer that config describes.
func (n *node) openBroker(p *process, config replication.Config) (err error) {
	whole := n.Config(int32(n.id), config.Join)
	whole.Logger = p.logger
	whole.Settings = map[string]string{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		queueload.MinLockKey: fmt.Sprint(queueLock.Milliseconds()),
	}

	openHost := func(ctx context.Context, given replication.Config) (_ *replication.Host, err error) {
		config.Listener = given.Listener
		if n.cluster.keyed { // compaction and the balancer wait for the key indexes
			config.Archive, config.LoadingOn = given.Archive, given.LoadingOn
		}
		if n.cluster.store != nil {
			config.Archive, config.RetentionInterval = given.Archive, 300*time.Millisecond
		}
		p.host, err = replication.Open(ctx, config)
		return p.host, err
	}

	p.broker, err = server.Open(n.cluster.withArchive(hook.With(whole, hook.Blocks{OpenHost: openHost})))
	return err
}

// startTransactions creates the topics of the transactional load, and starts it.
func (s *simulation) startTransactions() error {
	s.trace.add("the nodes are whole brokers, with transactions and a queue")
	config := txnload.Config{
		Seeds: s.cluster.kafkaAddresses(), Dial: s.cluster.network.Dialer("client"), Seed: s.seed, Partitions: 2, Writers: 1,
		Pause: 100 * time.Millisecond, Patience: maxPatience, Timeout: 4 * time.Second,
	}
	for _, t := range config.Topics() {
		configs := map[string]string{}
		if t.Compacted {
			configs["cleanup.policy"] = "compact"
		} else if s.rng.IntN(2) == 0 {
			configs["segment.bytes"] = fmt.Sprint(leastSegment)
		}
		if _, err := s.cluster.create(t.Name, int(t.Partitions), s.cluster.tiered(configs), s.rng.Uint64); err != nil {
			return err
		}
	}
	s.cluster.transactions = txnload.Start(config, s.faults)
	return nil
}

// withTransactions runs a step of the transactional load, if there is one. The cluster has the time
// of a recovery for it.
func (s *simulation) withTransactions(step func(*txnload.Load, context.Context) error) error {
	return withLoad(s.cluster.transactions, step)
}

func withLoad[L any](load *L, step func(*L, context.Context) error) error {
	if load == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), recovery)
	defer cancel()
	return step(load, ctx)
}

// coordinatorAtCommit returns a transaction's coordinator just after it has responded to a commit,
// while its markers are in flight (fault C9). It returns nil if nothing commits for a while.
func (m *nemesis) coordinatorAtCommit() *node {
	select {
	case id := <-m.transactions.Commits():
		time.Sleep(time.Duration(m.rng.IntN(4000)) * time.Microsecond)
		return m.nodes[id-1]
	case <-time.After(300 * time.Millisecond):
		return nil
	}
}

// transactionalTopics returns the topics that transactions write to.
func (c *cluster) transactionalTopics() []*metadata.Topic {
	return c.topicsNamed(txnload.InputTopic, txnload.OutputTopic, txnload.TableTopic, positionsTopic, stateTopic)
}

// topicsNamed returns those of the topics that exist.
func (c *cluster) topicsNamed(names ...string) (topics []*metadata.Topic) {
	if view := c.view(); view != nil {
		for _, name := range names {
			if t, ok := view.TopicNamed(name); ok {
				topics = append(topics, t)
			}
		}
	}
	return topics
}

// checkReplicas compares what the replicas know of transactions once none is open. Readers only ask
// the leader, and any replica may be the next one.
func (s *simulation) checkReplicas(_ *txnload.Load, ctx context.Context) error {
	for _, t := range s.cluster.transactionalTopics() {
		for p := range t.Partitions {
			for difference := s.cluster.difference(t, int32(p)); difference != ""; difference = s.cluster.difference(t, int32(p)) {
				if time.Sleep(100 * time.Millisecond); ctx.Err() != nil {
					s.faults.Add(durability.TX, "%s/%d: %s", t.Name, p, difference)
					return nil
				}
			}
		}
	}
	return nil
}

// difference describes a replica that has an open transaction, or other aborts than the rest. Each
// replica compacts at its own pace, so the aborts of compacted topics may differ.
func (c *cluster) difference(t *metadata.Topic, partition int32) string {
	var first *node
	var want []segment.AbortedTransaction
	for _, n := range c.nodes {
		r, _ := n.replicaOf(t.ID, partition)
		if r == nil {
			continue
		}
		high, stable := r.Log().Watermarks()
		if stable != high {
			return fmt.Sprintf("on %s the last stable offset is %d, and the high watermark %d", n, stable, high)
		}
		got := r.Log().Aborted(r.Log().StartOffset(), high)
		if first == nil {
			first, want = n, got
		} else if t.Configs["cleanup.policy"] != "compact" && !slices.Equal(got, want) {
			return fmt.Sprintf("%s has the aborts %v, and %s has %v", first, want, n, got)
		}
	}
	return ""
}
