// Package position reads the positions and ranges that commands take, and says when an offset is
// outside of a log.
package position

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/server/recordtext"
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

// ParseRange reads a position or a range of two. Times contain colons, too, so a
// text that is a whole position is never split, and otherwise the first colon
// counts that leaves two positions.
func ParseRange(text string, now time.Time) (Range, error) {
	whole, err := Parse(text, now)
	if err == nil {
		return Range{From: whole}, nil
	}
	for i, r := range text {
		if r != ':' {
			continue
		}
		from, until := client.Start(), client.End()
		var fromErr, untilErr error
		if i > 0 {
			from, fromErr = Parse(text[:i], now)
		}
		if i+1 < len(text) {
			until, untilErr = Parse(text[i+1:], now)
		}
		if fromErr == nil && untilErr == nil {
			return Range{From: from, Until: &until}, nil
		}
	}
	return Range{}, err
}

// Parse reads one position. A time may be given without '@' where it
// cannot be mistaken for an offset.
func Parse(text string, now time.Time) (client.Position, error) {
	switch text {
	case "start", "earliest", "beginning":
		return client.Start(), nil
	case "end", "latest":
		return client.End(), nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		switch {
		case text[0] == '+':
			return client.AfterStart(n), nil
		case text[0] == '-':
			return client.BeforeEnd(-n), nil
		}
		return client.At(n), nil
	}
	if t, ok := recordtext.ParseTime(strings.TrimPrefix(text, "@"), now, text[:min(1, len(text))] == "@"); ok {
		return client.Time(t), nil
	}
	return client.Position{}, fmt.Errorf("%q is no position: use %s", text, strings.ReplaceAll(Help, "\n", " "))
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
	var moves []client.SeekMove
	for _, p := range slices.Sorted(maps.Keys(a.Ends)) {
		start, end := a.starts[p], a.Ends[p]
		moves = append(moves, client.SeekMove{Topic: topic, Partition: p, Asked: a.offset, To: min(max(a.offset, start), end), Start: start, End: end})
	}
	return OutsideOfLogs(moves)
}

// OutsideOfLogs is the same line for the moves that do not end where they were asked to.
func OutsideOfLogs(moves []client.SeekMove) string {
	moves = slices.DeleteFunc(slices.Clone(moves), func(m client.SeekMove) bool { return m.Asked == m.To })
	if len(moves) == 0 {
		return ""
	}
	m := moves[0]
	note := fmt.Sprintf("offset %d is outside the log of topic %q partition %d (%d to %d), taking %d",
		m.Asked, m.Topic, m.Partition, m.Start, m.End, m.To)
	if len(moves) > 1 {
		note += "; so for " + app.Count(len(moves)-1, "more partition")
	}
	return note
}
