package outbox

import (
	"context"
	"database/sql"
	"log/slog"
	"strings"
)

// schema is the tables and indexes of an outbox or an inbox.
type schema struct {
	statements []string
	last       string // the suffix of what the last statement creates
}

// Times are milliseconds since 1970. All but timestamp_ms are by the database's clock.
var outboxSchema = schema{last: "_lease", statements: []string{
	`CREATE TABLE IF NOT EXISTS {table} (
  seq          {serial},
  id           TEXT NOT NULL,
  topic        TEXT NOT NULL,
  record_key   {bytes},
  record_value {bytes},
  headers      {bytes} NOT NULL,
  timestamp_ms BIGINT NOT NULL,
  added_ms     BIGINT NOT NULL,
  size         BIGINT NOT NULL,
  key_hash     BIGINT NOT NULL,
  held         SMALLINT NOT NULL DEFAULT 0
)`,
	`CREATE INDEX IF NOT EXISTS "{name}_ready" ON {table} (held, seq) WHERE held < 1`,
	`CREATE INDEX IF NOT EXISTS "{name}_held" ON {table} (topic, key_hash, held) WHERE held > 0`,
	`CREATE TABLE IF NOT EXISTS {failures} (
  topic    TEXT NOT NULL,
  key_hash BIGINT NOT NULL,
  seq      BIGINT NOT NULL,
  attempts BIGINT NOT NULL,
  retry_ms BIGINT NOT NULL,
  error    TEXT NOT NULL,
  PRIMARY KEY (topic, key_hash)
)`,
	`CREATE INDEX IF NOT EXISTS "{name}_retry" ON {failures} (retry_ms)`,
	`CREATE TABLE IF NOT EXISTS {lease} (
  id         SMALLINT PRIMARY KEY,
  owner      TEXT NOT NULL,
  term       BIGINT NOT NULL,
  expires_ms BIGINT NOT NULL
)`,
}}

var inboxSchema = schema{last: "_age", statements: []string{
	`CREATE TABLE IF NOT EXISTS {table} (
  consumer   TEXT NOT NULL,
  id         TEXT NOT NULL,
  handled_ms BIGINT NOT NULL,
  PRIMARY KEY (consumer, id)
)`,
	`CREATE INDEX IF NOT EXISTS "{name}_age" ON {table} (consumer, handled_ms)`,
}}

// creationLock is the PostgreSQL advisory lock under which tables are created: "millrace".
const creationLock = 0x6d696c6c72616365

// ownSchemaOnly is the comment on a table that CreateTables does not take for that of a session
// with another current schema. A table without the comment may be shared by all sessions that have it on
// their search_path, and so hold the events of such a session.
const ownSchemaOnly = "millrace: for this schema only"

func (s schema) text(d *database) string { return d.sql(strings.Join(s.statements, ";\n") + ";\n") }

func (s schema) create(ctx context.Context, d *database) error {
	if d.dialect == PostgreSQL {
		return s.createInPostgreSQL(ctx, d)
	}
	for _, statement := range s.statements {
		if _, err := d.exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// createInPostgreSQL does not rely on IF NOT EXISTS, which fails when two sessions race, needs the
// right to create, and for an index waits for every open transaction that wrote to the table.
func (s schema) createInPostgreSQL(ctx context.Context, d *database) error {
	tx, err := d.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, `SELECT pg_advisory_xact_lock($1)`, int64(creationLock)); err != nil {
		return err
	}
	if exists, err := s.existsInPostgreSQL(ctx, tx, d); err != nil || exists {
		return err
	}
	for _, statement := range s.statements {
		if _, err := tx.ExecContext(ctx, d.sql(statement)); err != nil {
			return err
		}
	}
	if _, err := tx.ExecContext(ctx, d.sql(`COMMENT ON TABLE {table} IS '`+ownSchemaOnly+`'`)); err != nil {
		return err
	}
	return tx.Commit()
}

// existsInPostgreSQL reports whether the session finds tables that it should use.
func (s schema) existsInPostgreSQL(ctx context.Context, tx *sql.Tx, d *database) (bool, error) {
	var found, current, comment sql.NullString
	err := tx.QueryRowContext(ctx, `SELECT
  (SELECT nspname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1::text)),
  current_schema()::text, obj_description(to_regclass($2::text), 'pg_class')`,
		d.qualified(s.last), d.qualified("")).Scan(&found, &current, &comment)
	switch {
	case err != nil || !found.Valid:
		return false, err
	case d.schema != "" || found == current:
		return true, nil
	case comment.String == ownSchemaOnly:
		return false, nil
	}
	slog.Warn("millrace: the table is in a later schema of the search_path, so other tenants may share it; "+
		`choose one with outbox.Table("SCHEMA.`+d.name+`")`, "table", found.String+"."+d.name, "current_schema", current.String)
	return true, nil
}
