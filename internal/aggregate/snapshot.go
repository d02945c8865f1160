package aggregate

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
)

// maxStoredRow is far more than the longest value of a row. To parse a text takes many times its size.
const maxStoredRow = 256 << 10

// ErrNoWindows says that recent windows were asked of totals.
var ErrNoWindows = errors.New("its rows are totals, which have no windows")

// Selection says which of a table's rows a reader wants, and has room for.
type Selection struct {
	// Since, unless it is zero, leaves out the windows that have ended by then.
	Since time.Time
	// MaxRows and MaxBytes bound the Snapshot. A Loader holds up to half as much again.
	MaxRows, MaxBytes int
}

// Snapshot is the rows of a connector's table at the end of one transaction.
type Snapshot struct {
	// Layout is nil if no row was read.
	Layout *Layout
	// Rows are in the order of SortNewestFirst.
	Rows []*Row
	// HasMore says that selected rows did not fit. All of them would come after the last of Rows.
	HasMore bool
	// TableRows is how many rows the table has, selected or not.
	TableRows int
	// Updated is when the transaction's last record was written. It is zero if there is none.
	Updated time.Time
	// Records is how many records were read, and Bytes about the memory of Rows.
	Records, Bytes int
}

// WholeWindows returns the rows without those of the oldest window, if that may lack some. It keeps a
// window that is the only one.
func (s *Snapshot) WholeWindows() []*Row {
	if !s.HasMore || len(s.Rows) == 0 {
		return s.Rows
	}

	oldest := s.Rows[len(s.Rows)-1].windowText()
	first := slices.IndexFunc(s.Rows, func(r *Row) bool { return r.windowText() == oldest })
	if first == 0 {
		return s.Rows
	}
	return s.Rows[:first]
}

// Loader makes a Snapshot from the committed records of a table, in bounded memory.
type Loader struct {
	selection Selection
	layout    *Layout
	rows      map[string]sizedRow
	bytes     int
	records   int

	// cutoff is the first row that did not fit, or nil. The loader has exactly the rows that sort before it:
	// a count only grows, so a row never falls behind it, and one that passes it comes with all its numbers.
	cutoff *Row
	// hasSkippedOld says that Since has left out a row.
	hasSkippedOld bool
	// position is the header of the last record, which is empty inside a transaction.
	position []byte
	// updated is the timestamp of the last record.
	updated time.Time
}

// sizedRow is a row, and about how much memory it takes.
type sizedRow struct {
	*Row
	bytes int
}

// NewLoader returns a Loader that has no records yet.
func NewLoader(selection Selection) *Loader {
	return &Loader{selection: selection, rows: map[string]sizedRow{}}
}

// Add takes the table's next record. It fails if the connector has not written that.
func (l *Loader) Add(record *kgo.Record) error {
	at := slices.IndexFunc(record.Headers, func(h kgo.RecordHeader) bool { return h.Key == protocol.ProjectionHeader })
	if at < 0 {
		return fmt.Errorf("the record at offset %d was not written by a connector of the type aggregate", record.Offset)
	}
	l.position = append(l.position[:0], record.Headers[at].Value...)
	l.updated = record.Timestamp
	l.records++

	if record.Value == nil {
		l.remove(string(record.Key))
		return nil
	}

	row, err := l.decode(record)
	if err != nil {
		return fmt.Errorf("the record at offset %d cannot be read: %w", record.Offset, err)
	}
	if l.layout.Every == 0 && !l.selection.Since.IsZero() {
		return ErrNoWindows
	}

	l.remove(row.Key)
	switch {
	case l.isTooOld(row):
		l.hasSkippedOld = true
	case l.cutoff == nil || compareNewestFirst(row, l.cutoff) < 0:
		l.put(row, len(record.Value))
	}
	return nil
}

// decode returns the row of a record. The first row gives the layout of all.
func (l *Loader) decode(record *kgo.Record) (*Row, error) {
	if len(record.Value) > maxStoredRow {
		return nil, errNotARow
	}

	if l.layout == nil {
		layout, err := LayoutOf(record.Value)
		if err != nil {
			return nil, err
		}
		l.layout = layout
	}

	row, err := l.layout.DecodeRow(record.Value)
	if err != nil {
		return nil, err
	}
	if row.Key != string(record.Key) {
		return nil, fmt.Errorf("%w with this key", errNotARow)
	}
	return &row, nil
}

func (l *Loader) isTooOld(row *Row) bool {
	if l.selection.Since.IsZero() {
		return false
	}

	start, _ := WindowOf(row.Key)
	return !start.Add(l.layout.Every).After(l.selection.Since)
}

func (l *Loader) remove(key string) {
	l.bytes -= l.rows[key].bytes
	delete(l.rows, key)
}

// put keeps a row. The length of its stored value stands for its key and for the digits of long numbers.
func (l *Loader) put(row *Row, valueBytes int) {
	const mapEntryBytes = 48
	size := mapEntryBytes + int(unsafe.Sizeof(*row)) + valueBytes + len(row.cells)*int(unsafe.Sizeof(cell{}))
	l.rows[row.Key] = sizedRow{row, size}
	l.bytes += size

	// The room beyond the limits spares a trim for each row.
	if len(l.rows) > l.selection.MaxRows*3/2 || l.bytes > l.selection.MaxBytes*3/2 {
		l.trim()
	}
}

// trim drops the rows beyond the limits. It finds them as quickselect does, since to sort all rows each time
// would take most of a large table's load.
func (l *Loader) trim() {
	undecided := slices.AppendSeq(make([]sizedRow, 0, len(l.rows)), maps.Values(l.rows))
	keptRows, keptBytes := 0, 0

	for len(undecided) > 0 {
		at := partition(undecided)
		rows := keptRows + at + 1
		bytes := keptBytes + bytesOfRows(undecided[:at+1])

		if rows <= l.selection.MaxRows && bytes <= l.selection.MaxBytes {
			keptRows = rows
			keptBytes = bytes
			undecided = undecided[at+1:]
			continue
		}

		l.cutoff = undecided[at].Row
		for _, row := range undecided[at:] {
			l.bytes -= row.bytes
			delete(l.rows, row.Key)
		}
		undecided = undecided[:at]
	}
}

// partition moves the rows that sort before the last one ahead of it, and the others behind it. It returns that
// row's new index. The rows come from a map, so no table can make that a bad choice each time.
func partition(rows []sizedRow) int {
	last := len(rows) - 1

	at := 0
	for i := range last {
		if compareNewestFirst(rows[i].Row, rows[last].Row) < 0 {
			rows[at], rows[i] = rows[i], rows[at]
			at++
		}
	}

	rows[at], rows[last] = rows[last], rows[at]
	return at
}

func bytesOfRows(rows []sizedRow) (bytes int) {
	for _, row := range rows {
		bytes += row.bytes
	}
	return bytes
}

// sortedRows returns the rows within the limits, in their order.
func (l *Loader) sortedRows() []*Row {
	l.trim()

	rows := make([]*Row, 0, len(l.rows))
	for row := range maps.Values(l.rows) {
		rows = append(rows, row.Row)
	}
	SortNewestFirst(rows)
	return rows
}

// Snapshot returns the rows, once the table has been read to its end. It fails if they are not those of a
// whole transaction, as in a copy that was cut short.
func (l *Loader) Snapshot() (*Snapshot, error) {
	if l.layout == nil {
		return &Snapshot{Updated: l.updated, Records: l.records}, nil
	}

	var position struct {
		Rows int `json:"rows"`
	}
	if json.Unmarshal(l.position, &position) != nil {
		return nil, errors.New("it ends inside a transaction, so its rows may not agree with each other")
	}

	rows := l.sortedRows()
	hasDroppedNone := l.cutoff == nil && !l.hasSkippedOld
	if hasDroppedNone && len(rows) != position.Rows {
		return nil, fmt.Errorf("it has %d rows, and its connector has written %d", len(rows), position.Rows)
	}

	// The rows that did not fit may have been deleted since.
	hasMore := l.cutoff != nil && len(rows) != position.Rows
	return &Snapshot{
		Layout: l.layout, Rows: rows, HasMore: hasMore, TableRows: position.Rows,
		Updated: l.updated, Records: l.records, Bytes: l.bytes,
	}, nil
}

// compareNewestFirst is the order of SortNewestFirst.
func compareNewestFirst(a, b *Row) int {
	if order := strings.Compare(b.windowText(), a.windowText()); order != 0 {
		return order
	}
	return compareGroups(a, b)
}
