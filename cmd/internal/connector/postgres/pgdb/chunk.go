package pgdb

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgjson"
)

// valueBytes is the memory that a value takes beside its text.
const valueBytes = 32

// Key is the text of each column of a primary key.
type Key []string

// Range selects rows in the order of their keys.
type Range struct {
	// After is nil for the start of the table. Through is included.
	After, Through Key
	MaxRows        int
	// MaxBytes is exceeded by one row at most.
	MaxBytes int
}

// Chunk is the first rows of a range, with the table's streamed columns.
type Chunk struct {
	Rows  []pgjson.Row
	Bytes int
	// IsLast says that the range has no more.
	IsLast bool
}

// WithLock calls read in a transaction during which no statement can alter, rewrite or truncate a table.
// It keeps no reader or writer waiting. read gets the table as it is then.
func (db *DB) WithLock(ctx context.Context, t Table, read func(Table) error) error {
	return db.whileLocked(ctx, t, func() error {
		tables, err := db.Tables(ctx, t.Name)
		if err != nil {
			return err
		}
		return read(tables[0])
	})
}

// TryRead has the server plan a query of the table as a snapshot would, and reads no row.
func (db *DB) TryRead(ctx context.Context, t Table) error {
	return db.whileLocked(ctx, t, func() error {
		return db.exec(ctx, "SELECT "+t.ColumnList()+" FROM "+t.ownRows()+" LIMIT 0")
	})
}

func (db *DB) whileLocked(ctx context.Context, t Table, work func() error) error {
	err := db.lock(ctx, t)
	if err == nil {
		err = work()
	}

	if err != nil {
		_ = db.exec(ctx, "ROLLBACK") // if the connection is broken, the next statement says so
		return err
	}
	return db.exec(ctx, "COMMIT")
}

// lock begins a transaction, and takes ACCESS SHARE on a table and its partitions.
func (db *DB) lock(ctx context.Context, t Table) error {
	statements := []string{
		"BEGIN",
		// The wait is below the default of deadlock_timeout, so in a deadlock the application wins.
		"SET LOCAL lock_timeout = '200ms'",
		// The first query loads the indexes, whose functions may need the ordinary path. It has no operator
		// that somebody could replace there.
		"SET LOCAL search_path TO DEFAULT",
		// LOCK would need a grant on all columns.
		"SELECT FROM " + t.ownRows() + " LIMIT 0",
		"SET LOCAL search_path = pg_catalog",
	}
	return db.exec(ctx, strings.Join(statements, "; "))
}

// HighestKey returns nil if the table is empty.
func (db *DB) HighestKey(ctx context.Context, t Table) (key Key, err error) {
	var columns, order []string
	for _, column := range t.Key {
		columns = append(columns, Quote(column.Name))
		order = append(order, Quote(column.Name)+" DESC")
	}

	s := selection{sql: fmt.Sprintf("SELECT %s FROM %s ORDER BY %s LIMIT 1", list(columns), t.ownRows(), list(order))}
	err = db.readText(ctx, s, func(values [][]byte) {
		for _, value := range values {
			key = append(key, string(value))
		}
	})
	return key, err
}

// ReadChunk reads in one statement. It is called within [DB.WithLock].
func (db *DB) ReadChunk(ctx context.Context, t Table, r Range) (chunk Chunk, err error) {
	s, err := db.withKeyOperators(ctx, t, selectRange(t, r))
	if err != nil {
		return Chunk{}, err
	}

	isCut := false
	err = db.readText(ctx, s, func(values [][]byte) {
		if chunk.Bytes >= r.MaxBytes {
			isCut = true
			return
		}

		row, size := copyRow(values)
		chunk.Rows = append(chunk.Rows, row)
		chunk.Bytes += size
	})

	chunk.IsLast = !isCut && len(chunk.Rows) < r.MaxRows
	return chunk, err
}

// withKeyOperators returns a selection that finds the operators of key types from extensions. A citext would
// otherwise be compared as text but sorted as citext, and rows would be missed.
func (db *DB) withKeyOperators(ctx context.Context, t Table, s selection) (selection, error) {
	path := []string{"pg_catalog"}
	for _, column := range t.Key {
		if column.OperatorSchema != "pg_catalog" {
			path = append(path, Quote(column.OperatorSchema))
		}
	}
	if len(path) == 1 {
		return s, nil
	}

	if err := db.exec(ctx, "SET LOCAL search_path = "+list(path)); err != nil {
		return selection{}, err
	}

	// The path also decides how a regclass is written, so a cursor keeps it from the rows.
	s.sql = "DECLARE chunk NO SCROLL CURSOR FOR " + s.sql
	if err := db.readText(ctx, s, nil); err != nil {
		return selection{}, err
	}

	if err := db.exec(ctx, "SET LOCAL search_path = pg_catalog"); err != nil {
		return selection{}, err
	}
	return selection{sql: "FETCH ALL FROM chunk"}, nil
}

// selection is a query whose parameters and results are text, as the values in the stream are.
type selection struct {
	sql    string
	values [][]byte
	types  []uint32
}

// ColumnList returns the streamed columns for a statement.
func (t Table) ColumnList() string {
	var columns []string
	for _, column := range t.StreamedColumns() {
		columns = append(columns, Quote(column.Name))
	}
	return list(columns)
}

func selectRange(t Table, r Range) selection {
	var order []string
	for _, column := range t.Key {
		order = append(order, Quote(column.Name))
	}

	var s selection
	condition := s.compare(t.Key, "<=", r.Through)
	if r.After != nil {
		condition += " AND " + s.compare(t.Key, ">", r.After)
	}

	s.sql = fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %d", t.ColumnList(), t.ownRows(), condition, list(order), r.MaxRows)
	return s
}

// compare adds a key to the parameters, and returns the condition that compares a row's key with it.
func (s *selection) compare(columns []KeyColumn, operator string, key Key) string {
	var left, right []string
	for i, column := range columns {
		s.values = append(s.values, []byte(key[i]))
		s.types = append(s.types, column.BaseType)

		left = append(left, Quote(column.Name)+column.Cast)
		right = append(right, fmt.Sprintf("$%d", len(s.values)))
	}
	return fmt.Sprintf("(%s) %s (%s)", list(left), operator, list(right))
}

// readText calls take for each row. The values are valid only during the call.
func (db *DB) readText(ctx context.Context, s selection, take func(values [][]byte)) error {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()

	result := db.conn.PgConn().ExecParams(ctx, s.sql, s.values, s.types, nil, nil)
	for result.NextRow() {
		take(result.Values())
	}

	_, err := result.Close()
	return err
}

// copyRow returns a row that outlives the values, and the memory that it takes.
func copyRow(values [][]byte) (row pgjson.Row, size int) {
	texts := slices.Concat(values...)
	size = len(texts) + len(values)*valueBytes

	row = make(pgjson.Row, len(values))
	for i, value := range values {
		if value != nil {
			row[i] = pgjson.Value{Kind: pgjson.Text, Text: texts[:len(value)]}
			texts = texts[len(value):]
		}
	}
	return row, size
}

// ownRows names a table with its partitions, but without the tables that inherit from it.
func (t Table) ownRows() string {
	if t.Kind == PartitionedTable {
		return t.Name.SQL()
	}
	return "ONLY " + t.Name.SQL()
}

func list(items []string) string { return strings.Join(items, ", ") }
