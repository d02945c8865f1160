// Package position reads the positions and ranges that commands take, and says when an offset is
// outside of a log.
package position

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/rules"
)

// Help is the grammar of positions, for help and messages.
const Help = `start, end, OFFSET, +N (N after the start), -N (N before the end),
@TIME (2026-11-01, 2026-11-01T10:00:00Z, a Unix time, or -1h for an hour ago);
FROM:TO is a range, either side may be left out`

// Range is what consume -o says: where to begin, and where to end if it
// names an end.
type Range struct {
	From  client.Position
	Until *client.Position
}

// ParseRange reads a position or a range of two.
func ParseRange(text string, now time.Time) (Range, error) {
	from, until, ok := rules.ParseRange(text, now)
	if !ok {
		return Range{}, invalid(text)
	}
	if until != nil && until.Origin == from.Origin && until.N < from.N {
		return Range{}, fmt.Errorf("the range %q ends before it begins: write the earlier position first", text)
	}

	r := Range{From: forClient(from)}
	if until != nil {
		r.Until = new(forClient(*until))
	}
	return r, nil
}

// Parse reads one position.
func Parse(text string, now time.Time) (client.Position, error) {
	if p, ok := rules.ParsePosition(text, now); ok {
		return forClient(p), nil
	}
	return client.Position{}, invalid(text)
}

// TimeForms is the advice about a time that cannot be read.
const TimeForms = "write a date as 2026-11-01, a time with its date as 2026-11-01T10:30Z, " +
	"a Unix time with 10 or 13 digits, or -1h for an hour ago"

// numericTime matches a position or a range in which a time has only digits, as in @20261101 or @10:30.
var numericTime = regexp.MustCompile(`@\d+(:|$)`)

func invalid(text string) error {
	if numericTime.MatchString(text) {
		return fmt.Errorf("%q is no position: after @, %s", text, TimeForms)
	}
	return fmt.Errorf("%q is no position: use %s", text, strings.ReplaceAll(Help, "\n", " "))
}

func forClient(p rules.Position) client.Position {
	switch p.Origin {
	case rules.AtStart:
		return client.AfterStart(p.N)
	case rules.AtEnd:
		return client.BeforeEnd(-p.N)
	case rules.AtOffset:
		return client.At(p.N)
	}
	return client.Time(time.UnixMilli(p.N))
}

// Asked is an absolute offset that was asked for, with the ends of the logs it is to
// be found in.
type Asked struct {
	offset       int64
	starts, Ends map[int32]int64
}

// AskedFor is the offset that a position or the beginning of a range names; false if
// it is another kind of position.
func AskedFor(text string) (int64, bool) {
	from, _, _ := strings.Cut(text, ":")
	n, err := strconv.ParseUint(from, 10, 63)
	return int64(n), err == nil
}

// LookUp finds the ends of a topic's logs, or of only these partitions.
func LookUp(ctx context.Context, c *client.Client, topic string, partitions []int32, offset int64) (Asked, error) {
	starts, err := c.Offsets(ctx, topic, client.Start(), partitions...)
	if err != nil {
		return Asked{}, err
	}
	ends, err := c.Offsets(ctx, topic, client.End(), partitions...)
	return Asked{offset, starts, ends}, err
}

// Outside says in one line where there is no such offset, and what is taken instead;
// it is empty if the offset is in every log.
func (a Asked) Outside(topic string) string {
	return rules.OffsetOutside(topic, a.offset, a.starts, a.Ends)
}

// OutsideOfLogs is the same line for the moves that do not end where they were asked to.
func OutsideOfLogs(moves []client.SeekMove) string {
	var all []rules.Move
	for _, m := range moves {
		all = append(all, rules.Move(m))
	}
	return rules.OutsideLogs(all)
}
