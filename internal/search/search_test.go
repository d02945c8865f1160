package search

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/rules/typedkey"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

var now = time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)

const trace = "4bf92f3577b34da6a3ce929d0e0e4736"

func parse(t *testing.T, r Request) *Query {
	t.Helper()
	q, err := Parse(r, now, recordfilter.Compile)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func record(key, value string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte(value), Timestamp: now}
	for pair := range slices.Chunk(headers, 2) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: pair[0], Value: []byte(pair[1])})
	}
	return r
}

func recordAt(t time.Time) *kgo.Record {
	r := record("k", "")
	r.Timestamp = t
	return r
}

func TestConditions(t *testing.T) {
	traced := record("", "", "TraceParent", "00-"+trace+"-00f067aa0ba902b7-01")
	for _, c := range []struct {
		name    string
		request Request
		record  *kgo.Record
		want    bool
	}{
		{"the whole key", Request{Key: "o-7"}, record("o-7", ""), true},
		{"a longer key", Request{Key: "o-7"}, record("o-77", "o-7"), false},
		{"a binary number", Request{Key: "258"}, record("\x00\x00\x00\x00\x00\x00\x01\x02", ""), true},
		{"a negative one", Request{Key: "-1"}, record(strings.Repeat("\xff", 8), ""), true},
		{"a number as text", Request{Key: "258"}, record("258", ""), true},
		{"a leading zero is text", Request{Key: "0258"}, record("\x00\x00\x00\x00\x00\x00\x01\x02", ""), false},
		{"bytes in hex", Request{Key: "0x00fF"}, record("\x00\xff", ""), true},
		{"hex as text", Request{Key: "0x00ff"}, record("0x00ff", ""), true},
		{"no digits are no empty key", Request{Key: "0x"}, record("", ""), false},
		{"JSON typed with a space", Request{Key: `{"id": 3}`}, record(`{"id":3}`, ""), true},
		{"JSON stored with spaces", Request{Key: `[1,"a"]`}, record(" [1,\n \"a\"]", ""), true},
		{"fields in another order", Request{Key: `{"a":1,"b":2}`}, record(`{"b":2,"a":1}`, ""), true},
		{"JSON stored with an escape", Request{Key: `["ü"]`}, record(`["\u00fc"]`, ""), true},
		{"JSON typed with an escape", Request{Key: `["\u00fc"]`}, record(`["ü"]`, ""), true},
		{"values in other fields", Request{Key: `{"a":1,"b":2}`}, record(`{"a":2,"b":1}`, ""), false},
		{"a space within a string", Request{Key: `["a b"]`}, record(`["ab"]`, ""), false},
		{"large ids stay exact", Request{Key: `[90071992547409930012]`}, record(`[90071992547409930021]`, ""), false},
		{"a space in what is not JSON", Request{Key: `{id: 3}`}, record(`{id:3}`, ""), false},
		{"a space beside a number", Request{Key: "3"}, record("3 ", ""), false},
		{"text in the key", Request{Text: "o-7"}, record("o-77", ""), true},
		{"text in a header's name", Request{Text: "id"}, record("", "", "order-id", ""), true},
		{"text in a header's value", Request{Text: "o-7"}, record("", "", "h", "o-7"), true},
		{"text is no pattern", Request{Text: "a.c"}, record("", "abc"), false},
		{"text has a case", Request{Text: "paid"}, record("", "PAID"), false},
		{"text as Python escapes it", Request{Text: "Müller😀"}, record("", `"M\u00fcller\ud83d\ude00"`), true},
		{"text as Go escapes it", Request{Text: `"R&D"`}, record("", `"\"R\u0026D\""`), true},
		{"text as PHP escapes it", Request{Text: "a/ü"}, record("", `"a\/\u00fc"`), true},
		{"text as .NET escapes it", Request{Text: "+49<"}, record("", `"\u002B49\u003C"`), true},
		{"text as Gson escapes it", Request{Text: "a=b"}, record("", `"a\u003db"`), true},
		{"text with any escape", Request{Text: "ab"}, record("", `"\u0061\u0062"`), true},
		{"text in JSON within JSON", Request{Text: "Müller"}, record("", `"\"M\\u00fcller\""`), true},
		{"text with a backslash", Request{Text: `C:\new`}, record("", `C:\new`), true},
		{"broken escapes", Request{Text: "z"}, record(`\`, `\ud83d\u12 \q \u`), false},
		{"binary text", Request{Text: "\xff"}, record("", "\ufffd"), false},
		{"one of two conditions", Request{Key: "k", Filter: "value.n > 1"}, record("k", `{"n":1}`), false},
		{"both conditions", Request{Key: "k", Filter: "value.n > 1"}, record("k", `{"n":2}`), true},
		{"a trace id in upper case", Request{Trace: strings.ToUpper(trace)}, traced, true},
		{"another span of the trace", Request{Trace: "00-" + trace + "-1111111111111111-00"}, traced, true},
		{"a trace id elsewhere", Request{Trace: trace}, record(trace, trace, "traceparent", trace), false},
		{"the first moment of the default", Request{Key: "k"}, recordAt(now.Add(-24 * time.Hour)), true},
		{"just before it", Request{Key: "k"}, recordAt(now.Add(-24*time.Hour - time.Millisecond)), false},
		{"a clock that is ahead", Request{Key: "k"}, recordAt(now.Add(time.Hour)), true},
		{"no timestamp", Request{Key: "k", Since: "all"}, recordAt(time.UnixMilli(-1)), true},
		{"a span in days", Request{Key: "k", Since: "7d"}, recordAt(now.AddDate(0, 0, -6)), true},
		{"a date", Request{Key: "k", Since: "2026-11-01"}, recordAt(now.AddDate(0, 0, -20)), true},
		{"until is exclusive", Request{Key: "k", Until: "-1h"}, recordAt(now.Add(-time.Hour)), false},
	} {
		got, err := New(parse(t, c.request), nil).Match(t.Context(), c.record)
		if got != c.want || err != nil {
			t.Errorf("%s: matches is %v, with the error %v", c.name, got, err)
		}
	}
}

func TestKeyOfCanBeTypedAndFindsItsRecord(t *testing.T) {
	for stored, want := range map[string]string{
		"Müller":                           "Müller",
		"\x00\x00\x00\x00\x00\x00\x01\x02": "258",
		"\x00\x01":                         "0x0001",
		"\xff":                             "0xff",
	} {
		got := KeyOf(schemacodec.Decoded{Record: record(stored, "")})
		if got != want || !typedkey.NewFinder([]byte(got)).IsStored([]byte(stored)) {
			t.Errorf("%q is typed as %q, want %q and that it finds the key", stored, got, want)
		}
	}
}

func TestMistakesNameTheirField(t *testing.T) {
	for _, c := range []struct {
		field   string
		request Request
	}{
		{"topics", Request{Globs: []string{"shop.[a"}}},
		{"trace", Request{Trace: trace[1:]}},
		{"trace", Request{Trace: strings.Repeat("0", 32)}},
		{"since", Request{Since: "24"}},
		{"since", Request{Since: "yesterday"}},
		{"until", Request{Until: "all"}},
		{"until", Request{Until: "2d"}},
		{"filter", Request{Filter: "key = 1"}},
	} {
		_, err := Parse(c.request, now, recordfilter.Compile)
		mistake, ok := errors.AsType[*InputError](err)
		if !ok || mistake.Field != c.field || mistake.Hint == "" {
			t.Errorf("%+v: got %#v, want a hint about %s", c.request, err, c.field)
		}
	}
}

func TestNewestKeepsTheSameInAnyOrder(t *testing.T) {
	at := func(second int, topic string, partition int32, offset int64) *kgo.Record {
		return &kgo.Record{Timestamp: time.Unix(int64(second), 0), Topic: topic, Partition: partition, Offset: offset}
	}
	oldestFirst := []*kgo.Record{at(1, "z", 9, 9), at(2, "a", 2, 5), at(2, "a", 10, 1), at(2, "a", 10, 2), at(2, "b", 0, 0), at(3, "a", 0, 0)}

	for name, c := range map[string]struct {
		limit, kept int
		sizes       [6]int
	}{
		"by count":                     {limit: 4, kept: 4},
		"without a limit":              {kept: 6},
		"by size, and without a hole":  {kept: 2, sizes: [6]int{1, 1, 1, MaxBytes, 1, 1}},
		"one that is beyond the bound": {kept: 1, sizes: [6]int{5: 2 * MaxBytes}},
	} {
		random := rand.New(rand.NewPCG(1, 2))
		for range 50 {
			newest := Newest[*kgo.Record]{Limit: c.limit}
			for _, i := range random.Perm(len(oldestFirst)) {
				newest.Add(oldestFirst[i], func() (*kgo.Record, int) { return oldestFirst[i], c.sizes[i] })
			}

			dropped := len(oldestFirst) - c.kept
			if !slices.Equal(newest.Sorted(), oldestFirst[dropped:]) || newest.Dropped != int64(dropped) {
				t.Fatalf("%s: it keeps %d and drops %d, want the newest %d in order", name, len(newest.Sorted()), newest.Dropped, c.kept)
			}
		}
	}
}

func TestFailuresOfTheFilter(t *testing.T) {
	s := New(parse(t, Request{Filter: "value.total > 1"}), nil)
	matches, err := s.Match(t.Context(), record("", "{}"))
	want := []string{"the filter failed on 1 record, which did not match; the first is t/0/0: value.total is missing"}
	if matches || err != nil || !slices.Equal(s.Notes(), want) || len(s.Unfinished()) > 0 {
		t.Errorf("a missing field: %v, %v, with the notes %q", matches, err, s.Notes())
	}

	s.Evaluate = func(*kgo.Record) (bool, error) { return false, recordfilter.ErrTooSlow }
	if _, err := s.Match(t.Context(), record("", "{}")); !errors.Is(err, recordfilter.ErrTooSlow) {
		t.Errorf("a slow filter: got %v, want that the search stops", err)
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	s.Evaluate = func(*kgo.Record) (bool, error) { return false, ended.Err() }
	if _, err := s.Match(ended, record("", "{}")); err != context.Canceled || !slices.Equal(s.Notes(), want) {
		t.Errorf("at the end of the search: got %v, with the notes %q", err, s.Notes())
	}
}

func TestNextUntilCoversACutMillisecond(t *testing.T) {
	newest := Newest[int]{Limit: 2}
	add := func(millis, offset int64) {
		newest.Add(&kgo.Record{Timestamp: time.UnixMilli(millis), Offset: offset}, func() (int, int) { return 0, 1 })
	}
	add(5, 0)
	add(5, 1)
	add(5, 2)
	if _, helps := newest.NextUntil(); helps {
		t.Error("it offers a search that would keep the same matches")
	}

	add(9, 3)
	if until, helps := newest.NextUntil(); !helps || until.UnixMilli() != 6 {
		t.Errorf("got %d, %v; want 6, just after the dropped ones", until.UnixMilli(), helps)
	}
}

func TestANumberComparedWithTextGetsANote(t *testing.T) {
	for filter, want := range map[string]struct {
		matches bool
		note    string
	}{
		`value.text == 7`:     {false, `write "7" in quotes`},
		`7 != value?.text`:    {true, `write "7" in quotes`},
		`value.number == "7"`: {false, "write 7 without quotes"},
		`value.text == "7" && value.number == 7 && value?.absent != 7`: {true, ""},
	} {
		s := New(parse(t, Request{Filter: filter}), nil)
		matches, err := s.Match(t.Context(), record("", `{"text":"7","number":7}`))

		note := strings.Join(s.Notes(), "")
		if err != nil || matches != want.matches || !strings.HasSuffix(note, want.note) || (note == "") != (want.note == "") {
			t.Errorf("%s: got %v, %v, with the note %q", filter, matches, err, note)
		}
	}
}
