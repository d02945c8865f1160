package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
	"github.com/millrace/millrace/internal/ops"
)

const (
	// stopGrace is how long a round may go on once the copy is told to stop. After that it is aborted.
	stopGrace = 3 * time.Second
	// topicsTimeout bounds a look at the topics, for which the stream waits.
	topicsTimeout = 2 * time.Second
)

var errSlotReleased = errors.New("the stream's connection no longer holds the slot")

// capture is the work of the elected copy, up to its first error. One goroutine does all of it.
type capture struct {
	*source
	env *connector.Env

	connections
	transactor   *client.Transactor
	stream       *pgdb.Stream
	walsenderPID int32 // the stream's process in the database

	captured    []*table // in the order of the file
	outboxes    map[string]*topic
	publication pgdb.Publication
	watchedAt   time.Time

	relations   map[uint32]*relation // by their OIDs
	transaction sourceTransaction
	progress    progress
	brokerTime  brokerTime
	// justDescribed is the relation of the stream's last description, until a change has followed that.
	justDescribed uint32
	// truncation is nil unless the stream waits at a TRUNCATE.
	truncation *truncation

	round    round
	unstored map[*table]bool // those whose state has changed
	// storedUpTo is what progress.streamed was at the last commit, which was at storedAt.
	storedUpTo pgdb.LSN
	storedAt   time.Time

	snapshot snapshot
	buffers  buffers
	status   status
}

// capture takes over the position, and works until ctx ends.
func (s *source) capture(ctx context.Context, env *connector.Env) error {
	env.SetActivity("takes the slot")

	conns, err := s.connect(ctx, env)
	if err != nil {
		return err
	}
	defer conns.close()

	stream, err := openStream(ctx, conns.db)
	if err != nil {
		return err
	}
	defer stream.Close()

	c := &capture{
		source:      s,
		env:         env,
		connections: conns,
		stream:      stream,
		outboxes:    map[string]*topic{},
		relations:   map[uint32]*relation{},
		unstored:    map[*table]bool{},
		watchedAt:   time.Now(),
		status:      status{env: env},
	}
	defer c.status.showWarnings(nil, nil)

	if err := c.setUp(ctx); err != nil {
		return err
	}
	return c.run(ctx)
}

// run works in rounds until ctx ends.
func (c *capture) run(ctx context.Context) error {
	work, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()

	abortSoon := func() { time.AfterFunc(stopGrace, abort) }
	unregister := context.AfterFunc(ctx, abortSoon)
	defer unregister()

	for ctx.Err() == nil {
		if err := c.watch(work); err != nil {
			return err
		}
		c.warnOfRewrites()

		if err := c.advanceSnapshot(work); err != nil {
			return err
		}
		c.showStatus()

		if err := c.readTruncatedKeys(work); err != nil {
			return err
		}
		if err := c.runRound(work); err != nil {
			return err
		}
	}
	return nil
}

// watch looks for what others have changed on either side, if that is due.
func (c *capture) watch(ctx context.Context) error {
	isSwapped, err := c.hasSwappedTable(ctx)
	if err != nil {
		return err
	}
	if !isSwapped && time.Since(c.watchedAt) < c.tuning.catalogInterval {
		return nil
	}

	for _, look := range []func(context.Context) error{c.watchServer, c.watchSlot, c.reconcileCatalog, c.watchTopics} {
		if err := look(ctx); err != nil {
			return err
		}
	}

	c.watchedAt = time.Now()
	return nil
}

// watchServer fails if a reload has made the stream a synchronous standby.
func (c *capture) watchServer(ctx context.Context) error {
	server, err := c.db.ReadServer(ctx)
	if err != nil {
		return err
	}
	return checkServer(server)
}

// watchSlot shows what the slot retains, and fails if the stream has lost it.
func (c *capture) watchSlot(ctx context.Context) error {
	slot, err := c.db.Slot(ctx, c.slot())
	if err != nil {
		return err
	}
	c.status.noteSlot(slot)

	if slot.Holder != c.walsenderPID {
		// If the network has dropped the stream without a word, only the server's timeout has noticed.
		return connector.Transient(errSlotReleased)
	}
	return nil
}

// watchTopics fails if a table's topic was deleted, so that the next attempt begins its snapshot.
func (c *capture) watchTopics(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, topicsTimeout)
	defer cancel()

	response, err := ops.MetadataQuery{Topics: c.topics()}.AskCached(ctx, c.client.Kgo())
	if err != nil {
		// The next commit waits for the cluster, and fails if that takes too long.
		return nil
	}

	described := ops.TopicsByName(response)
	for _, t := range c.captured {
		if found, has := described[t.topic.name]; has && t.topic.wasDeleted(found) {
			return connector.Transient(fmt.Errorf("the topic %s was deleted, so its table gets a new snapshot", t.topic.name))
		}
	}
	return nil
}
