package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

// Check implements [connector.Connector].
func (s *source) Check(ctx context.Context, env *connector.Env) (problems []error) {
	for _, err := range s.check(ctx, env) {
		if err != nil {
			problems = append(problems, markTransient(err))
		}
	}
	return problems
}

// check returns the result of each test, which is nil if it has passed.
func (s *source) check(ctx context.Context, env *connector.Env) (results []error) {
	conns, err := s.connect(ctx, env)
	if err != nil {
		return []error{err}
	}
	defer conns.close()

	found, err := s.readCatalog(ctx, conns.db)
	if err != nil {
		return []error{err}
	}
	s.advise(env, found)

	known, positionErr := s.checkPosition(ctx, env, conns)
	results = append(results, checkServer(found.server), positionErr)
	results = append(results, found.problems()...)

	// A problem with reading a table must not stop a stream that has begun.
	mayHaveBegun := known.position.hasSlot() || positionErr != nil
	for _, t := range found.tables {
		results = append(results, checkNotRenamed(known.tables[t.Name].Definition, t))

		for _, problem := range s.checkReads(ctx, conns.db, t, known) {
			if mayHaveBegun {
				problem = connector.Partial(problem)
			}
			results = append(results, problem)
		}
	}
	s.adviseOfTombstones(ctx, env, conns.client)
	return append(results, s.checkTopics(ctx, conns.client))
}

// adviseOfTombstones names the right that a TRUNCATE will need in the format row. All else works without it.
func (s *source) adviseOfTombstones(ctx context.Context, env *connector.Env, c *client.Client) {
	if s.format != rowFormat {
		return
	}

	for _, name := range s.tables {
		topic := s.topicOf(name)
		allowed, exists, err := ops.TopicOperations(ctx, ops.KgoTransport(c.Kgo()), topic)
		if err == nil && exists && !allowed.Allow(kmsg.ACLOperationRead) {
			env.Advise(fmt.Sprintf("a TRUNCATE of %s would stop the connector, since the tombstones need Read on the topic %s", name, topic))
		}
	}
}

// checkReads tries to read a table that still needs a snapshot, or whose updates may need its large values.
func (s *source) checkReads(ctx context.Context, db *pgdb.DB, t pgdb.Table, known stored) (problems []error) {
	state, isKnown := known.tables[t.Name]
	if !isKnown {
		state = tableState{NeedsSnapshot: true, IsFirstSnapshot: true}
	}

	readsLargeValues := s.format == rowFormat && mayOmitLargeValues(t)
	if t.OID == 0 || !s.readsRows(state) && !readsLargeValues {
		return nil
	}

	problems = missingPrivileges(db.Server, t)
	if len(problems) == 0 {
		if err := db.TryRead(ctx, t); pgdb.IsRefusal(err) {
			problems = append(problems, fmt.Errorf("read %s: %w", t.Name, err))
		}
	}
	return problems
}

func (s *source) advise(env *connector.Env, found catalog) {
	advice := serverAdvice(found.server)
	for _, t := range found.tables {
		if found.checkPublishable(t) == nil {
			advice = append(advice, tableAdvice(found.server, t, s.format), indexAdvice(t), inheritanceWarning(t, s.tables))
		}
	}

	for _, text := range advice {
		if text != "" {
			env.Advise(text)
		}
	}
}

// checkPosition returns what is stored, if the connector can stream from there.
func (s *source) checkPosition(ctx context.Context, env *connector.Env, conns connections) (stored, error) {
	committedEnd, err := endOf(ctx, conns.client, ops.StableEnd, s.positionTopic())
	if err != nil {
		return stored{}, err
	}

	found, u, err := s.inspect(ctx, conns)
	if err != nil {
		return stored{}, err
	}
	if err := checkSameDatabase(found.position, u); err != nil {
		return stored{}, err
	}
	if u.slot.Exists {
		env.SetGauge(connectorstatus.RetainedBytes, u.slot.RetainedBytes)
	}

	problem := checkContinuity(found.position, u)
	if problem == nil {
		return found, checkFreeSlot(conns.db.Server, u.slot)
	}

	writtenEnd, err := endOf(ctx, conns.client, ops.HighWatermark, s.positionTopic())
	if err != nil {
		return stored{}, err
	}
	if u.slot.Exists && !u.slot.IsLost && writtenEnd != committedEnd {
		// A copy has written meanwhile, so the slot may only be newer than the position that was read.
		// Run makes the same test after it has fenced that copy.
		return found, nil
	}
	return stored{}, problem
}

// endOf returns an end of the position topic, which is 0 if that does not exist.
func endOf(ctx context.Context, c *client.Client, lookup ops.Lookup, topic string) (int64, error) {
	ends := ops.OffsetsOfTopic(ctx, c.Kgo(), lookup, topic)
	err := client.Typed(ends.Err)

	if errors.Is(err, client.ErrUnknownTopic) {
		return 0, nil
	}
	if err != nil {
		return 0, connector.Transient(fmt.Errorf("read the position: %w", err))
	}
	return ends.Found[0], nil
}

// inspect reads what both sides have of the connector, and disturbs no copy that runs.
func (s *source) inspect(ctx context.Context, conns connections) (stored, upstream, error) {
	stream, err := openStream(ctx, conns.db)
	if err != nil {
		return stored{}, upstream{}, err
	}
	defer stream.Close()

	found, err := peekStored(ctx, conns.client, s.positionTopic())
	if err != nil {
		return stored{}, upstream{}, err
	}

	u, err := s.readUpstream(ctx, conns.db, stream, found.position)
	return found, u, err
}

// openStream opens a replication connection, or says which privilege that needs.
func openStream(ctx context.Context, db *pgdb.DB) (*pgdb.Stream, error) {
	stream, err := db.OpenStream(ctx)
	if !pgdb.IsDenied(err) {
		return stream, err
	}

	const problem = "the user may not replicate, which a superuser can allow (on Amazon RDS, by the role rds_replication)"
	return nil, askOwner(problem, "ALTER ROLE "+pgdb.Quote(db.Server.User)+" REPLICATION")
}

// checkTopics fails if a topic exists, and cannot take the records.
func (s *source) checkTopics(ctx context.Context, c *client.Client) error {
	for _, name := range s.topics() {
		if isMissing(ctx, c, name) {
			continue
		}
		if _, err := limitsOf(ctx, c, name); err != nil {
			return err
		}
	}
	return nil
}
