package recordfilter

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var noon = time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)

func compile(t *testing.T, source string) *Filter {
	t.Helper()
	f, err := Compile(source, func() time.Time { return noon })
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	return f
}

func TestMatch(t *testing.T) {
	const order = `{"id":9007199254740993,"big":18446744073709551615,"low":-18446744073709551615,"min":-9223372036854775808,
		"total":12.5,"note":null,"items":[{"sku":"a","n":2},{"sku":"b","n":1}],"user":{"name":"Zoë"}}`
	tests := []struct{ source, value, want string }{
		{`topic == "orders" && partition == 2 && offset in 5..9 && key == "k"`, "", "true"},
		{`date("2031-03-04 09:00+01:00[Europe/Paris]") == date("2031-03-04T08:00:00Z") && duration("2d") == duration("48h")`, "", "true"},
		{`timestamp > now() - duration("1h") && timestamp < date("2026-11-25") && timestamp.Hour() == 11`, "", "true"},
		{`headers.source == "app" && headers["a.b"] == nil && "a.b" in headers`, "", "true"},
		{`headers.other == "x"`, "", "headers.other is missing"},
		{`value.total > 12 && value.total <= 12.5 && value.user.name == "Zoë"`, order, "true"},
		{`any(value.items, .sku == "b" && .n < 2) && value.items[-1].n == 1 && sum(value.items, .n) == 3`, order, "true"},
		{`value.items[0].sku in ["a", "c"] && $env.value.total >= 12.5`, order, "true"},
		{`value.id == 9007199254740993 && value.id > 9007199254740992`, order, "true"},
		{`value.id == 9007199254740992`, order, "false"},
		{`"ü" != "" && value.big == 18446744073709551615 && value.big > 18446744073709551614`, order, "true"},
		{`value.big == 18446744073709551614 || value.big < 5 || value.big > 1e30`, order, "false"},
		{`value.big in [1, 18_446_744_073_709_551_615] && value.low == -18446744073709551615 && value.low < 0`, order, "true"},
		{`value.min == -9223372036854775808 && offset < 18446744073709551615 && offset != 18446744073709551615`, order, "true"},
		{`value > 18446744073709551615`, strings.Repeat("9", 100_000), "true"},
		{`fromJSON(value.inner).id == 9007199254740992`, `{"inner":"{\"id\":9007199254740993}"}`, "false"},
		{`(offset == 1 ?: 1 < value.items[0].n < 3) && offset in 1..5000000 && key matches key`, order, "true"},
		{`key matches repeat("x{1000}", 100)`, "", "the pattern of matches: its repetitions expand to 200101 elements, and the limit is 50000"},
		{`value.totl != 5`, order, "value.totl is missing"},
		{`value.totl == nil && nil == value.totl && (value.totl ?? 1) == 1 && value?.totl != 5 && value.a?.b.c == nil`, order, "true"},
		{`value.note.text == "x"`, order, "value.note is null, not a JSON object"},
		{`value.user.name > 5`, order, "text is compared with a number by >"},
		{`value.total`, order, "the result is a number, not true or false"},
		{`value.total > 1`, "plain", "value is text, not a JSON object"},
		{`value.total > 1`, `{"total":2} and more`, "value is text, not a JSON object"},
		{`value contains "lai"`, "plain", "true"},
		{`value == ""`, "", "true"},
		{`len(1..2000000) > 0`, "", errTooLarge.Error()},
		{`all(value, all(value, all(value, true)))`, "[" + strings.Repeat("1,", 999) + "1]", "limit"},
		{`len(string(reduce(1..60, [#acc, #acc], 1))) > 0`, "", "limit"},
		{`len(reduce(1..22, fromPairs([["a", #acc], ["b", #acc]]), 1)) > 0`, "", "limit"},
		{`len(reduce(1..22, toPairs({a: #acc, b: #acc}), 1)) > 0`, "", "limit"},
		{`len(map(1..2000, $env)) > 0`, strings.Repeat("x", 64_000), "limit"},
		{`len(groupBy(value.items, .sku)) == 2 && key not matches "^x" && trim(key, "k") == ""`, order, "true"},
		{`timestamp.Add(duration("1h")).Format("15") == "12" && value?.none?.Hour() == nil`, order, "true"},
		{`len(repeat(repeat("x", 100000), 100000)) > 0`, "", errTooLarge.Error()},
	}
	for _, test := range tests {
		matches, err := compile(t, test.source).Match(&kgo.Record{
			Topic: "orders", Partition: 2, Offset: 7, Timestamp: noon.Add(-time.Minute), Key: []byte("k"), Value: []byte(test.value),
			Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("web")}, {Key: "source", Value: []byte("app")}, {Key: "a.b"}},
		})
		got := fmt.Sprint(matches)
		if err != nil {
			got = err.Error()
		}
		if test.want == "limit" && (got == errTooLarge.Error() || errors.Is(err, ErrTooSlow)) {
			continue // which of them comes first depends on the machine
		}
		if got != test.want {
			t.Errorf("%s: %s, want %s", test.source, got, test.want)
		}
	}
}

// The limit is for what an expression adds to a record, so the text of a large one is within it.
func TestLargeRecordAsText(t *testing.T) {
	large := &kgo.Record{Value: []byte(`{"items":[` + strings.Repeat(`"`+strings.Repeat("x", 100)+`",`, 12_000) + `"last"]}`)}

	for _, source := range []string{`string(value) contains "last"`, `toJSON(value) contains "last"`} {
		matches, err := compile(t, source).Match(large)
		if !matches {
			t.Errorf("%s: no match: %v", source, err)
		}
	}

	// The next record does not inherit that room.
	f := compile(t, `len(1..2000000) > 0`)
	if _, err := f.Match(large); err != nil {
		t.Errorf("beside a large record: %v", err)
	}
	if _, err := f.Match(&kgo.Record{}); !errors.Is(err, errTooLarge) {
		t.Errorf("beside an empty record: %v, want %v", err, errTooLarge)
	}
}

func TestNullIsNil(t *testing.T) {
	if matches, err := compile(t, `key == nil && value == nil && key != ""`).Match(&kgo.Record{}); !matches {
		t.Errorf("no match: %v", err)
	}
}

func TestTimeIsLimited(t *testing.T) {
	f := &Filter{values: maxValues, deadline: time.Now().Add(-time.Second)}
	if _, err := f.spend(true); !errors.Is(err, ErrTooSlow) {
		t.Errorf("after the deadline: %v", err)
	}
}

func TestOneLongStepIsLimited(t *testing.T) {
	for _, source := range []string{`string(now()) not matches "x"`, `trim(string(now()), "x") != ""`} {
		synctest.Test(t, func(t *testing.T) {
			never := make(chan time.Time)
			defer close(never)
			f, err := Compile(source, func() time.Time { return <-never })
			if err != nil {
				t.Fatal(err)
			}
			for range 2 {
				if _, err := f.Match(&kgo.Record{}); !errors.Is(err, ErrTooSlow) {
					t.Errorf("%s: %v", source, err)
				}
			}
		})
	}
}

func TestMistakes(t *testing.T) {
	for source, want := range map[string]string{
		" ":                             "the expression is empty",
		strings.Repeat("true || ", 600): "the limit is 4096",
		`key == "é" && vaule.id == 1`:   "unknown name vaule, at column 15: vaule.id == 1",
		"offset > 1 &&\n  key = 'a'":    "at line 2, column 7: = 'a'",
		`key matches "(?i)[` + strings.Repeat("B-𞥂", 17) + `]"`: "too complex",
		`key == 7`:                        "mismatched types string and int",
		`key matches "("`:                 "missing closing )",
		`offset + 1`:                      "must be true or false, but its type is int",
		`len(uniq(value)) > 1`:            "unknown name uniq",
		`offset < 99999999999999999999 +`: "at column 31",
	} {
		if _, err := Compile(source, time.Now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %s", source, err, want)
		}
	}
}

func TestSelector(t *testing.T) {
	s := Selector{Grep: regexp.MustCompile("a"), Filter: compile(t, "value.n > 1")}
	var taken []int64
	for i, pair := range [][2]string{{"a", `{"n":2}`}, {"b", `{"n":2}`}, {"b", `{"n":2,"a":0}`}, {"a", "text"}, {"b", "text"}, {"a", "{}"}} {
		r := &kgo.Record{Topic: "t", Offset: int64(i), Key: []byte(pair[0]), Value: []byte(pair[1])}
		if matches, _ := s.Match(r); matches {
			taken = append(taken, r.Offset)
		}
	}
	const want = `[0 2] 2 topic "t" partition 0 offset 3: value is text, not a JSON object`
	if got := fmt.Sprintf("%v %d %v", taken, s.Failures, s.FirstFailure); got != want {
		t.Errorf("got %s", got)
	}
}
