package iceberg

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/rows"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

const (
	recordsCounter        = "records"
	badRecordsCounter     = "bad_records"
	commitsCounter        = "commits"
	skippedOffsetsCounter = "skipped_offsets"
)

// The subjects of warnings.
const (
	missingTopicWarning = "missing topic"
	notFollowingNote    = "not following"
	gapWarning          = "gap"
	badRowsWarning      = "bad rows"
	absentWarning       = "absent fields"
)

// warningLife lasts over a weekend.
const warningLife = 3 * 24 * time.Hour

func counters() []connector.Counter {
	return []connector.Counter{
		{Name: recordsCounter, Help: "Records that were committed to the table, bad ones too."},
		{Name: badRecordsCounter, Help: "Records that became a row with kafka_error."},
		{Name: commitsCounter, Help: "Appends to the table."},
		{Name: skippedOffsetsCounter, Help: "Offsets that the topic had deleted before they were read."},
	}
}

func gauges() []connector.Gauge {
	return []connector.Gauge{
		{Name: connectorstatus.TableRows, Help: "Rows of the table."},
		{Name: connectorstatus.TableFiles, Help: "Data files of the table's current snapshot."},
		{Name: connectorstatus.TableBadRows, Help: "Rows of the table that have a kafka_error."},
	}
}

// showTotals sets the gauges, and warns of bad rows and gaps, also of those that another copy has met.
func (w *writer) showTotals() {
	env := w.env
	totals := w.table.Totals()

	env.SetGauge(connectorstatus.TableRows, totals.Rows)
	env.SetGauge(connectorstatus.TableFiles, totals.Files)
	env.SetGauge(connectorstatus.TableBadRows, totals.BadRows)

	if w.follower != nil {
		// It warns of both, until a backfill has repaired them.
		return
	}

	if time.Since(time.UnixMilli(totals.LastBadRowAt)) > warningLife {
		env.ClearWarning(badRowsWarning)
	} else {
		env.Warn(badRowsWarning, "the table has got bad rows within three days; select them with: kafka_error IS NOT NULL")
	}

	lastGap := time.UnixMilli(totals.LastGapAt).UTC()
	if time.Since(lastGap) > warningLife {
		env.ClearWarning(gapWarning)
		return
	}
	env.Warn(gapWarning, fmt.Sprintf("the table lacks %d offsets that the topic had deleted before they were read, last at %s; "+
		"give the topic a longer retention", totals.SkippedOffsets, lastGap.Format(time.RFC3339)))
}

// showCommit counts a batch that the table has taken, and tells of its bad records and gaps.
func showCommit(env *connector.Env, b *batch) {
	env.Counter(commitsCounter).Add(1)
	env.Counter(recordsCounter).Add(b.rows)
	env.Counter(badRecordsCounter).Add(b.badRows)

	if b.badRows > 0 {
		env.Log.Warn("bad records became rows with kafka_error", "count", b.badRows, "first", b.firstBad)
	}

	for _, gap := range b.gaps {
		env.Counter(skippedOffsetsCounter).Add(gap.To - gap.From)
		env.Log.Warn("the topic had deleted offsets before they were read", "partition", gap.Partition, "first", gap.From, "last", gap.To-1)
	}
}

// showAbsentFields tells of the declared columns that stay empty. Beside undeclared fields, a name is probably wrong.
func showAbsentFields(env *connector.Env, converter *rows.Converter) {
	names, hasUndeclared := converter.AbsentFields()
	text := fmt.Sprintf("columns stay null, since no record of this run has had their fields: %.300s", strings.Join(names, ", "))

	switch {
	case len(names) == 0:
		env.ClearWarning(absentWarning)
	case hasUndeclared:
		env.Warn(absentWarning, text+"; the records have other fields, so compare columns with kafka_value")
	default:
		env.Note(absentWarning, text)
	}
}
