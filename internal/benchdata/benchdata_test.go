package benchdata

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestOrdersCompressAsOrdinaryEventsDo(t *testing.T) {
	for _, level := range []zstd.EncoderLevel{zstd.SpeedFastest, zstd.SpeedDefault} {
		encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithEncoderConcurrency(1))
		if err != nil {
			t.Fatal(err)
		}
		for size, want := range map[int][2]float64{100: {4, 5.75}, 1 << 10: {4, 5.25}} {
			text := bytes.Join(Orders(size, 1<<20), nil)
			for _, batch := range []int{16 << 10, 128 << 10, 1 << 20} {
				ratio := float64(batch) / float64(len(encoder.EncodeAll(text[:batch], nil)))
				if ratio < want[0] || ratio > want[1] {
					t.Errorf("level %s shrinks %d bytes of values of %d by %.2f, want %v", level, batch, size, ratio, want)
				}
			}
		}
	}
}

func TestOrdersAreJSONOfTheSizeAskedFor(t *testing.T) {
	for size := 1; size < 700; size++ {
		values := Orders(size, 3*size)
		if len(values) < 3 || !slices.EqualFunc(values, Orders(size, 3*size), bytes.Equal) {
			t.Fatalf("%d values of %d bytes, or others the second time", len(values), size)
		}
		for _, value := range values {
			if len(value) != size || size >= smallestOrder && !json.Valid(value) {
				t.Fatalf("want %d bytes of JSON: %s", size, value)
			}
		}
	}
}

func TestEventsAreTheCommittedOnesAndDiffer(t *testing.T) {
	if committed, err := os.ReadFile("../../testdata/events/github.ndjson.gz"); !bytes.Equal(committed, examples) {
		t.Errorf("copy testdata/events/github.ndjson.gz and its NOTICE here (%v)", err)
	}
	events, err := Events(0, 4<<20)
	if err != nil || len(events) < 330 {
		t.Fatal(len(events), err)
	}
	seen := map[string]bool{}
	for _, event := range events {
		if !json.Valid(event) {
			t.Fatalf("no JSON: %s", event)
		}
		seen[string(event)] = true
	}
	if len(seen) < len(events)*99/100 { // a few have no number to vary
		t.Errorf("only %d of %d events differ", len(seen), len(events))
	}
}
