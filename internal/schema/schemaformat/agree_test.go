package schemaformat

// The files agree_*_test.go check the formats against other implementations, and their validators,
// decoders, encoders and typed readers against each other. Each check has a seeded test, which is larger
// with MILLRACE_TEST_LONG=1, and a fuzz target. This file has what they share.

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

// seeds returns how many seeds a test tries.
func seeds(quick uint64) uint64 {
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		return 30 * quick
	}
	return quick
}

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// pickWord returns one of the parts of a text that white space separates.
func pickWord(r *rand.Rand, words string) string { return pick(r, strings.Fields(words)...) }

// joined returns the results of n calls with a separator between them.
func joined(n int, separator string, part func() string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = part()
	}
	return strings.Join(parts, separator)
}

// randomInteger returns a signed number of at most some bits. Short ones and the extremes are frequent.
func randomInteger(r *rand.Rand, bits int) int64 {
	lowest := int64(-1) << (bits - 1)
	anyLength := int64(r.Uint64()) >> (63 - r.IntN(bits))
	return pick(r, 0, lowest, ^lowest, anyLength, anyLength, anyLength)
}

func randomText(r *rand.Rand) string {
	return joined(r.IntN(3), "", func() string { return pick(r, "a", "b", "é", "😀", "\x00", "\n", `"`, `\`, "%41", "\u2028") })
}

func randomBytes(r *rand.Rand, size int) string {
	data := make([]byte, size)
	for i := range data {
		data[i] = pick(r, 0, 0x7f, 0x80, 0xff, byte(r.Uint32()), byte(r.Uint32()))
	}
	return string(data)
}

// mutated returns a copy of data with one change.
func mutated(r *rand.Rand, data []byte) []byte {
	if len(data) == 0 {
		return []byte(randomBytes(r, 1))
	}

	at := r.IntN(len(data))
	end := at + r.IntN(len(data)-at+1)
	switch r.IntN(4) {
	case 0:
		return slices.Concat(data[:at], data[end:])
	case 1:
		return slices.Concat(data[:end], data[at:])
	case 2:
		return slices.Concat(data[:at], []byte(randomBytes(r, 1)), data[at:])
	}

	flipped := slices.Clone(data)
	flipped[at] ^= 1 << r.IntN(8)
	return flipped
}

// cached returns a function that calls build once for each seed, since a fuzzer mostly changes the payload.
func cached[T any](build func(testing.TB, uint64) T) func(testing.TB, uint8) T {
	known := map[uint8]T{}
	return func(t testing.TB, seed uint8) T {
		if _, isKnown := known[seed]; !isKnown {
			known[seed] = build(t, uint64(seed))
		}
		return known[seed]
	}
}

// libraryJSON returns what encoding/json reads, with numbers as they are written.
func libraryJSON(t testing.TB, text []byte) (value any) {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()

	if err := decoder.Decode(&value); err != nil || !json.Valid(text) {
		t.Fatalf("%q is no JSON: %v", text, err)
	}
	return value
}

// isLimit reports whether an error is about one of our limits, which other implementations lack.
func isLimit(err error) bool {
	for _, limit := range []error{core.ErrDepth, core.ErrSize, core.ErrElements, core.ErrVisits, typed.ErrTooManyValues, typed.ErrTooWide} {
		if errors.Is(err, limit) {
			return true
		}
	}
	return err != nil && strings.Contains(err.Error(), "more than 400 digits")
}

// allocated returns how many bytes the process has allocated so far.
func allocated() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// wantBounded requires that work allocates no more than a fixed amount, and an amount for each byte of its
// input. Unlike time, that does not depend on the machine. The fuzzer itself reports work that hangs.
func wantBounded(t *testing.T, inputBytes int, work func()) {
	t.Helper()
	const fixedBytes, perByte = 64 << 20, 32 << 10

	before := allocated()
	work()
	if got := allocated() - before; got > fixedBytes+perByte*uint64(inputBytes) {
		t.Fatalf("%d bytes of input have allocated %d MiB", inputBytes, got>>20)
	}
}

// trial is one payload of one schema.
type trial struct {
	*testing.T
	schema  *Schema
	payload []byte
}

// failf ends the test, and prints what it takes to repeat the trial.
func (t trial) failf(format string, args ...any) {
	t.Helper()
	t.Logf("schema: %s\npayload: %q", t.schema.Text(), t.payload)
	t.Fatalf(format, args...)
}

func (t trial) validate() (err error) {
	wantBounded(t.T, len(t.schema.Text())+len(t.payload), func() { err = t.schema.Validate(t.payload, NewBudget()) })
	return err
}

// readTyped calls the format directly, so that the test sees the panics that Schema recovers.
func (t trial) readTyped() (typedValue, error) {
	reader, err := t.schema.format.NewReader()
	if err != nil {
		return typedValue{}, err
	}

	original := slices.Clone(t.payload)
	root := typedValue{record: &typed.Record{}}
	root.typ, err = reader.Read(t.payload, root.record)
	if !bytes.Equal(original, t.payload) {
		t.failf("the typed reader has changed the payload %q", original)
	}
	return root, err
}

// wantTakenBack requires that a valid payload is decoded, and that its JSON is encoded as a valid payload with
// the same value. It returns the JSON and that payload.
func (t trial) wantTakenBack(o Options) (shown, encoded []byte) {
	shown, err := t.schema.format.Decode(t.payload, o)
	if err != nil {
		t.failf("it is valid, and is not decoded: %v", err)
	}

	encoded, err = t.schema.format.Encode(shown, o)
	if err != nil {
		t.failf("%s is not encoded: %v", shown, err)
	}
	if err := t.schema.Validate(encoded, NewBudget()); err != nil && !isLimit(err) {
		t.failf("%s is encoded as the invalid %q: %v", shown, encoded, err)
	}

	again, err := t.schema.format.Decode(encoded, o)
	if err != nil || !equalJSON(libraryJSON(t, shown), libraryJSON(t, again)) {
		t.failf("%s has become %s, %v", shown, again, err)
	}
	return shown, encoded
}
