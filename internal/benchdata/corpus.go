// Package benchdata makes the values that benchmarks send: random bytes, real events and made-up orders.
package benchdata

import (
	"bytes"
	"compress/gzip"
	_ "embed" // for the events
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
)

// examples is a copy of testdata/events/github.ndjson.gz, which go:embed cannot reach; see NOTICE.
//
//go:embed github.ndjson.gz
var examples []byte

// Corpus is values for records, made before the clock runs and used in turn. It must be larger than
// a batch, or the codec would find the repetition. The same arguments make the same values.
type Corpus [][]byte

// Random makes total bytes or a little more, in values of size bytes that no codec makes smaller.
func Random(size, total int) Corpus {
	data := make([]byte, total+size)
	rand.NewChaCha8([32]byte{}).Read(data)
	return cut(data, size)
}

// Events makes total bytes or a little more of real JSON events: whole ones if size is 0, else cut
// into values of that many bytes. There are only 329, so each use of one gets other ids and times,
// and zstd still shrinks a large batch some sixteen times.
func Events(size, total int) (Corpus, error) {
	unpacked, err := gzip.NewReader(bytes.NewReader(examples))
	if err != nil {
		return nil, fmt.Errorf("example events: %w", err)
	}
	var templates, events Corpus
	for lines := json.NewDecoder(unpacked); lines.More(); {
		var example struct{ Value json.RawMessage }
		if err := lines.Decode(&example); err != nil {
			return nil, fmt.Errorf("example event %d: %w", len(templates)+1, err)
		}
		templates = append(templates, example.Value)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for made := 0; made < total+size; made += len(events[len(events)-1]) {
		events = append(events, vary(templates[random.IntN(len(templates))], random))
	}
	if size == 0 {
		return events, nil
	}
	return cut(bytes.Join(events, nil), size), nil
}

func cut(data []byte, size int) Corpus {
	return slices.Collect(slices.Chunk(data[:len(data)/size*size], size))
}

// vary copies an event with other digits. What is equal within it stays equal, as an id does in
// a real one. The first digit of a run is kept, since no number of JSON may begin with 0.
func vary(template []byte, random *rand.Rand) []byte {
	var shifts [16]byte
	for i := range shifts {
		shifts[i] = byte(random.IntN(10))
	}
	event, digits := bytes.Clone(template), 0
	for i, c := range event {
		if c < '0' || c > '9' {
			digits = 0
		} else if digits++; digits > 1 {
			event[i] = '0' + (c-'0'+shifts[digits%len(shifts)])%10
		}
	}
	return event
}
