package txnload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
)

// The topics and the group of the load.
const (
	InputTopic  = "txn-input"
	OutputTopic = "txn-output"
	TableTopic  = "txn-table"
	Group       = "txn-copiers"
)

var output, table = checker.Partition{Topic: OutputTopic}, checker.Partition{Topic: TableTopic}

// Config says where the load goes, and how heavy it is.
type Config struct {
	// Seeds are the Kafka addresses of the brokers.
	Seeds []string
	// Dial connects to a broker. The default is TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Seed decides what the clients do.
	Seed uint64
	// Partitions is the number of partitions of InputTopic. The other topics have one.
	Partitions int32
	// Writers is the number of writers of each of the two kinds. There is one copier of each.
	Writers int
	// Pause is the average pause of a client between two transactions or reads.
	Pause time.Duration
	// Patience is how long a client waits for a response.
	Patience time.Duration
	// Timeout is the longest timeout of a transaction.
	Timeout time.Duration
	// Favor is a move that a third of the transactions make, if any.
	Favor Move
}

// Topic is a topic that the load needs.
type Topic struct {
	Name       string
	Partitions int32
	Compacted  bool
}

// Topics returns the topics that must exist before Start.
func (c Config) Topics() []Topic {
	return []Topic{{InputTopic, c.Partitions, false}, {OutputTopic, 1, false}, {TableTopic, 1, true}}
}

// CreateTopics creates the topics with segments that roll, and are compacted, every few seconds.
func (c Config) CreateTopics(ctx context.Context, admin *kadm.Client, replicas int16) error {
	for _, t := range c.Topics() {
		configs := map[string]*string{"segment.ms": new("2000")}
		if t.Compacted {
			configs["cleanup.policy"], configs["min.cleanable.dirty.ratio"], configs["delete.retention.ms"] = new("compact"), new("0.01"), new("1000")
		}
		if resp, err := admin.CreateTopic(ctx, t.Partitions, replicas, configs, t.Name); err != nil || resp.Err != nil {
			return fmt.Errorf("create topic %s: %w", t.Name, errors.Join(err, resp.Err))
		}
	}
	return nil
}

// partition is a partition of the load's topics.
type partition struct {
	checker.Partition
	read    atomic.Int64 // the offset of its reader
	trimmed atomic.Int64 // the highest log start that was asked for
}

// crew is goroutines that are stopped together.
type crew struct {
	until context.Context
	stop  context.CancelFunc
	sync.WaitGroup
}

func newCrew(ctx context.Context) *crew {
	c := &crew{}
	c.until, c.stop = context.WithCancel(ctx)
	return c
}

// Load is the clients that work on a cluster, and their history.
type Load struct {
	config     Config
	faults     *durability.Faults
	history    *checker.Transactions
	partitions []*partition
	writing    []*worker
	cluster    *rawclient.Cluster
	commits    chan int32

	cancel                    context.CancelFunc
	writers, copiers, readers *crew

	mu    sync.Mutex
	moves map[Move]int
}

// Start starts the clients. Violations go to faults.
func Start(config Config, faults *durability.Faults) *Load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Load{
		config: config, faults: faults, commits: make(chan int32), moves: map[Move]int{},
		cluster: &rawclient.Cluster{Seeds: config.Seeds, Dial: config.Dial, Seed: config.Seed, Patience: config.Patience, Faults: faults},
		cancel:  cancel, writers: newCrew(ctx), copiers: newCrew(ctx), readers: newCrew(ctx),
		history: checker.NewTransactions(func(v checker.Violation, detail string) { faults.Add(durability.TX, "%s: %s", v, detail) }),
	}
	for _, t := range config.Topics() {
		for number := range t.Partitions {
			l.partitions = append(l.partitions, &partition{Partition: checker.Partition{Topic: t.Name, Number: number}})
		}
	}
	for _, d := range dialects {
		for i := range config.Writers {
			w := &worker{client: l.newClient(), dialect: d, name: fmt.Sprintf("%s-writer%d", d.name, i)}
			l.writing = append(l.writing, w)
			l.writers.Go(func() { defer w.close(); w.write(ctx, l.writers.until) })
		}
		c := &copier{worker: &worker{client: l.newClient(), dialect: d, name: d.name + "-copier"}}
		l.copiers.Go(func() { defer c.close(); c.run(ctx, l.copiers.until) })
	}
	for _, p := range l.partitions {
		c := l.newClient()
		l.readers.Go(func() { defer c.Disconnect(); c.follow(l.readers.until, p) })
	}
	c := l.newClient()
	l.readers.Go(func() { defer c.Disconnect(); c.inspect(l.readers.until) })
	return l
}

// Close stops all clients at once, and joins them.
func (l *Load) Close() {
	l.cancel()
	l.writers.Wait()
	l.copiers.Wait()
	l.readers.Wait()
}

// Counts returns the totals of the history.
func (l *Load) Counts() checker.TransactionCounts { return l.history.Counts() }

// Moves returns how often each move was made.
func (l *Load) Moves() map[Move]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.moves)
}

// String sums up the history.
func (l *Load) String() string {
	c := l.Counts()
	return fmt.Sprintf("%d committed, %d aborted, %d rejected, %d unknown; %d records read, %d of them outputs",
		c.Committed, c.Aborted, c.Rejected, c.Unknown, c.Read, c.Outputs)
}

func (l *Load) count(m Move) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moves[m]++
}

// Commits delivers the coordinator's node id at the moment at which a commit succeeds, to a
// receiver that is waiting then. The markers of that transaction are still in flight.
func (l *Load) Commits() <-chan int32 { return l.commits }

func (l *Load) announce(coordinator int32) {
	select {
	case l.commits <- coordinator:
	default:
	}
}

// AwaitCommits waits until every writer has committed another transaction.
func (l *Load) AwaitCommits(ctx context.Context) error {
	before := l.writerCommits()
	return rawclient.Await(ctx, func() error { return l.allCommitted(before) })
}

// writerCommits returns how many transactions each writer has committed.
func (l *Load) writerCommits() (commits []int64) {
	for _, w := range l.writing {
		commits = append(commits, w.commits.Load())
	}
	return commits
}

// allCommitted returns an error if a writer has not committed since writerCommits returned before.
func (l *Load) allCommitted(before []int64) error {
	for i, w := range l.writing {
		if w.commits.Load() == before[i] {
			return fmt.Errorf("%s commits no transaction", w.name)
		}
	}
	return nil
}

// Drain ends the load in order. It waits until the open transactions have timed out, every input
// is copied, and the readers are at the ends. ctx must leave time for that: what is still open or
// missing when it ends is a violation.
func (l *Load) Drain(ctx context.Context) error {
	defer l.Close()
	defer context.AfterFunc(ctx, l.cancel)()
	c := l.newClient()
	defer c.Disconnect()
	l.writers.stop()
	l.writers.Wait()
	if err := c.awaitRead(ctx, l.partitions[:l.config.Partitions]); err != nil {
		return err
	}
	if err := rawclient.Await(ctx, l.owed); err != nil {
		l.history.Finish()
		return err
	}
	l.copiers.stop()
	l.copiers.Wait()
	return errors.Join(c.awaitRead(ctx, l.partitions), c.awaitOffsets(ctx))
}

func (l *Load) owed() error {
	if n := l.history.Owed(); n > 0 {
		return fmt.Errorf("%d inputs have no output that a reader gets", n)
	}
	return nil
}

// awaitStable waits until no transaction is open in a partition, and returns its end.
func (c *client) awaitStable(ctx context.Context, p checker.Partition) (int64, error) {
	var stable, high int64
	err := rawclient.Await(ctx, func() error {
		s, err := c.lastStable(ctx, p)
		if err != nil {
			return err
		}
		h, err := c.LogEnd(ctx, p, rawclient.ReadUncommitted)
		if err != nil {
			return err
		}
		if stable, high = s, h; s != h {
			return errors.New("a transaction is open")
		}
		return nil
	})
	if c.history.Settled(p, stable, high); err != nil {
		return 0, fmt.Errorf("%s: %w", p, err)
	}
	return high, nil
}

// awaitRead waits until the partitions are stable, and their readers at the ends.
func (c *client) awaitRead(ctx context.Context, partitions []*partition) error {
	for _, p := range partitions {
		end, err := c.awaitStable(ctx, p.Partition)
		if err != nil {
			return err
		}
		if err := rawclient.Await(ctx, func() error { return below(p, p.read.Load(), end) }); err != nil {
			return err
		}
	}
	return nil
}

func below(p *partition, offset, end int64) error {
	if offset < end {
		return fmt.Errorf("a reader of %s stays at offset %d, and the partition ends at %d", p.Partition, offset, end)
	}
	return nil
}

// awaitOffsets waits until no committed offset of the group is pending.
func (c *client) awaitOffsets(ctx context.Context) error {
	for p := range c.config.Partitions {
		pending := false
		err := rawclient.Await(ctx, func() error {
			_, err := c.committed(ctx, p)
			pending = pending || rawclient.Is(err, kerr.UnstableOffsetCommit)
			return err
		})
		if err != nil && pending {
			c.faults.Add(durability.TX, "%s: %s stays pending", checker.Stuck, committedName(p))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", committedName(p), err)
		}
	}
	return nil
}

// Verify reads all partitions once more after Drain, and finishes the history.
func (l *Load) Verify(ctx context.Context) error {
	c := l.newClient()
	defer c.Disconnect()
	for _, p := range l.partitions {
		end, err := c.awaitStable(ctx, p.Partition)
		if err != nil {
			return err
		}
		offset := p.trimmed.Load()
		err = rawclient.Await(ctx, func() (err error) {
			if _, offset, err = c.fetch(ctx, p.Partition, offset, fetchBytes, 0); err != nil {
				return fmt.Errorf("read %s from offset %d: %w", p.Partition, offset, err)
			}
			return below(p, offset, end)
		})
		if err != nil {
			return err
		}
	}
	l.history.Finish()
	return c.awaitOffsets(ctx)
}
