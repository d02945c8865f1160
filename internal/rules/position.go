package rules

import (
	"cmp"
	"strconv"
	"strings"
	"time"
)

// Position is a place in every partition of a topic. The zero value is the start.
type Position struct {
	Origin Origin
	// N counts offsets from the origin, and is negative before it. With AtTime it is a Unix time
	// in milliseconds.
	N int64
}

// Origin is what a position counts from.
type Origin uint8

// The origins. AtTime is the first record with that timestamp or a later one.
const (
	AtStart Origin = iota
	AtEnd
	AtOffset
	AtTime
)

// ParsePosition reads start, end, OFFSET, +N, -N or @TIME. A time may be given without '@' where it
// cannot be mistaken for an offset.
func ParsePosition(text string, now time.Time) (Position, bool) {
	switch text {
	case "start", "earliest", "beginning":
		return Position{Origin: AtStart}, true
	case "end", "latest":
		return Position{Origin: AtEnd}, true
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		switch text[0] {
		case '+':
			return Position{AtStart, n}, true
		case '-':
			return Position{AtEnd, n}, true
		}
		return Position{AtOffset, n}, true
	}
	text, marked := strings.CutPrefix(text, "@")
	t, ok := ParseTime(text, now, marked)
	return Position{AtTime, t.UnixMilli()}, ok
}

// ParseRange reads a position, with nil for until, or FROM:TO, where either side may be left out.
func ParseRange(text string, now time.Time) (from Position, until *Position, ok bool) {
	sides := SplitRange(text, now)
	if len(sides) == 0 {
		return Position{}, nil, false
	}

	from, _ = ParsePosition(sides[0], now)
	if len(sides) == 1 {
		return from, nil, true
	}

	last, _ := ParsePosition(sides[1], now)
	return from, &last, true
}

// SplitRange returns the one or two positions of a range as texts, or none if it is no range. Times
// contain colons, too, so a text that is a whole position is never split, and otherwise the first colon
// counts that leaves two positions.
func SplitRange(text string, now time.Time) []string {
	isPosition := func(text string) bool {
		_, ok := ParsePosition(text, now)
		return ok
	}
	if isPosition(text) {
		return []string{text}
	}

	for i, r := range text {
		if r != ':' {
			continue
		}

		from := cmp.Or(text[:i], "start")
		until := cmp.Or(text[i+1:], "end")
		if isPosition(from) && isPosition(until) && !continuesTimeOfDay(from, until) {
			return []string{from, until}
		}
	}
	return nil
}

// continuesTimeOfDay reports whether the end of a range reads like the minutes or seconds of its
// beginning, as in @0:30 and @2026-11-01T10:00:11:30. Nobody means an offset by those.
func continuesTimeOfDay(from, until string) bool {
	isTwoDigits := len(until) == 2 && strings.Trim(until, "0123456789") == ""
	_, endsInTimeOfDay := ParseZoneless(from)
	return isTwoDigits && (endsInTimeOfDay || from == "@0")
}
