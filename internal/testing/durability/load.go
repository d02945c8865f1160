package durability

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Target is where the load goes.
type Target struct {
	// Seeds are the Kafka addresses of the brokers.
	Seeds []string
	// Dial are options that every client gets, such as kgo.Dialer.
	Dial []kgo.Opt
	// Topic is the topic, which exists.
	Topic string
	// Partitions is its number of partitions.
	Partitions int32
	// ValueBytes is the size of a record's value.
	ValueBytes int
	// MaxMessageBytes is the topic's max.message.bytes; Plain exceeds it at times.
	MaxMessageBytes int
	// Rate bounds what one Producer sends, in records a second; 0: no bound.
	Rate int
	// Pause slows Plain and Watch to one request in this time, for a cluster on virtual time.
	Pause time.Duration
	// CommitInterval is how often the members of a group commit; 0 means 100 ms. It must be
	// longer than a commit takes: franz-go queues them without a bound.
	CommitInterval time.Duration
	// BothProtocols makes every second member of a group use the protocol of KIP-848.
	BothProtocols bool
	// Stock leaves the clients' timeouts, backoffs and retries at their library's defaults, and
	// makes every error that reaches the application a violation.
	Stock bool
}

// Load is the clients that work on a cluster, and what they were told. Close joins all its
// goroutines.
type Load struct {
	// Untimed lets writes resume later than ResumeLimit, for tests that share their machine.
	Untimed bool

	target Target
	ledger *Ledger
	faults *Faults
	gaps   *Gaps

	context   context.Context // of consumers and watches
	cancel    context.CancelFunc
	producing context.Context
	quit      context.CancelFunc
	producers sync.WaitGroup
	others    sync.WaitGroup
	next      int          // number of the next producer
	sent      atomic.Int64 // events; each must get an outcome
	gate      sync.RWMutex // read-locked while an event is sent; see Pause
}

// NewLoad returns a load without clients.
func NewLoad(target Target, ledger *Ledger, faults *Faults) *Load {
	l := &Load{target: target, ledger: ledger, faults: faults, gaps: newGaps(target.Partitions)}
	l.context, l.cancel = context.WithCancel(context.Background())
	l.producing, l.quit = context.WithCancel(l.context)
	return l
}

// Ledger returns the record of what the clients were told.
func (l *Load) Ledger() *Ledger { return l.ledger }

// Gaps returns the tracker of the idempotent producers' acknowledgments.
func (l *Load) Gaps() *Gaps { return l.gaps }

// client opens a client that finds a new leader quickly, so that tests measure the brokers and not
// the client's timeouts.
func (l *Load) client(opts ...kgo.Opt) (*kgo.Client, error) {
	base := l.tuned(
		kgo.RetryBackoffFn(func(int) time.Duration { return 30 * time.Millisecond }),
		kgo.MetadataMinAge(20*time.Millisecond),
		kgo.DialTimeout(2*time.Second),
		kgo.RetryTimeout(10*time.Minute),
		kgo.DisableClientMetrics(),
		kgo.AlwaysRetryEOF(),
	)
	base = append(base, kgo.SeedBrokers(l.target.Seeds...))
	c, err := kgo.NewClient(append(append(base, l.target.Dial...), opts...)...)
	if err != nil {
		return nil, fmt.Errorf("open client: %w", err)
	}
	return c, nil
}

// tuned returns the options, or none for stock clients.
func (l *Load) tuned(opts ...kgo.Opt) []kgo.Opt {
	if l.target.Stock {
		return nil
	}
	return opts
}

// Pause keeps producers from sending until resume is called. A check of all replicas takes longer
// as the logs grow, so they must not grow while it runs.
func (l *Load) Pause() (resume func()) {
	l.gate.Lock()
	return l.gate.Unlock
}

// StopProducers stops producing and waits until every event has an outcome. An event with no
// outcome, or two, is a violation, because it could never be checked.
func (l *Load) StopProducers() {
	l.quit()
	l.producers.Wait()
	c := l.ledger.Counts()
	if told, sent := c.Acknowledged+c.Refused+c.Unknown, l.sent.Load(); told != sent {
		l.faults.Add(CE, "%d events were sent and %d got an outcome", sent, told)
	}
}

// Close stops everything at once. Without StopProducers before it, the outcomes of the events in
// flight stay unknown.
func (l *Load) Close() {
	l.cancel()
	l.producers.Wait()
	l.others.Wait()
}

// acked records an acknowledgment to an idempotent producer.
func (l *Load) acked(e Event, offset int64) {
	l.ledger.Acked(e, offset)
	l.gaps.acked(e.Partition, time.Now())
}
