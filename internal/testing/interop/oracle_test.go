package interop

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// record is a line of the drivers' protocol.
type record struct {
	partition int32
	offset    int64
	time      int64  // in milliseconds
	content   string // the fields of key, value and headers
}

func (r record) String() string {
	return fmt.Sprintf("%d %d %d %s", r.partition, r.offset, r.time, r.content)
}

func parse(line string) (record, error) {
	var r record
	fields := strings.SplitN(line, " ", 4)
	if _, err := fmt.Sscan(line, &r.partition, &r.offset, &r.time); err != nil || len(fields) < 4 {
		return r, fmt.Errorf("not a record: %.200q", line)
	}
	r.content = fields[3]
	return r, nil
}

func recordsOf(from []*kgo.Record) (all []record) {
	field := func(b []byte) string {
		if b == nil {
			return "-"
		}
		return "x" + hex.EncodeToString(b)
	}
	for _, r := range from {
		fields := []string{field(r.Key), field(r.Value)}
		for _, h := range r.Headers {
			fields = append(fields, field([]byte(h.Key)), field(h.Value))
		}
		all = append(all, record{r.Partition, r.Offset, r.Timestamp.UnixMilli(), strings.Join(fields, " ")})
	}
	return all
}

// epoch is the time of the corpus's first record.
var epoch = time.Now().Add(-time.Hour)

// corpus is count records from a number on, no two alike: with null and empty keys
// and values, bytes that are no text, and repeated and empty headers. One is larger
// than a block of snappy or lz4. None has '|' or '~', which are kcat's delimiters.
func corpus(first, count int) (all []*kgo.Record) {
	for i := first; i < first+count; i++ {
		r := &kgo.Record{
			Partition: int32(i % partitions),
			Timestamp: epoch.Add(time.Duration(i) * 10 * time.Millisecond),
			Key:       fmt.Appendf(nil, "key-%d", i),
			Value:     fmt.Appendf(nil, "%d \x00\xff\n übermäßig %s", i, strings.Repeat("compressible ", 5+i%17)),
		}
		switch i % 11 {
		case 1:
			r.Key = nil
		case 3:
			r.Key = []byte{}
		case 5:
			r.Value = nil
		case 7:
			r.Value = []byte{}
		}
		if i == 110 {
			r.Value = slices.Repeat(r.Value, 500)
		}
		if i%2 == 1 {
			r.Headers = []kgo.RecordHeader{{Key: "twice", Value: []byte("1")}, {Key: "twice", Value: []byte("zwölf")}, {Key: "empty", Value: []byte{}}}
		}
		all = append(all, r)
	}
	return all
}

// view is what is compared of a record.
type view func(record) string

func content(r record) string { return r.content }
func timed(r record) string   { return fmt.Sprint(r.time, " ", r.content) }
func placed(r record) string  { return fmt.Sprint(r.partition, " ", r.content) }
func whole(r record) string   { return r.String() }

func sorted(all []record, by view) (lines []string) {
	for _, r := range all {
		lines = append(lines, by(r))
	}
	slices.Sort(lines)
	return lines
}

// digest is the count and the SHA-256 of sorted lines.
func digest(lines []string) string {
	return fmt.Sprintf("%d:%x", len(lines), sha256.Sum256([]byte(strings.Join(lines, "\n"))))
}

// judge is the oracle: count and SHA-256 over the sorted keys, values and headers
// are equal, and so are those over each further view.
func judge(want, got []record, further ...view) error {
	for _, by := range append([]view{content}, further...) {
		w, g := sorted(want, by), sorted(got, by)
		if digest(w) == digest(g) {
			continue
		}
		i := 0
		for i < min(len(w), len(g)) && w[i] == g[i] {
			i++
		}
		return fmt.Errorf("got %s, want %s; the first that differ:\n got %.700q\nwant %.700q",
			digest(g), digest(w), g[i:min(i+1, len(g))], w[i:min(i+1, len(w))])
	}
	return nil
}

// inOrder is an error unless the offsets of each partition rise.
func inOrder(all []record) error {
	next := map[int32]int64{}
	for _, r := range all {
		if r.offset < next[r.partition] {
			return fmt.Errorf("partition %d: offset %d came after %d", r.partition, r.offset, next[r.partition]-1)
		}
		next[r.partition] = r.offset + 1
	}
	return nil
}

// distinct leaves out each record that looks like an earlier one.
func distinct(all []record, by view) []record {
	seen := map[string]bool{}
	return slices.DeleteFunc(slices.Clone(all), func(r record) bool {
		key := by(r)
		again := seen[key]
		seen[key] = true
		return again
	})
}

func TestOracle(t *testing.T) {
	want := recordsOf(corpus(0, 200))
	if len(distinct(want, content)) != len(want) {
		t.Error("records of the corpus are alike: a duplicate could hide a loss")
	}
	if judge(want, want[1:]) == nil || judge(want[1:], want) == nil {
		t.Error("the count is not noticed")
	}
	for name, harm := range map[string]func([]*kgo.Record){
		"one for another":    func(r []*kgo.Record) { r[0] = r[2] },
		"empty for null key": func(r []*kgo.Record) { r[1].Key = []byte{} },
		"null for empty":     func(r []*kgo.Record) { r[7].Value = nil },
		"a bit":              func(r []*kgo.Record) { r[110].Value[70_000] ^= 1 },
		"order of headers":   func(r []*kgo.Record) { slices.Reverse(r[1].Headers) },
	} {
		got := corpus(0, len(want))
		if harm(got); judge(want, recordsOf(got)) == nil {
			t.Errorf("%s is not noticed", name)
		}
	}
}
