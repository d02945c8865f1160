package pgdb

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// statusInterval is how often the server hears from a stream, also from one that is not being read.
	statusInterval = 5 * time.Second
	// senderTimeout is how long the server keeps the slot for a stream from which it hears nothing.
	senderTimeout = "60s"
)

// Stream is a replication connection. It is not safe for concurrent use.
type Stream struct {
	conn        *pgconn.PgConn
	publication string
	deadline    time.Time // of reads

	stopStatus func()
	status     sync.WaitGroup

	mu        sync.Mutex // is held during a write
	confirmed LSN
}

// Received is a message of pgoutput, or a keepalive.
type Received struct {
	// Message is nil for a keepalive. The content of a logical message is valid until the next is received.
	Message pglogrepl.Message
	// LSN is that of a change. For a keepalive, all transactions that committed before it have been sent.
	LSN LSN
	// SentAt is by the server's clock.
	SentAt time.Time
	// WantsReply says that the server waits for a confirmation, as it does in a shutdown.
	WantsReply bool
}

// OpenStream opens a replication connection, which the caller closes.
func (db *DB) OpenStream(ctx context.Context) (*Stream, error) {
	config := db.configWithoutTimeouts()
	config.RuntimeParams["replication"] = "database"
	addSettings(config, map[string]string{"wal_sender_timeout": senderTimeout})

	conn, err := pgconn.ConnectConfig(ctx, &config.Config)
	if err != nil {
		return nil, explainConnect(err)
	}
	return &Stream{conn: conn, stopStatus: func() {}}, nil
}

// Start takes the slot, and streams its publication of the same name, which must need no quotes. The first
// transaction is the one that commits at from, or at the slot's confirmed position if that is later.
func (s *Stream) Start(ctx context.Context, slot string, from LSN) error {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()

	options := pglogrepl.StartReplicationOptions{
		Mode:       pglogrepl.LogicalReplication,
		PluginArgs: []string{"proto_version '1'", "messages 'true'", "publication_names '" + slot + "'"},
	}
	if err := pglogrepl.StartReplication(ctx, s.conn, slot, from, options); err != nil {
		return fmt.Errorf("start the stream: %w", err)
	}

	s.publication = slot

	running, stop := context.WithCancel(context.Background())
	s.stopStatus = stop
	s.status.Go(func() {
		for timeutil.Sleep(running, statusInterval) {
			// A server that works through the log of other tables says how far it is only if it is asked.
			_ = s.sendStatus(true) // Receive reports a broken connection
		}
	})
	return nil
}

// Receive returns the next message, unless none has arrived by a deadline.
func (s *Stream) Receive(deadline time.Time) (r Received, arrived bool, err error) {
	if !deadline.Equal(s.deadline) {
		s.deadline = deadline
		_ = s.conn.Conn().SetReadDeadline(deadline) // if the connection is closed, the read says so
	}

	// PgConn.ReceiveMessage would write after an error, at the same time as sendStatus.
	message, err := s.conn.Frontend().Receive()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return Received{}, false, nil
	}
	if err != nil {
		return Received{}, false, fmt.Errorf("read the database's stream: %w", err)
	}

	switch message := message.(type) {
	case *pgproto3.CopyData:
		r, err = parse(message.Data)
		return r, err == nil, err
	case *pgproto3.ErrorResponse:
		return Received{}, false, fmt.Errorf("read the database's stream: %w", pgconn.ErrorResponseToPgError(message))
	case *pgproto3.NoticeResponse:
		if message.Code == codeWrongState && strings.Contains(message.Message, s.publication) {
			// From version 18, the server leaves out the changes and goes on.
			return Received{}, false, ErrNoPublication
		}
	case *pgproto3.CopyDone, *pgproto3.CommandComplete:
		return Received{}, false, errStreamEnded
	}

	// It is another notice, or the new value of a setting.
	return Received{}, false, nil
}

func parse(data []byte) (Received, error) {
	if data[0] == pglogrepl.PrimaryKeepaliveMessageByteID {
		keepalive, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		return Received{LSN: keepalive.ServerWALEnd, SentAt: keepalive.ServerTime, WantsReply: keepalive.ReplyRequested}, err
	}

	logged, err := pglogrepl.ParseXLogData(data[1:])
	if err != nil {
		return Received{}, err
	}

	message, err := pglogrepl.Parse(logged.WALData)
	if err != nil {
		return Received{}, fmt.Errorf("read the database's stream at %s: %w", logged.WALStart, err)
	}
	return Received{Message: message, LSN: logged.WALStart, SentAt: logged.ServerTime}, nil
}

// Confirm lets the server discard the transactions that committed before a position.
func (s *Stream) Confirm(stored LSN) error {
	s.mu.Lock()
	s.confirmed = stored
	s.mu.Unlock()

	return s.sendStatus(false)
}

func (s *Stream) sendStatus(wantsReply bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	_ = s.conn.Conn().SetWriteDeadline(time.Now().Add(responseTimeout)) // if the connection is closed, the write says so

	// pglogrepl gives the flushed and the applied position the same value.
	status := pglogrepl.StandbyStatusUpdate{WALWritePosition: s.confirmed, ReplyRequested: wantsReply}
	if err := pglogrepl.SendStandbyStatusUpdate(context.Background(), s.conn, status); err != nil {
		return fmt.Errorf("confirm the position to the database: %w", err)
	}
	return nil
}

// Close closes the connection, and so releases the slot.
func (s *Stream) Close() {
	s.stopStatus()
	s.status.Wait()
	closeConn(s.conn)
}
