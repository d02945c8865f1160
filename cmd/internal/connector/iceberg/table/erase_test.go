package table

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile/datafiletest"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

const (
	// secret sorts after all other keys, so it is a bound of each file that has it.
	secret = "zz-secret"
	// secretChecksum is that of each record with the secret.
	secretChecksum = 4_242_424_242

	firstOrder, secondOrder uint64 = 11, 22
)

var recordSchema = &columns.Schema{Fields: []columns.Field{
	{ID: 1, Name: columns.PartitionName, Type: columns.Type{Kind: columns.Int}, Required: true},
	{ID: 2, Name: columns.OffsetName, Type: columns.Type{Kind: columns.Long}, Required: true},
	{ID: 3, Name: columns.TimestampName, Type: columns.Type{Kind: columns.TimestampTZ}, Required: true},
	{ID: 4, Name: columns.RecordKeyName, Type: columns.Type{Kind: columns.Binary}},
	{ID: 5, Name: columns.ErrorName, Type: columns.Type{Kind: columns.String}},
}}

// byKey returns an order for the records with a key below an end.
func byKey(key string, end segment.Offset) Orders {
	return Orders{0: {{End: end, Term: 3, HasKey: func(k []byte) bool { return string(k) == key }}}}
}

// addRecords gives a draft a file with a bad row for each key, and moves a position past them.
func (r *rig) addRecords(draft *Draft, position Position, keys ...string) {
	file := datafile.NewWriter(recordSchema)
	for _, key := range keys {
		offset := position.Offsets[0]
		must(r.t, file.Write(datafile.Row{
			datafile.Int32Value(0).At(0, 0, 0),
			datafile.Int64Value(offset).At(0, 0, 1),
			datafile.Int64Value(0).At(0, 0, 2),
			datafile.ByteArrayValue([]byte(key)).At(0, 1, 3),
			datafile.ByteArrayValue([]byte("bad")).At(0, 1, 4),
		}))

		position.Offsets[0]++
		position.LastRecords[0] = LastRecord{Offset: offset}
		if key == secret {
			position.LastRecords[0] = LastRecord{Offset: offset, Checksum: secretChecksum}
		}
	}
	must(r.t, draft.Add(r.ctx, 0, file))
}

func (r *rig) appendRecords(table *Table, keys ...string) {
	draft, position := table.Begin(), table.Position()
	r.addRecords(draft, position, keys...)
	must(r.t, draft.Commit(r.ctx, Append{Schema: recordSchema, Position: position, BadRows: int64(len(keys))}))
}

// createRecords returns a table that has a commit for each list of keys.
func (r *rig) createRecords(commits ...[]string) *Table {
	table, err := Create(r.ctx, r.options(), recordSchema, Position{Topic: "orders", TopicID: "id"})
	must(r.t, err)

	for _, keys := range commits {
		r.appendRecords(table, keys...)
	}
	return table
}

// tryErase carries out an order, one file at a time.
func (r *rig) tryErase(table *Table, orders Orders, id uint64) error {
	err := table.BeginErasure(r.ctx, orders, id)
	for err == nil && table.Erasing() != 0 {
		err = table.Erase(r.ctx, table.Position(), 0)
	}
	return err
}

// expectRecords checks the current rows, each as OFFSET:KEY, and the totals.
func (r *rig) expectRecords(want string) {
	r.t.Helper()
	table := r.open()
	files, err := table.liveFiles(r.ctx, func(dataFile) bool { return true })
	must(r.t, err)

	var got []string
	for _, file := range files {
		for _, row := range decoded(r, fileRef{file.Path, file.Size}, datafiletest.Rows) {
			got = append(got, fmt.Sprintf("%d:%s", row[columns.OffsetName], row[columns.RecordKeyName]))
		}
	}

	slices.Sort(got)
	if strings.Join(got, " ") != want {
		r.t.Errorf("the table has %q, want %q", got, want)
	}

	totals := table.Totals()
	if totals.Rows != int64(len(got)) || totals.BadRows != totals.Rows || totals.Files != int64(len(files)) {
		r.t.Errorf("%d bad rows in %d files have the totals %+v", len(got), len(files), totals)
	}
}

// withSecret returns the objects that have the secret as a key or a bound, or its record's checksum.
func (r *rig) withSecret() []string {
	return slices.DeleteFunc(r.named(""), func(name string) bool {
		text := r.get(name)
		switch {
		case strings.HasSuffix(name, dataKind.suffix):
			text += fmt.Sprintf("%s", datafiletest.Rows(r.t, []byte(text)))
		case strings.HasSuffix(name, manifestKind.suffix):
			text += fmt.Sprintf("%s", avroValues[any](r.t, []byte(text)))
		}
		return !strings.Contains(text, secret) && !strings.Contains(text, fmt.Sprint(secretChecksum))
	})
}

// expectGone lets the retention pass, after which no object may have the secret.
func (r *rig) expectGone(table *Table, order uint64) {
	r.t.Helper()
	r.now = r.now.Add(retention + time.Second)
	must(r.t, table.DeleteErased(r.ctx))

	if erased := table.Erased("id"); erased != (Erased{Done: order, Clean: order}) {
		r.t.Errorf("after the retention the state is %+v", erased)
	}
	if left := r.withSecret(); len(left) > 0 {
		r.t.Errorf("the secret is in %q", left)
	}
}

func TestErasureReplacesOnlyTheFilesThatLoseARow(t *testing.T) {
	r := newRig(t)
	table := r.createRecords([]string{"a", secret}, []string{"b"}, []string{secret})
	before := r.named(dataKind.suffix)

	must(t, r.tryErase(table, byKey(secret, 4), firstOrder))
	must(t, table.DeleteErased(r.ctx))
	r.expectRecords("0:a 2:b")

	var operations []operation
	for _, s := range table.metadata.Snapshots[3:] {
		operations = append(operations, s.Summary.Operation)
	}
	if want := []operation{overwriteRows, deleteRows}; !slices.Equal(operations, want) {
		t.Errorf("the operations are %q, want %q", operations, want)
	}

	erased := table.Erased("id")
	if erased.Done != firstOrder || erased.Clean != 0 || erased.ExpiresAt.Sub(r.now).Round(time.Second) != retention || len(r.withSecret()) == 0 {
		t.Errorf("within the retention the state is %+v, and the secret is in %q", erased, r.withSecret())
	}

	r.expectGone(table, firstOrder)
	if after := r.named(dataKind.suffix); len(after) != 2 || !slices.Contains(after, before[1]) {
		t.Errorf("of %q, the files %q are left", before, after)
	}
	if last := table.Position().LastRecords[0]; last != (LastRecord{Offset: 3, IsErased: true, Term: 3}) {
		t.Errorf("the last record is %+v", last)
	}
}

func TestErasureSparesTheRowsBeyondItsEnd(t *testing.T) {
	r := newRig(t)
	table := r.createRecords([]string{"a", "k", "k"}, []string{"k"})

	must(t, r.tryErase(table, byKey("k", 2), firstOrder))
	r.expectRecords("0:a 2:k 3:k")
}

func TestErasureByOffsetsReadsOnlyTheFilesThatCanHaveThem(t *testing.T) {
	r := newRig(t)
	table := r.createRecords([]string{"a"}, []string{"b", "c"}, []string{"d"})

	var reads atomic.Int32
	r.store.Inject(func(_ context.Context, verb, name string, serve func() error) error {
		if strings.HasPrefix(name, dataDir) && verb == "get" {
			reads.Add(1)
		}
		return serve()
	})

	inEach := []log.Erasure{{End: 4, Offsets: []segment.Offset{0, 3}}}
	must(t, r.tryErase(table, Orders{0: {{End: 3, Offsets: []segment.Offset{2}}}, 1: inEach}, firstOrder))
	if reads.Load() != 1 {
		t.Errorf("it has read %d data files, want 1", reads.Load())
	}
	r.expectRecords("0:a 1:b 3:d")
}

func TestAnOrderWithoutRowsIsCleanOnceTheEarlierOnesAre(t *testing.T) {
	r := newRig(t)
	table := r.createRecords([]string{"a", secret})

	must(t, r.tryErase(table, byKey("absent", 2), firstOrder))
	must(t, table.DeleteErased(r.ctx))
	if erased := table.Erased("id"); erased != (Erased{Done: firstOrder, Clean: firstOrder}) {
		t.Errorf("without a chosen row the state is %+v", erased)
	}

	// The repeated order finds no row, but the older snapshots have one.
	const repeated = secondOrder + 1
	must(t, r.tryErase(table, byKey(secret, 2), secondOrder))
	must(t, r.tryErase(table, byKey(secret, 2), repeated))
	must(t, table.DeleteErased(r.ctx))
	if erased := table.Erased("id"); erased.Done != repeated || erased.Clean != firstOrder {
		t.Errorf("within the retention the state is %+v", erased)
	}
	if erased := table.Erased("other"); erased.Done != 0 || erased.Clean != 0 {
		t.Errorf("for another topic the state is %+v", erased)
	}

	r.expectGone(table, repeated)
}

func TestErasureAlsoRewritesTheManifestsThatNameMergedFiles(t *testing.T) {
	// A merge rewrites a large manifest by itself, so that has the deleted entries and not the merged file.
	large := manifestFile{Path: "large", Size: smallManifestBytes, ExistingFiles: 1, DeletedFiles: filesToMerge}
	other := manifestFile{Path: "other", Size: smallManifestBytes, ExistingFiles: 1}
	ofMerged := manifestFile{Path: "of the merged file", AddedFiles: 1}

	table := &Table{manifests: []manifestFile{large, other, ofMerged}}
	draft := &Draft{table: table, erases: true, removed: []smallFile{{manifest: ofMerged.Path}}}

	plan := planManifests(table.manifests, draft.outdatedManifests())
	if len(plan.kept) != 1 || plan.kept[0].Path != other.Path {
		t.Errorf("it keeps %+v", plan.kept)
	}
}

func TestMergesAndAppendsGoOnDuringAnErasure(t *testing.T) {
	r := newRig(t)
	table := r.createRecords(slices.Repeat([][]string{{secret, "a"}}, filesToMerge)...)
	must(t, table.BeginErasure(r.ctx, byKey(secret, 2*filesToMerge), firstOrder))

	for table.Erasing() != 0 {
		must(t, r.keepUp(table))
		r.appendRecords(table, "b")
		must(t, table.Erase(r.ctx, table.Position(), 0))
	}

	r.expectGone(table, firstOrder)
	if totals := table.Totals(); totals.Rows != 2*filesToMerge || totals.ErasedRows != filesToMerge {
		t.Errorf("the totals are %+v", totals)
	}
}

func TestADraftLosesItsExcludedRows(t *testing.T) {
	r := newRig(t)
	table := r.createRecords()
	draft, position := table.Begin(), table.Position()

	r.addRecords(draft, position, "a", secret)
	r.addRecords(draft, position, "b")
	must(t, draft.Exclude(r.ctx, byKey(secret, 6), position))
	r.addRecords(draft, position, secret, "c")
	r.addRecords(draft, position, secret)
	must(t, draft.Commit(r.ctx, Append{Schema: recordSchema, Position: position, BadRows: 6}))

	r.expectRecords("0:a 2:b 4:c")
	if left := r.withSecret(); len(left) > 0 {
		t.Errorf("the secret is in %q", left)
	}
}

func TestErasureSurvivesAKillAtEachRequest(t *testing.T) {
	start := newRig(t)
	start.createRecords([]string{"a", secret}, []string{"b"}, []string{secret})

	for killAt, isOver := int32(1), false; !isOver; killAt++ {
		for _, isServed := range []bool{false, true} {
			r := start.clone()
			table := r.open()

			var requests atomic.Int32
			r.store.Inject(func(_ context.Context, _, _ string, serve func() error) error {
				n := requests.Add(1)
				if n < killAt {
					return serve()
				}
				if n == killAt && isServed {
					_ = serve() // its result is lost
				}
				return errKilled
			})

			err := r.tryErase(table, byKey(secret, 4), firstOrder)
			if err == nil {
				r.now = r.now.Add(retention + time.Second)
				err = table.DeleteErased(r.ctx)
			}
			isOver = err == nil
			r.revive()

			if table.Erased("id").Clean != 0 && len(r.withSecret()) > 0 {
				t.Errorf("the table counts as clean, and the secret is in %q", r.withSecret())
			}

			table = r.open()
			if table.Erased("id").Done == 0 {
				must(t, r.tryErase(table, byKey(secret, 4), firstOrder))
			}
			r.expectGone(table, firstOrder)
			r.expectRecords("0:a 2:b")

			if t.Failed() {
				t.Fatalf("that was after a kill at request %d, served: %v", killAt, isServed)
			}
		}
	}
}

func TestAWriterThatHasSleptBringsNoErasedRowBack(t *testing.T) {
	r := newRig(t)
	table := r.createRecords([]string{"a"})

	sleeper := r.open()
	draft, position := sleeper.Begin(), sleeper.Position()
	r.addRecords(draft, position, secret)
	must(t, draft.uploads.wait())

	must(t, r.tryErase(table, byKey(secret, 2), firstOrder))
	r.expectGone(table, firstOrder)

	if err := draft.Commit(r.ctx, Append{Schema: recordSchema, Position: position}); !errors.Is(err, ErrSuperseded) {
		t.Errorf("its commit has the result %v", err)
	}
	r.expectRecords("0:a")
}

func TestADamagedFileHoldsUpOnlyItsOwnRows(t *testing.T) {
	r := newRig(t)
	table := r.createRecords([]string{secret, "a"}, []string{secret, "b"})

	name := r.named(dataKind.suffix)[0]
	content := r.get(name)
	r.put(name, "X"+content[1:])

	expectError(t, r.tryErase(table, byKey(secret, 4), firstOrder), name)
	if table.Erased("id").Done != 0 || table.Totals().ErasedRows != 1 {
		t.Errorf("the state is %+v, and the totals are %+v", table.Erased("id"), table.Totals())
	}

	r.put(name, content)
	must(t, table.Erase(r.ctx, table.Position(), 0))
	r.expectRecords("1:a 3:b")
	r.expectGone(table, firstOrder)
}

func TestATableWithAnotherProgramsFileIsNotClean(t *testing.T) {
	r := newRig(t)
	table := r.createRecords([]string{"a"})
	r.put(dataDir+"optimized.orc", "a")

	must(t, r.tryErase(table, byKey(secret, 1), firstOrder))
	expectError(t, table.DeleteErased(r.ctx), "optimized.orc")
	if erased := table.Erased("id"); erased.Clean != 0 {
		t.Errorf("the state is %+v", erased)
	}
}

func TestErasureRemovesThePartialFileOfAKilledWriter(t *testing.T) {
	r := newRig(t)
	dir := t.TempDir()
	options := r.options()

	var err error
	options.Store, err = store.Open(dir, store.Options{Table: true, Unsynced: true})
	must(t, err)
	table, err := Create(r.ctx, options, recordSchema, Position{Topic: "orders", TopicID: "id"})
	must(t, err)
	r.appendRecords(table, "a")

	partial := filepath.Join(dir, dataDir, ".partial-millrace-KILLED")
	must(t, os.WriteFile(partial, []byte(secret), 0o600))

	must(t, r.tryErase(table, byKey(secret, 2), firstOrder))
	must(t, table.DeleteErased(r.ctx))
	if _, err := os.Stat(partial); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the partial file is left: %v", err)
	}
}
