package datafile_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
)

func TestRowGroupsSurviveAMerge(t *testing.T) {
	const rows = 1<<20 + 10
	w := datafile.NewWriter(schemaOf(of(columns.Int)))
	for i := range int32(rows) {
		if err := w.Write(datafile.Row{datafile.Int32Value(i).At(0, 1, 0)}); err != nil {
			t.Fatal(err)
		}
	}
	data, _, err := w.Finish()
	must(t, err)

	merged := build(t, schemaOf(of(columns.Long)), []file{{data: data}})
	if len(merged.stats.SplitOffsets) != 2 || merged.stats.Rows != rows {
		t.Fatalf("Stats is %+v; want %d rows in two groups", merged.stats, rows)
	}
	stats := merged.stats.Columns[0]
	if compareToBound(int64(0), stats.Lower) != 0 || compareToBound(int64(rows-1), stats.Upper) != 0 {
		t.Errorf("the bounds %x and %x are not those of both groups", stats.Lower, stats.Upper)
	}

	type row struct {
		Number int64 `parquet:"c1,optional"`
	}
	read, err := parquet.Read[row](bytes.NewReader(merged.data), int64(len(merged.data)))
	must(t, err)
	for i := range int64(rows) {
		if read[i].Number != i {
			t.Fatalf("row %d is %d", i, read[i].Number)
		}
	}
}

func liveHeap() int64 {
	// The second collection empties the pools.
	runtime.GC()
	runtime.GC()

	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestMemoryFollowsSize(t *testing.T) {
	noise := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(noise)
	zeros := make([]byte, 1<<20)

	for name, test := range map[string]struct {
		writers, columns, rows int
		value                  []byte // Each row has it in the next column.
	}{
		"many wide files":           {writers: 30, columns: 1000, rows: 1, value: noise[:10]},
		"large rows":                {writers: 1, columns: 3, rows: 15, value: noise},
		"large rows that compress":  {writers: 1, columns: 1000, rows: 200, value: zeros},
		"full pages in each column": {writers: 1, columns: 1000, rows: 3000, value: zeros[:3000]},
	} {
		schema := schemaOf(slices.Repeat([]columns.Type{of(columns.Binary)}, test.columns)...)
		row := shred(schema, object{})
		before := liveHeap()

		var size int64
		var writers []*datafile.Writer
		for range test.writers {
			w := datafile.NewWriter(schema)
			for i := range test.rows {
				column := i % test.columns
				row[column] = datafile.ByteArrayValue(test.value).At(0, 1, column)
				must(t, w.Write(row))
				row[column] = datafile.NullValue().At(0, 0, column)
			}
			size += w.Size()
			writers = append(writers, w)
		}

		const sharedCompressor = 6 << 20
		held := liveHeap() - before
		if held > size*5/4+sharedCompressor || size > 20<<20 {
			t.Errorf("%s: Size is %d, and the heap grew by %d", name, size, held)
		}
		runtime.KeepAlive(writers)
	}
}

func TestFinishedFileIsInMemoryOnce(t *testing.T) {
	noise := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(noise)
	w := datafile.NewWriter(schemaOf(of(columns.Binary)))
	for range 20 {
		must(t, w.Write(datafile.Row{datafile.ByteArrayValue(noise).At(0, 1, 0)}))
	}

	before := liveHeap()
	data, _, err := w.Finish()
	must(t, err)

	var after runtime.MemStats
	runtime.ReadMemStats(&after)
	if growth := int64(after.HeapAlloc) - before; growth > int64(len(data)/2) {
		t.Errorf("finishing a file of %d bytes grew the heap by %d", len(data), growth)
	}
}

func BenchmarkFile(b *testing.B) {
	schema := schemaOf(of(columns.Int), of(columns.Long), of(columns.TimestampTZ), of(columns.Binary), of(columns.Boolean),
		of(columns.Binary), of(columns.String), of(columns.Long), of(columns.String), of(columns.Double))
	g := newGenerator(1)
	rows := make([]datafile.Row, 100_000)
	for i := range rows {
		rows[i] = shred(schema, object{
			1: int64(0), 2: int64(i), 3: int64(i * 1000), 4: fmt.Sprintf("%x", g.Int64()), 5: false,
			8: g.Int64N(100_000), 9: fmt.Sprint("/products/", g.IntN(1000)), 10: g.Float64(),
		})
	}

	write := func() []byte {
		w := datafile.NewWriter(schema)
		for _, row := range rows {
			_ = w.Write(row) // Finish returns the error again.
		}
		data, _, err := w.Finish()
		must(b, err)
		return data
	}
	written := []file{{data: write()}}

	b.Run("write", func(b *testing.B) {
		for b.Loop() {
			write()
		}
	})
	b.Run("merge", func(b *testing.B) {
		for b.Loop() {
			build(b, schema, written)
		}
	})
}
