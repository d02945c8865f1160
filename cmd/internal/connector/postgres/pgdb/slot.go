package pgdb

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Slot is a replication slot, which makes the server keep the log that has not been confirmed.
type Slot struct {
	Exists   bool
	Database string
	// Holder is the process that uses it, or 0.
	Holder int32
	// AwaitsStandby says that the holder may send no more until a standby has that too.
	AwaitsStandby bool
	// Confirmed is 0 while the slot is being created.
	Confirmed LSN
	// IsLost says that the server has invalidated it.
	IsLost bool
	// WasIdle says that it did so for idle_replication_slot_timeout.
	WasIdle bool
	// Flushed is the end of the server's log, and RetainedBytes how much of that the slot keeps.
	Flushed       LSN
	RetainedBytes int64
}

// slotQuery reads invalidation_reason through JSON, since it came with version 17.
const slotQuery = `
SELECT json_build_object(
  'Exists', true,
  'Database', database,
  'Holder', active_pid,
  'AwaitsStandby', (SELECT wait_event = 'WaitForStandbyConfirmation' FROM pg_stat_get_activity(coalesce(active_pid, 0))),
  'Confirmed', confirmed_flush_lsn - '0/0',
  'IsLost', wal_status = 'lost' OR to_json(s) ->> 'invalidation_reason' IS NOT NULL,
  'WasIdle', to_json(s) ->> 'invalidation_reason' = 'idle_timeout',
  'Flushed', pg_current_wal_flush_lsn() - '0/0',
  'RetainedBytes', greatest(pg_current_wal_lsn() - restart_lsn, 0))
FROM pg_replication_slots s WHERE slot_name = $1`

// Slot returns the slot with a name, in whichever database of the server it is.
func (db *DB) Slot(ctx context.Context, name string) (Slot, error) {
	slot, err := queryValue[Slot](ctx, db, slotQuery, name)
	if err != nil {
		return Slot{}, fmt.Errorf("read the slot: %w", err)
	}
	return slot, nil
}

// LogEnd returns a place that follows every commit so far, also one that is not flushed yet.
func (db *DB) LogEnd(ctx context.Context) (LSN, error) {
	end, err := queryValue[int64](ctx, db, "SELECT (pg_current_wal_insert_lsn() - '0/0')::int8")
	if err != nil {
		return 0, fmt.Errorf("read the end of the log: %w", err)
	}
	return LSN(end), nil
}

// CreateSlot creates a slot, for which the server waits until all open transactions have ended. It uses a
// connection of its own, so db can be used meanwhile.
func (db *DB) CreateSlot(ctx context.Context, name string) error {
	conn, err := pgx.ConnectConfig(ctx, db.configWithoutTimeouts())
	if err != nil {
		return explainConnect(err)
	}
	defer closeConn(conn.PgConn())

	statement := "SELECT pg_create_logical_replication_slot($1, 'pgoutput')"
	if db.Server.HasFailoverSlots() {
		statement = "SELECT pg_create_logical_replication_slot($1, 'pgoutput', failover => true)"
	}

	if _, err := conn.Exec(ctx, statement, name); err != nil {
		return fmt.Errorf("create the slot %s: %w", name, err)
	}
	return nil
}

// ReleaseSlot terminates the process that holds a slot, and waits some seconds for its end.
func (db *DB) ReleaseSlot(ctx context.Context, name string) error {
	const statement = "SELECT pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots WHERE slot_name = $1"
	if err := db.exec(ctx, statement, name); err != nil {
		return fmt.Errorf("terminate the process that holds the slot %s: %w", name, err)
	}
	return nil
}

// DropSlot drops a slot that no process holds.
func (db *DB) DropSlot(ctx context.Context, name string) error {
	if err := db.exec(ctx, "SELECT pg_drop_replication_slot($1)", name); err != nil {
		return fmt.Errorf("drop the slot %s: %w", name, err)
	}
	return nil
}
