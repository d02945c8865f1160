package table

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile/datafiletest"
	"github.com/millrace/millrace/internal/archive/store/storetest"
)

const retention = time.Hour

var (
	errKilled = errors.New("killed")

	timestampField = columns.Field{ID: 1, Name: columns.TimestampName, Type: columns.Type{Kind: columns.TimestampTZ}}
	offsetField    = columns.Field{ID: 2, Name: "offset", Type: columns.Type{Kind: columns.Long}}
	noteField      = columns.Field{ID: 3, Name: "note", Type: columns.Type{Kind: columns.String}}

	firstSchema = &columns.Schema{Fields: []columns.Field{timestampField, offsetField}}
	laterSchema = &columns.Schema{Fields: []columns.Field{timestampField, offsetField, noteField}}
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectError(t testing.TB, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("got the error %v, want one with %q", err, part)
	}
}

// rig is a store and a clock. Its table has one partition, and a row for each offset.
type rig struct {
	t     testing.TB
	ctx   context.Context
	store *storetest.Memory
	now   time.Time
}

func newRig(t testing.TB) *rig {
	return &rig{t: t, ctx: t.Context(), store: new(storetest.Memory), now: time.Unix(1_700_000_000, 0)}
}

// clone returns a rig with the same objects in another store.
func (r *rig) clone() *rig {
	other := newRig(r.t)
	other.now = r.now
	for name := range r.objects() {
		other.put(name, r.get(name))
	}
	return other
}

func (r *rig) options() Options {
	return Options{Store: r.store, Retention: retention, Now: func() time.Time { return r.now }}
}

func (r *rig) create() *Table {
	r.t.Helper()
	table, err := Create(r.ctx, r.options(), firstSchema, Position{Topic: "orders", TopicID: "id"})
	must(r.t, err)
	return table
}

func (r *rig) open() *Table {
	r.t.Helper()
	table, err := Open(r.ctx, r.options())
	must(r.t, err)
	return table
}

// prepare stores a file with the table's next rows, and returns what commits it.
func (r *rig) prepare(table *Table, schema *columns.Schema, rows int, day int32) (*Draft, Append, error) {
	position := table.Position()
	file := datafile.NewWriter(schema)
	for range rows {
		row := datafile.Row{
			datafile.Int64Value(int64(day)*86_400_000_000).At(0, 1, 0),
			datafile.Int64Value(position.Offsets[0]).At(0, 1, 1),
			datafile.ByteArrayValue([]byte("noted")).At(0, 1, 2),
		}
		must(r.t, file.Write(row[:len(schema.Fields)]))
		position.Offsets[0]++
	}

	draft := table.Begin()
	return draft, Append{Schema: schema, Position: position}, draft.Add(r.ctx, day, file)
}

func (r *rig) tryAppend(table *Table, schema *columns.Schema, rows int, day int32) error {
	draft, a, err := r.prepare(table, schema, rows, day)
	defer draft.Discard(r.ctx)

	if err != nil {
		return err
	}
	return draft.Commit(r.ctx, a)
}

// appendRows makes a commit for each row, without upkeep.
func (r *rig) appendRows(table *Table, rows int) {
	r.t.Helper()
	for range rows {
		must(r.t, r.tryAppend(table, table.Schema(), 1, 0))
	}
}

func (r *rig) keepUp(table *Table) error {
	return errors.Join(table.RepairHint(r.ctx), table.Compact(r.ctx), table.DeleteExpired(r.ctx), table.Sweep(r.ctx))
}

// at replaces the first request with a verb whose name has a part.
func (r *rig) at(verb, part string, instead func(serve func() error) error) {
	var done atomic.Bool
	r.store.Inject(func(_ context.Context, v, name string, serve func() error) error {
		if v != verb || !strings.Contains(name, part) || done.Swap(true) {
			return serve()
		}
		return instead(serve)
	})
}

// kill fails a request and all later ones, until revive.
func (r *rig) kill(func() error) error {
	r.store.Inject(func(context.Context, string, string, func() error) error { return errKilled })
	return errKilled
}

func (r *rig) revive() { r.store.Inject(nil) }

// objects returns the size of each.
func (r *rig) objects() map[string]int64 {
	sizes := map[string]int64{}
	for _, dir := range []string{"", dataDir, metadataDir, manifestDir} {
		entries, err := r.store.List(r.ctx, dir)
		must(r.t, err)

		for _, entry := range entries {
			if !strings.HasSuffix(entry.Name, "/") {
				sizes[dir+entry.Name] = entry.Size
			}
		}
	}
	return sizes
}

func (r *rig) named(part string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.objects())), func(name string) bool { return !strings.Contains(name, part) })
}

func (r *rig) get(name string) string {
	r.t.Helper()
	data, err := r.store.GetRange(r.ctx, name, 0, r.objects()[name])
	must(r.t, err)
	return string(data)
}

func (r *rig) put(name, content string) { must(r.t, r.store.Put(r.ctx, name, []byte(content))) }

// readSnapshots checks that each retained snapshot has each offset once, and returns the files that it took.
func (r *rig) readSnapshots() map[string]bool {
	r.t.Helper()
	table := r.open()
	used := map[string]bool{}

	for _, s := range table.metadata.Snapshots {
		used[table.nameOf(s.ManifestList)] = true

		var offsets []int64
		for _, manifest := range decoded(r, fileRef{s.ManifestList, s.Summary.ListBytes}, avroValues[manifestFile]) {
			offsets = append(offsets, r.readOffsets(table, manifest, used)...)
		}

		slices.Sort(offsets)
		for i, offset := range offsets {
			if offset != int64(i) {
				r.t.Fatalf("snapshot %d has the offsets %v", s.SequenceNumber, offsets)
			}
		}
		if s.Summary.Rows != int64(len(offsets)) || s.Summary.Offsets != `{"0":`+strconv.Itoa(len(offsets))+`}` {
			r.t.Fatalf("snapshot %d has %d rows, and the summary %+v", s.SequenceNumber, len(offsets), s.Summary)
		}
	}
	return used
}

func (r *rig) readOffsets(table *Table, manifest manifestFile, used map[string]bool) (offsets []int64) {
	used[table.nameOf(manifest.Path)] = true

	for _, entry := range decoded(r, manifest.ref(), avroValues[manifestEntry]) {
		if entry.Status == statusDeleted {
			continue
		}
		used[table.nameOf(entry.File.Path)] = true

		for _, row := range decoded(r, fileRef{entry.File.Path, entry.File.Size}, datafiletest.Rows) {
			offsets = append(offsets, row["offset"].(int64))
		}
	}
	return offsets
}

// decodedFiles saves most of the tests' time. Its keys are the files' contents.
var decodedFiles sync.Map

func decoded[T any](r *rig, file fileRef, decode func(testing.TB, []byte) []T) []T {
	table := Table{Options: r.options(), metadata: &metadata{Location: r.store.String()}}
	data, err := table.read(r.ctx, table.nameOf(file.path), file.size)
	must(r.t, err)

	values, isKnown := decodedFiles.Load(string(data))
	if !isKnown {
		values = decode(r.t, data)
		decodedFiles.Store(string(data), values)
	}
	return values.([]T)
}

func avroValues[T any](t testing.TB, data []byte) (values []T) {
	must(t, decodeAvro(data, func(value T) { values = append(values, value) }))
	return values
}

// expectClean checks that the table has so many rows, that the hint leads to them, and that no garbage is left.
func (r *rig) expectClean(rows int64) {
	r.t.Helper()
	used := r.readSnapshots()
	table := r.open()

	if table.Totals().Rows != rows {
		r.t.Errorf("the table has %d rows, want %d", table.Totals().Rows, rows)
	}
	if hint := r.get(hintName); hint != strconv.FormatInt(table.version, 10) {
		r.t.Errorf("the hint is %q at version %d", hint, table.version)
	}

	used[hintName] = true
	for age := range int64(max(minKeptVersions, len(table.metadata.Snapshots))) {
		used[versionName(table.version-age)] = true
	}
	for name := range r.objects() {
		if !used[name] {
			r.t.Errorf("%s is left at version %d", name, table.version)
		}
	}
}
