// Package testlake reads Iceberg tables with programs that share no code with Millrace.
//
//	table := testlake.Table{Location: dir}
//	rows := testlake.DuckDB.Read(t, table, testlake.Query{}).Rows
//	report, err := testlake.Inspect(t, table)
//
// The first use installs a reader into the user's cache, at the versions that the folder python pins.
// That needs Python 3.14 and pip, and for Trino also Java 25 and Maven. Spark needs Maven, and Java 17
// or 21 in /usr/lib/jvm or at $OLD_JAVA_HOME. A reader's process serves all tests in turn, and ends
// with the test binary. It sees none of the user's settings or credentials.
package testlake

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/tests3"
)

// The readers.
var (
	DuckDB    = &Reader{Name: "DuckDB", script: script{file: "with_duckdb.py"}}
	PyIceberg = &Reader{Name: "PyIceberg", script: script{file: "with_pyiceberg.py"}}
	Spark     = &Reader{Name: "Spark", script: script{file: "with_spark.py", needsSpark: true}}
	// Trino needs a Catalog without TLS, since it cannot learn of a new CA while it runs.
	Trino = &Reader{Name: "Trino", script: script{file: "with_trino.py", needsTrino: true}}
	// Java is Iceberg's own client. It can only Browse.
	Java = &Reader{Name: "Java", script: script{file: "with_java.py", needsSpark: true}}
)

var (
	inspector = script{file: "check_table.py"}
	finder    = script{file: "find_in_table.py"}
)

// Reader is a program that reads tables. It is safe for concurrent use.
type Reader struct {
	Name   string
	script script
}

// Table says where a table is.
type Table struct {
	// Location is an absolute path, or s3://BUCKET/PREFIX on the server S3.
	Location string
	S3       *tests3.Server
	// Catalog, unless nil, is where readers look the table up.
	Catalog *Catalog
}

// Catalog is a REST catalog, and a table in its namespace millrace.
type Catalog struct {
	URI string `json:"uri"`
	// CAFile is empty without TLS.
	CAFile string `json:"ca_file"`
	Token  string `json:"token"`
	// Exchange has the reader send the token as an OAuth client secret.
	Exchange bool   `json:"exchange"`
	Table    string `json:"table"`
	// TrinoFile, unless empty, is the text of Trino's file for the catalog, which then gets no other setting.
	TrinoFile string `json:"trino_file"`
}

// Query selects a part of a table. The zero value selects all of its current snapshot.
type Query struct {
	Snapshot int64    `json:"snapshot,omitzero"`
	Filter   Filter   `json:"filter,omitzero"`
	Columns  []string `json:"columns,omitempty"`
	// SQL is a whole statement, in place of the rest. It calls the catalog lake. PyIceberg takes none.
	SQL string `json:"sql,omitempty"`
}

// Filter is a condition on a primitive column.
type Filter struct {
	// Column has dots for the member of a struct.
	Column string `json:"column"`
	Type   string `json:"type"`
	// Operator is =, <= or >= with a Value as in a Row, or else "is null" or "is not null".
	Operator string `json:"operator"`
	Value    string `json:"value"`
}

// Row has the text of each column that is not null:
//
//	boolean, int, long, decimal   true   -7   1.50
//	float, double                 1.0   -0.0   1e+100   NaN   -Infinity
//	string, binary                'it''s'   0x00ff
//	date, timestamp, timestamptz  2026-01-31   2026-01-31T12:00:00.5   2026-01-31T12:00:00Z
//	list                          [1, null]
//	map, sorted                   {'a': 1, 'b': null}
//	struct, sorted, without nulls {x: 1, y: 'a'}
type Row map[string]string

// Result is what a reader has found.
type Result struct {
	// Columns are the types by name, such as decimal(9,2) or list<struct<x: int, y: map<string, long>>>.
	Columns map[string]string
	// Rows come in any order.
	Rows []Row
}

// Read runs a query, and fails the test if the reader cannot.
func (r *Reader) Read(t testing.TB, table Table, query Query) Result {
	t.Helper()
	result, err := r.TryRead(t, table, query)
	if err != nil {
		t.Fatalf("%s cannot read %s with %+v: %v", r.Name, table.Location, query, err)
	}
	return result
}

// TryRead is Read, but returns the reader's error.
func (r *Reader) TryRead(t testing.TB, table Table, query Query) (Result, error) {
	t.Helper()
	var result Result
	err := r.script.call(newRequest(t, table, query), &result)
	return result, err
}

// Stop ends the reader's process, for a package that checks for leaked goroutines. The next query starts another.
func (r *Reader) Stop() {
	r.script.mu.Lock()
	defer r.script.mu.Unlock()

	if r.script.process != nil {
		_ = r.script.stop() // it says that the process was killed
	}
}

// Overview is what Browse has found.
type Overview struct {
	// Tables are all of the catalog, as NAMESPACE.NAME.
	Tables []string
	// Refusal is the error of the attempt to drop the table, and Rows the table's rows after that.
	Refusal string
	Rows    int
}

// Browse lists a table's catalog, tries to drop the table, and counts its rows.
func (r *Reader) Browse(t testing.TB, table Table) (Overview, error) {
	t.Helper()
	browse := newRequest(t, table, Query{})
	browse.Browse = true

	var overview Overview
	err := r.script.call(browse, &overview)
	return overview, err
}

// Report is what Inspect has found.
type Report struct {
	// Faults say where the table departs from the specification, or its metadata from its files.
	Faults []string
	// Orphans are the files that no retained snapshot uses, apart from the hint, their versions and
	// the last 20. The files of a commit that is under way are among them.
	Orphans []string
	// Snapshots are the retained ones, oldest first.
	Snapshots []Snapshot
}

// Snapshot describes one snapshot of a table.
type Snapshot struct {
	ID        int64
	Summary   map[string]string
	Manifests int
	Files     int
}

// Inspect holds the version that a table's hint names, and every file that it leads to, against version 2
// of Iceberg's specification. It returns an error if a file is missing or unreadable.
func Inspect(t testing.TB, table Table) (Report, error) {
	t.Helper()
	var report Report
	err := inspector.call(newRequest(t, table, Query{}), &report)
	return report, err
}

// Find unpacks every file below the directory of a table, and returns the kind and the path of each that has a text.
func Find(t testing.TB, table Table, text string) (finds []string, _ error) {
	t.Helper()
	search := newRequest(t, table, Query{})
	search.Find = text

	err := finder.call(search, &finds)
	return finds, err
}

// request is the Request of protocol.py.
type request struct {
	Query
	Location string            `json:"location"`
	S3       map[string]string `json:"s3,omitempty"`
	Catalog  *Catalog          `json:"catalog,omitempty"`
	Browse   bool              `json:"browse,omitempty"`
	Find     string            `json:"find,omitempty"`
}

func newRequest(t testing.TB, table Table, query Query) request {
	t.Helper()
	r := request{Query: query, Location: table.Location, Catalog: table.Catalog}

	switch {
	case table.S3 != nil:
		r.S3 = map[string]string{"address": table.S3.Address, "region": tests3.Region, "key_id": tests3.KeyID, "secret": tests3.Secret}
	case strings.Contains(table.Location, "://"):
		t.Fatalf("%s needs Table.S3, or the reader would turn to a cloud", table.Location)
	}
	return r
}
