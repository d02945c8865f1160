package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/internal/projection"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// This file creates, checks and loads the topic of a projection's table.

const (
	// projectionFetchBytes bounds a response, and projectionPartBytes the records that are decoded at a time.
	projectionFetchBytes = 2 << 20
	projectionPartBytes  = 1 << 20
)

// prepare checks what it can before the election, so that a new version with a mistake ends while the old one
// still works. It creates the table if that is missing.
func (p *projector) prepare(ctx context.Context) error {
	exists, err := p.inspect(ctx)
	if err != nil || exists {
		return err
	}

	// Only closed segments are compacted, and each takeover reads the whole log.
	configs := map[string]string{protocol.CleanupPolicyKey: "compact", "segment.bytes": "16MiB", "segment.ms": "1h"}

	spec := TopicSpec{Name: p.table, Partitions: 1, Configs: configs}
	_, err = retry(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, p.client.Admin().Create(ctx, spec) })
	if errors.Is(err, ErrTopicExists) {
		// Another instance has created it.
		return nil
	}
	return p.client.explain(err, access{operation: "Create"})
}

// inspect checks the topics, and the position in the table's last record. It reports whether the table exists.
func (p *projector) inspect(ctx context.Context) (exists bool, _ error) {
	c := p.client
	if err := c.require(ctx, kmsg.EndTxn, "transactions"); err != nil {
		return false, err
	}
	if err := (&runner{client: c, config: p.config}).checkDeadLetter(ctx); err != nil {
		return false, err
	}
	if _, err := describeTopics(ctx, c.Admin().kadm, p.config.topics); err != nil {
		return false, c.explain(err, access{operation: "Read"})
	}

	_, err := p.describeTable(ctx)
	if errors.Is(err, ErrUnknownTopic) {
		return false, p.checkIsNew(ctx)
	}
	if err != nil {
		return false, err
	}
	return true, p.checkLastRecord(ctx)
}

// describeTable returns the table's topic, and fails unless that keeps all rows in one order.
func (p *projector) describeTable(ctx context.Context) (Topic, error) {
	admin := p.client.Admin()
	topic, err := admin.Describe(ctx, p.table)
	if err != nil {
		return topic, p.client.explain(err, access{operation: "Read"})
	}

	configs, err := admin.Configs(ctx, p.table)
	if err != nil {
		return topic, p.client.explain(err, access{operation: "DescribeConfigs"})
	}

	switch policy := configs[protocol.CleanupPolicyKey]; {
	case len(topic.Partitions) != 1:
		return topic, unfitTableError{fmt.Sprintf("has %d partitions, and a table needs one", len(topic.Partitions)), anotherTable}
	case protocol.IsTrue(configs, protocol.KeyedKey):
		return topic, unfitTableError{"is keyed, and so takes no transactions", anotherTable}
	case policy != "compact":
		return topic, unfitTableError{"has cleanup.policy=" + policy + ", so retention would delete rows", p.policyRemedy(ctx)}
	}
	return topic, nil
}

const anotherTable = "name a topic that does not exist, and the projection creates it"

// policyRemedy says what to do about a table that is not compacted. To compact any other topic would cost its records.
func (p *projector) policyRemedy(ctx context.Context) string {
	offsets, _ := p.groupOffsets(ctx)
	if !slices.ContainsFunc(offsets, p.isOwn) {
		return anotherTable
	}
	return fmt.Sprintf("run: millrace topic alter %s --set cleanup.policy=compact", rules.ShellWord(p.table))
}

// unfitTableError says why a topic cannot hold a table.
type unfitTableError struct{ cause, remedy string }

func (e unfitTableError) Error() string { return "the topic " + e.cause + "; " + e.remedy }

// checkLastRecord fails if the table's last record has the position of another projection. What else may be
// wrong shows when the table is loaded.
func (p *projector) checkLastRecord(ctx context.Context) error {
	last, err := p.client.trySubscribe(ctx, []SubscribeOption{Topics(p.table), From(BeforeEnd(1)), Until(End())})
	if err != nil {
		return err
	}

	var stored []byte
	for record, err := range last.Records(ctx) {
		if err != nil {
			return err
		}
		stored, _ = projection.HeaderOf(record)
	}
	if len(stored) == 0 {
		return nil
	}

	position, err := projection.ParsePosition(stored)
	if err != nil {
		return err
	}
	return p.checkPosition(ctx, position)
}

// checkPosition fails if a table's position is that of another projection.
func (p *projector) checkPosition(ctx context.Context, stored *projection.Position) error {
	if err := stored.CheckSources(p.config.topics); err != nil {
		return err
	}
	if err := p.config.projection.checkVersion(stored.Version); err != nil {
		return &projection.ChangedError{Err: err}
	}
	if stored.Group == p.config.group {
		return nil
	}

	// A group may be renamed. But two that run at once would fence each other for ever.
	others, err := p.client.Admin().Groups(ops.Optional(ctx), stored.Group)
	if err == nil && len(others[0].Members) > 0 {
		return fmt.Errorf("group %q writes this table; join that group, or choose another table", stored.Group)
	}
	return nil
}

func (c *projectionConfig) checkVersion(stored string) error {
	switch {
	case stored == c.version:
		return nil
	case c.acceptVersion != nil:
		return c.acceptVersion(stored)
	}
	return fmt.Errorf("its rows are of version %q, and this projection has version %q", stored, c.version)
}

// check finds what would stop the projection in its first seconds.
func (p *projector) check(ctx context.Context) error {
	exists, err := p.inspect(ctx)
	if err != nil || !exists {
		return err
	}

	table, err := p.describeTable(ctx)
	if err != nil {
		return err
	}

	err = p.checkEnd(ctx, table)
	if isBroken(err) {
		_, err = p.findCheckpoint(ctx, p.client.kgo, table, logreader.NoEnd, err)
	}
	if errors.Is(err, errNotCompared) {
		// The projection would wait for that partition, and fold the others.
		return nil
	}
	return err
}

// checkEnd fails unless the projection can go on from the end of its table, which another instance may be writing.
func (p *projector) checkEnd(ctx context.Context, table Topic) error {
	loader := projection.NewLoader()
	if err := p.load(ctx, p.client.kgo, table, logreader.NoEnd, loader); err != nil {
		return err
	}

	position, err := loader.Finish()
	if err != nil {
		return err
	}
	if position == nil {
		return p.checkIsNew(ctx)
	}
	return p.compareSources(ctx, p.client.kgo, position)
}

// newLogReader returns a reader of a projection's table or sources.
func newLogReader(through *kgo.Client) *logreader.Reader {
	return logreader.New(logreader.Options{
		Cluster:         ops.KgoTransport(through),
		MetadataTimeout: lookupTimeout,
		FetchBytes:      projectionFetchBytes,
		PartBytes:       projectionPartBytes,
	})
}

// tableEnd returns the table's high watermark.
func (r *round) tableEnd(ctx context.Context) (int64, error) {
	logs, err := listBounds(ctx, r.client.Admin().kadm, selection{topics: []string{r.table}}, false)
	return logs[topicPartition{r.table, 0}].end, err
}

var errOpenTransaction = fmt.Errorf("a transaction is open in the table although its last writer is fenced: "+
	"another producer writes to it, or the broker has lost a marker; %w", errReload)

// stableTableEnd is tableEnd after a fence. It fails if a transaction keeps the table from being read up to there.
func (r *round) stableTableEnd(ctx context.Context) (int64, error) {
	logs, err := listBounds(ctx, r.client.Admin().kadm, selection{topics: []string{r.table}}, true)
	table := logs[topicPartition{r.table, 0}]
	if err != nil || table.unstable == 0 {
		return table.end, err
	}

	// Apache Kafka writes no marker to a partition that has no leader just then, and completes the transaction all
	// the same. Only the producer's next marker ends it there. An abort is safe, since the position is among the rows.
	_ = r.producer.transact(ctx, func(ctx context.Context) error {
		tombstone := &Record{Topic: r.table, Key: []byte(projection.Header), Headers: []Header{{Key: projection.Header, Value: []byte{}}}}

		o := r.client.prepare(ctx, tombstone)
		o.done = func(*outgoing, error) {}

		tx := transactionOf(ctx)
		tx.send(r.client, o)
		return cmp.Or(tx.flush(ctx), errOpenTransaction)
	})
	return 0, errOpenTransaction
}

// tableLoader takes the committed records of a table's topic.
type tableLoader interface {
	Add(*kgo.Record)
	Rows() *projection.Table
}

// load reads the table up to an offset. With [logreader.NoEnd] it reads until a response reaches the last stable
// offset, since compaction may meanwhile remove a row in favor of a version beyond any end that was asked before.
func (p *projector) load(ctx context.Context, through *kgo.Client, topic Topic, end int64, loader tableLoader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	cursor := &logreader.Cursor{Topic: p.table, TopicID: rawTopicID(topic), Leader: topic.Partitions[0].Leader, End: end}
	log := newLogReader(through)
	log.Add(cursor)

	for cursor.Next < cursor.End && !cursor.IsClosed() && ctx.Err() == nil {
		for _, result := range log.Poll(ctx) {
			if result.Kind == logreader.Failed {
				if err := p.loadFailure(cursor); err != nil {
					return err
				}
			}
			for _, record := range result.Records {
				loader.Add(record)
			}

			if end == logreader.NoEnd && result.Kind == logreader.Fetched && result.Next >= result.Stable {
				cursor.Close()
			}
		}

		if err := p.checkSize(loader.Rows()); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// loadFailure returns nil while a failure to read the table may be that of an election.
func (p *projector) loadFailure(cursor *logreader.Cursor) error {
	failure := cursor.Failure
	switch {
	case errors.Is(failure.Err, kerr.TopicAuthorizationFailed):
		return p.client.explain(convert(failure.Err, p.table, -1), access{operation: "Read"})
	case errors.Is(failure.Err, logreader.ErrTopicGone), failure.Duration() > retryLimit:
		return fmt.Errorf("the table cannot be read: %v; %w", failure.Err, errReload)
	}
	return nil
}

// checkSize fails if a table takes more memory than it may.
func (p *projector) checkSize(table *projection.Table) error {
	limit := p.config.projection.maxBytes
	if table.Bytes() <= limit {
		return nil
	}
	return &TableFullError{Rows: table.Len(), MaxBytes: limit}
}

// TableFullError ends a projection whose rows would take more than [TableMaxBytes]. Nothing is lost: with a
// higher limit it goes on from its last commit.
type TableFullError struct {
	// Rows is how many the table would have.
	Rows int
	// MaxBytes is the limit.
	MaxBytes int64
}

// Error gives both numbers.
func (e *TableFullError) Error() string {
	return fmt.Sprintf("the table outgrows %d bytes at %d rows; raise TableMaxBytes, or have the function delete old rows", e.MaxBytes, e.Rows)
}
