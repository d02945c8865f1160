package transactions

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/logging"
	"github.com/millrace/millrace/server/internal/wire"
)

const (
	// MaxIDBytes is the length of the longest transactional id: a record holds it in 16 bits.
	MaxIDBytes = wire.MaxStringBytes

	// maxAppendBytes has room for a record with 100,000 topics of the longest name, which is the
	// most that millrace.transaction.max.partitions can be set to.
	maxAppendBytes = 32 << 20
	maxQueuedBytes = 32 << 20
	appendTimeout  = 10 * time.Second
	retryDelay     = 100 * time.Millisecond

	// In each warningPeriod a message is logged once for an id, and for at most warningIDs ids.
	warningPeriod = time.Minute
	warningIDs    = 10
)

// Coordinator serves the transactional ids of every partition of __transaction_state that this
// broker leads. It is safe for concurrent use. When the context of a request ends, its method
// returns a retriable code, and what the request has changed stays changed.
type Coordinator struct {
	cfg      Config
	runtime  *coordinator.Runtime[*shard]
	senders  sync.WaitGroup // the goroutines that send markers
	warnings logging.Limiter
	evicting sync.Mutex // keeps two requests from choosing the same id; taken before a shard's lock

	ids, open atomic.Int64 // over all shards
	ended     [endings]atomic.Int64
}

// New returns a coordinator that leads nothing yet. The caller must call Close.
func New(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg, warnings: logging.Limiter{Period: warningPeriod, Lines: warningIDs, OncePerSubject: true}}
	c.runtime = coordinator.New(coordinator.Config{
		Store: cfg.Store, Partitions: cfg.Partitions, Barrier: barrierRecord,
		Now: time.Now, Logger: cfg.Logger, Topic: protocol.TransactionsTopic, LogName: "transaction log",
		MaxAppendBytes: maxAppendBytes, MaxQueuedBytes: maxQueuedBytes, AppendTimeout: appendTimeout, RetryDelay: retryDelay,
	}, c.newShard)
	c.runtime.Every(cfg.ExpirationInterval, (*shard).expireIDs)
	c.runtime.Every(oldestInterval, (*shard).expireOldest)
	return c
}

// Lead implements coordinator.Leader.
func (c *Coordinator) Lead(partition int32, term segment.Term) { c.runtime.Lead(partition, term) }

// Resign implements coordinator.Leader.
func (c *Coordinator) Resign(partition int32) { c.runtime.Resign(partition) }

// Close resigns every partition and waits for all goroutines. It is idempotent.
func (c *Coordinator) Close() {
	c.runtime.Close()
	c.senders.Wait()
}

// validID reports whether a producer can have this transactional id.
func validID(id string) bool { return id != "" && len(id) <= MaxIDBytes }

func (c *Coordinator) nowMillis() int64 { return c.cfg.Clock.Latest().UnixMilli() }
