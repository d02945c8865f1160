package datafile_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
)

// randomRecords returns a file of a random schema that has the columns of a record. Its offsets are the rows' numbers.
func randomRecords(t *testing.T, g *generator) file {
	partition := g.field(columns.PartitionName, columns.Type{Kind: columns.Int})
	offset := g.field(columns.OffsetName, columns.Type{Kind: columns.Long})
	key := g.field(columns.RecordKeyName, columns.Type{Kind: columns.Binary})
	timestamp := g.field(columns.TimestampName, columns.Type{Kind: columns.Long})
	schema := &columns.Schema{Fields: append(g.members(4), partition, offset, key, timestamp)}

	rows := make([]object, pick(g, 1, 5, 60))
	for i := range rows {
		rows[i] = g.object(schema.Fields)
		rows[i][partition.ID] = int64(7)
		rows[i][offset.ID] = int64(i)
		rows[i][timestamp.ID] = int64(0)
	}

	w := datafile.NewWriter(schema)
	w.SetPageBytes(pick(g, 30, 300, 100_000))
	return buildWith(t, w, schema, nil, rows)
}

func TestAFileWithoutSomeRowsHasJustTheOthers(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			g := newGenerator(seed)
			whole := randomRecords(t, g)
			want := file{schema: whole.schema}

			rest, err := datafile.Without(t.Context(), whole.data, func(partition int32, offset, _ int64, _ []byte) bool {
				isChosen := partition == 7 && g.IntN(3) == 0
				if !isChosen {
					want.rows = append(want.rows, whole.rows[offset])
				}
				return isChosen
			})
			must(t, err)

			if isWhole := len(want.rows) == len(whole.rows); isWhole != (rest == nil) {
				t.Fatalf("%d of %d rows stay, and the writer is %v", len(want.rows), len(whole.rows), rest)
			}
			if rest == nil {
				return
			}

			want.data, want.stats, err = rest.Finish()
			must(t, err)
			checkRows(t, want)
			if len(want.rows) > 0 {
				checkStatistics(t, want)
			}
		})
	}
}

func TestAnEmptyKeyIsNotAMissingOne(t *testing.T) {
	w := datafile.NewWriter(&columns.Schema{Fields: []columns.Field{
		{ID: 1, Name: columns.PartitionName, Type: columns.Type{Kind: columns.Int}, Required: true},
		{ID: 2, Name: columns.OffsetName, Type: columns.Type{Kind: columns.Long}, Required: true},
		{ID: 3, Name: columns.RecordKeyName, Type: columns.Type{Kind: columns.Binary}},
		{ID: 4, Name: columns.TimestampName, Type: columns.Type{Kind: columns.Long}, Required: true},
	}})

	keys := []datafile.Cell{datafile.NullValue().At(0, 0, 2), datafile.ByteArrayValue(nil).At(0, 1, 2), datafile.ByteArrayValue([]byte("k")).At(0, 1, 2)}
	for _, key := range keys {
		must(t, w.Write(datafile.Row{datafile.Int32Value(0).At(0, 0, 0), datafile.Int64Value(0).At(0, 0, 1), key, datafile.Int64Value(0).At(0, 0, 3)}))
	}
	data, _, err := w.Finish()
	must(t, err)

	var got []string
	_, err = datafile.Without(t.Context(), data, func(_ int32, _, _ int64, key []byte) bool {
		got = append(got, fmt.Sprintf("%#v", key))
		return false
	})
	must(t, err)

	if want := []string{"[]byte(nil)", "[]byte{}", "[]byte{0x6b}"}; !slices.Equal(got, want) {
		t.Errorf("the keys are %q, want %q", got, want)
	}
}
