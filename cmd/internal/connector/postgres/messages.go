package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

const (
	// signalPrefix marks the messages of connectors. No topic has a slash in its name.
	signalPrefix = "millrace/signal"
	// ignoredLogInterval is the least time between two lines about ignored messages.
	ignoredLogInterval = time.Minute
)

// signal is a message that a connector gets through the stream, and so at a known place among the changes.
type signal struct {
	// Token is that of the connector's position.
	Token string `json:"token"`
	// Marker is random, and ends a wait of the snapshot.
	Marker string `json:"marker,omitempty"`
	// Backfill asks for a new snapshot of these tables.
	Backfill []pgdb.Name `json:"backfill,omitempty"`
}

func (s signal) message() pgdb.Message {
	content, _ := json.Marshal(s) // texts cannot fail
	return pgdb.Message{Prefix: signalPrefix, Content: content}
}

// handleMessage takes one of pg_logical_emit_message. Its prefix is TOPIC or TOPIC:KEY if it is for the outbox.
func (c *capture) handleMessage(ctx context.Context, r pgdb.Received, m *pglogrepl.LogicalDecodingMessage) error {
	if !m.Transactional {
		// It is streamed even if its transaction rolls back.
		c.ignoreMessage(m, "its first argument is false")
		return nil
	}

	const isSteady = true // no publication filters messages
	isNew, err := c.takeChange(r, isSteady)
	if err != nil || !isNew {
		return err
	}

	if m.Prefix == signalPrefix {
		return c.handleSignal(ctx, m.Content)
	}

	name, key, hasKey := strings.Cut(m.Prefix, ":")
	to := c.outboxes[name]
	switch {
	case to == nil:
		c.ignoreMessage(m, "outbox does not list its topic")
		return nil
	case hasKey:
		return c.sendMessage(ctx, to, []byte(key), m.Content)
	}
	return c.sendMessage(ctx, to, nil, m.Content)
}

// ignoreMessage counts a message that is for another program, or a mistake. Any user of the database can
// write one, so it causes no failure and no warning.
func (c *capture) ignoreMessage(m *pglogrepl.LogicalDecodingMessage, reason string) {
	c.round.counts.ignoredMessages++

	if time.Since(c.status.ignoredLoggedAt) >= ignoredLogInterval {
		c.status.ignoredLoggedAt = time.Now()

		name, _, _ := strings.Cut(m.Prefix, ":")
		c.env.Log.Info("a message of pg_logical_emit_message was ignored", "topic", fmt.Sprintf("%.250s", name), "reason", reason)
	}
}

func (c *capture) handleSignal(ctx context.Context, content []byte) error {
	var s signal
	err := json.Unmarshal(content, &s)
	if err != nil || s.Token != c.progress.position.Token {
		// It is for another connector.
		return nil
	}

	if s.Marker != "" {
		return c.handleMarker(ctx, s.Marker)
	}
	return c.handleBackfill(ctx, s.Backfill)
}

// handleBackfill begins the snapshots of some tables anew, and ends their warnings.
func (c *capture) handleBackfill(ctx context.Context, names []pgdb.Name) error {
	// A backfill often follows a migration at once. The next comparison would warn of that, too late.
	found, err := c.readCatalog(ctx, c.db)
	if err != nil {
		return err
	}
	if len(found.problems()) == 0 {
		if err := c.reviseTables(ctx, found); err != nil {
			return err
		}
	}

	for _, t := range c.captured {
		if slices.Contains(names, t.state.Name) {
			t.state.restartSnapshot()
			t.state.Warnings = nil
			t.state.Notes = nil
			c.unstored[t] = true
		}
	}

	c.snapshot.restart()
	return nil
}
