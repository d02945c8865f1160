package rules

import (
	"math"
	"testing"
	"time"
)

func TestParseRange(t *testing.T) {
	now := time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)
	start, end := Position{Origin: AtStart}, Position{Origin: AtEnd}
	when := func(t time.Time) Position { return Position{AtTime, t.UnixMilli()} }
	at := func(text string) Position {
		parsed, err := time.Parse(time.RFC3339, text)
		if err != nil {
			t.Fatal(err)
		}
		return when(parsed)
	}
	tests := []struct {
		text  string
		from  Position
		until *Position
	}{
		{"start", start, nil},
		{"end", end, nil},
		{"earliest", start, nil},
		{"beginning:latest", start, new(end)},
		{"9223372036854775807", Position{AtOffset, math.MaxInt64}, nil},
		{"-1w", at("2026-11-17T12:00:00Z"), nil},
		{"@-1d12h", at("2026-11-23T00:00:00Z"), nil},
		{"2026-11-01 10:00:00", at("2026-11-01T10:00:00Z"), nil},
		{"0", Position{AtOffset, 0}, nil},
		{"42", Position{AtOffset, 42}, nil},
		{"+5", Position{AtStart, 5}, nil},
		{"-10", Position{AtEnd, -10}, nil},
		{"100:200", Position{AtOffset, 100}, new(Position{AtOffset, 200})},
		{":200", start, new(Position{AtOffset, 200})},
		{"100:", Position{AtOffset, 100}, new(end)},
		{":end", start, new(end)},
		{":", start, new(end)},
		{"-10:end", Position{AtEnd, -10}, new(end)},
		{"+5:-5", Position{AtStart, 5}, new(Position{AtEnd, -5})},
		{"@2026-11-01", at("2026-11-01T00:00:00Z"), nil},
		{"@2026-11-01T10:00:00Z", at("2026-11-01T10:00:00Z"), nil},
		{"@2026-11-01T10:00", at("2026-11-01T10:00:00Z"), nil},
		{"2026-11-01T10:00:00Z", at("2026-11-01T10:00:00Z"), nil},
		{"@2026-11-01T10:00:00+02:00", at("2026-11-01T08:00:00Z"), nil},
		{"@1700000000", when(time.Unix(1_700_000_000, 0)), nil},
		{"@1700000000123", when(time.UnixMilli(1_700_000_000_123)), nil},
		{"@0", when(time.Unix(0, 0)), nil},
		{"@999999999", when(time.Unix(999_999_999, 0)), nil},
		{"@9999999999", when(time.Unix(9_999_999_999, 0)), nil},
		{"@1700000000:50", when(time.Unix(1_700_000_000, 0)), new(Position{AtOffset, 50})},
		{"@-1h", when(now.Add(-time.Hour)), nil},
		{"@-2d", when(now.Add(-48 * time.Hour)), nil},
		{"-1h30m", when(now.Add(-90 * time.Minute)), nil},
		{"1h", when(now.Add(-time.Hour)), nil},
		{"@7d:90m", when(now.Add(-7 * 24 * time.Hour)), new(when(now.Add(-90 * time.Minute)))},
		{"@-1h:end", when(now.Add(-time.Hour)), new(end)},
		{"@2026-11-01T10:00:00Z:@2026-11-01T11:00:00Z", at("2026-11-01T10:00:00Z"), new(at("2026-11-01T11:00:00Z"))},
		{"@2026-11-01:@2026-11-02", at("2026-11-01T00:00:00Z"), new(at("2026-11-02T00:00:00Z"))},
	}
	for _, test := range tests {
		from, until, ok := ParseRange(test.text, now)
		if !ok {
			t.Errorf("%q is rejected", test.text)
			continue
		}
		if from != test.from {
			t.Errorf("%q begins at %v, want %v", test.text, from, test.from)
		}
		if (until == nil) != (test.until == nil) || until != nil && *until != *test.until {
			t.Errorf("%q ends at %v, want %v", test.text, until, test.until)
		}
	}
	for _, text := range []string{"", "foo", "start:foo", "1:2:3", "@", "@foo", "--5", "+1h", "--1h", "@--1h", "@9999999999999999999", "-x", "99999999999999999999"} {
		if got, _, ok := ParseRange(text, now); ok {
			t.Errorf("%q is %v, want an error", text, got)
		}
	}
}

func TestADateOrATimeOfDayIsNoUnixTime(t *testing.T) {
	now := time.Date(2027, 1, 9, 12, 0, 0, 0, time.UTC)
	for _, text := range []string{
		"@2027", "@20270108", "@2027010810", "@202701081030", "@20270108103000", "@20270108:@20270109",
		"@10:30", "@0:30", "@00:30", "@10:30:00", "@10:30:@11:00", "@2027-01-08T10:00:11:30",
		"@1700000000000000",
	} {
		if from, until, ok := ParseRange(text, now); ok {
			t.Errorf("%q is read as %v to %v", text, from, until)
		}
	}
}
