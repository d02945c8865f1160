package connector

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/timeutil"
)

// requestPause is the wait before a request is sent again, and between two looks for a new report.
const requestPause = 200 * time.Millisecond

// Session is the connection for what all connectors have in common: reports, rights and groups.
type Session struct {
	cluster   Cluster
	client    *client.Client
	transport ops.Transport
}

// Connect opens a session, which the caller closes.
func (cluster Cluster) Connect(ctx context.Context) (*Session, error) {
	c, err := cluster.Open(ctx, client.WithClientID("millrace-connector"), client.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return nil, err
	}
	return &Session{cluster: cluster, client: c, transport: ops.KgoTransport(c.Kgo())}, nil
}

// Close closes the connection.
func (s *Session) Close() {
	s.client.Close() // it has nothing buffered, and so no error
}

// Connectors returns the state of every connector that has reported. now is this machine's clock. If by
// that all copies have fallen silent, it waits for up to a report's interval to see whether it is right.
func (s *Session) Connectors(ctx context.Context, now func() time.Time) ([]connectorstatus.Connector, error) {
	return currentState(ctx, s, now)
}

// reportReader reads reports.
type reportReader interface {
	update(ctx context.Context, log *connectorstatus.Log) (grew bool, err error)
}

func currentState(ctx context.Context, from reportReader, now func() time.Time) ([]connectorstatus.Connector, error) {
	var log connectorstatus.Log
	if _, err := from.update(ctx, &log); err != nil {
		return nil, err
	}
	if !log.IsQuiet(now()) {
		return log.Connectors(now()), nil
	}

	// A short --timeout ends the wait, and leaves the time for a result.
	wait := connectorstatus.Interval + time.Second
	if deadline, limited := ctx.Deadline(); limited {
		wait = min(wait, time.Until(deadline)*3/4)
	}

	for end := time.Now().Add(wait); time.Now().Before(end); {
		if !timeutil.Sleep(ctx, requestPause) {
			return nil, ctx.Err()
		}

		grew, err := from.update(ctx, &log)
		if err != nil {
			return nil, err
		}
		if grew {
			// A report has just been written, so its time is the broker's present.
			return log.Connectors(log.Newest()), nil
		}
	}
	return log.Connectors(now()), nil
}

// update reads the reports that are new to a log.
func (s *Session) update(ctx context.Context, log *connectorstatus.Log) (grew bool, err error) {
	err = patiently(ctx, func() error {
		grew, err = log.Update(ctx, s.transport)
		return s.explain(err, "Read")
	})
	return grew, err
}

// write writes reports and tombstones, and creates their topic if it is missing.
func (s *Session) write(ctx context.Context, records []*kgo.Record) (datedByBroker bool, err error) {
	err = patiently(ctx, func() error {
		datedByBroker, err = connectorstatus.Write(ctx, s.transport, records)
		if !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return s.explain(err, "Write")
		}

		spec := client.TopicSpec{Name: connectorstatus.Topic, Partitions: 1, Configs: connectorstatus.TopicConfigs()}
		err := s.client.Admin().Create(ctx, spec)
		if err != nil && !errors.Is(err, client.ErrTopicExists) {
			return s.explain(err, "Create")
		}

		// The topic exists now, and its leader may not know yet.
		return fmt.Errorf("write to %s: %w", connectorstatus.Topic, kerr.LeaderNotAvailable)
	})
	return datedByBroker, err
}

// explain gives an error about the reports the SDK's type, and names the operation if that was denied.
func (s *Session) explain(err error, operation string) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return s.cluster.Lacks(kerr.TopicAuthorizationFailed, fmt.Sprintf("%s on topic %q", operation, connectorstatus.Topic))
	}
	return client.Typed(err)
}

// patiently calls request until it succeeds, fails for good, or ctx ends.
func patiently(ctx context.Context, request func() error) error {
	for {
		err := request()
		mayPass := client.Retryable(err) || kerr.IsRetriable(err) || errors.Is(err, ops.ErrOmitted)
		if !mayPass || !timeutil.Sleep(ctx, requestPause) {
			return err
		}
	}
}
