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
// Times contain colons, too, so a text that is a whole position is never split, and otherwise the
// first colon counts that leaves two positions.
func ParseRange(text string, now time.Time) (from Position, until *Position, ok bool) {
	if from, ok := ParsePosition(text, now); ok {
		return from, nil, true
	}
	for i, r := range text {
		if r != ':' {
			continue
		}
		from, fromOK := ParsePosition(cmp.Or(text[:i], "start"), now)
		if until, ok := ParsePosition(cmp.Or(text[i+1:], "end"), now); ok && fromOK {
			return from, &until, true
		}
	}
	return Position{}, nil, false
}
