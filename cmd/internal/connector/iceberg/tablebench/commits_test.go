//go:build tablebench

package tablebench

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/rows"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/testing/testlake"
)

// samples is how often each table is measured. It spans a merge of manifests and two of files, so
// that the means include upkeep, and scans both before and after it.
const samples = 20

// TestCommits compares two tables of the same rows, written in 1,000 commits and in 10. Both then get
// further small commits, each followed by a scan. The goal is ratios of at most 2.
func TestCommits(t *testing.T) {
	rowsPerCommit := scaled(1000)
	many, few := newHistory(t), newHistory(t)
	for range 1000 {
		many.commit(rowsPerCommit)
	}
	for range 10 {
		few.commit(100 * rowsPerCommit)
	}

	// This also starts DuckDB.
	if a, b := many.scan(), few.scan(); !maps.Equal(a, b) {
		t.Fatalf("the tables differ: %v and %v", a, b)
	}

	for range samples {
		many.sample(rowsPerCommit)
		few.sample(rowsPerCommit)
	}

	mean := func(total time.Duration) float64 { return total.Seconds() * 1000 / samples }
	fmt.Printf("  %d rows, 1,000 commits beside 10\n", 1000*rowsPerCommit)
	printRatio("ms for a commit and its upkeep", mean(many.committing), mean(few.committing))
	printRatio("ms for a scan in DuckDB", mean(many.scanning), mean(few.scanning))
}

// history is a table of orders that gets a commit in each minute of a simulated clock.
type history struct {
	t         *testing.T
	location  string
	table     *table.Table
	converter *rows.Converter
	random    *rand.Rand
	now       time.Time
	rows      int

	committing, scanning time.Duration // the sums of the samples
}

func newHistory(t *testing.T) *history {
	var declared []rows.Column
	for _, entry := range jsonOrders.columns {
		name, typeName, _ := strings.Cut(entry, ": ")
		column, err := rows.ParseColumn(name, typeName, declared)
		must(t, err)
		declared = append(declared, column)
	}
	converter, err := rows.NewConverter(t.Context(), nil, rows.Options{Topic: topic, Columns: declared})
	must(t, err)

	h := &history{t: t, location: t.TempDir(), converter: converter, random: rand.New(rand.NewPCG(1, 0)), now: firstTime}
	options := tableOptions(t, h.location, func() time.Time { return h.now })
	h.table, err = table.Create(t.Context(), options, converter.Schema(), table.Position{Topic: topic, TopicID: "bench"})
	must(t, err)
	return h
}

func (h *history) sample(count int) {
	h.committing += h.commit(count)

	began := time.Now()
	h.scan()
	h.scanning += time.Since(began)
}

// commit appends rows and keeps the table up, as the connector does. The time that it returns leaves
// out the conversion of the records.
func (h *history) commit(count int) time.Duration {
	ctx := h.t.Context()
	file := datafile.NewWriter(h.converter.Schema())
	for range count {
		record := &kgo.Record{Offset: int64(h.rows), Timestamp: firstTime, Value: jsonOrder(h.random, h.rows)}
		row, _, err := h.converter.Convert(ctx, record)
		must(h.t, err)
		must(h.t, file.Write(row))
		h.rows++
	}

	position := h.table.Position()
	position.Offsets[0] = int64(h.rows)
	h.now = h.now.Add(time.Minute)

	began := time.Now()
	draft := h.table.Begin()
	must(h.t, draft.Add(ctx, rows.Day(&kgo.Record{Timestamp: firstTime}), file))
	must(h.t, draft.Commit(ctx, table.Append{Schema: h.converter.Schema(), Position: position}))
	must(h.t, h.table.RepairHint(ctx))
	must(h.t, h.table.Compact(ctx))
	must(h.t, h.table.DeleteExpired(ctx))
	return time.Since(began)
}

// scan runs a query that reads three columns of every row.
func (h *history) scan() testlake.Row {
	query := testlake.Query{Columns: []string{"count(id) AS orders", "sum(quantity)", "sum(length(note))"}}
	result := testlake.DuckDB.Read(h.t, testlake.Table{Location: h.location}, query).Rows[0]
	if result["orders"] != strconv.Itoa(h.rows) {
		h.t.Fatalf("DuckDB found %v; want %d orders", result, h.rows)
	}
	return result
}
