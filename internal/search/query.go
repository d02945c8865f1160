// Package search holds the rules of a search across topics (docs/search.md): which topics and records
// it selects, which matches it keeps, and when it is incomplete. It reads no records itself. The
// command line feeds it through internal/ops/scan, and the console through the gateway. Both keep
// the newest matches in a [Newest], or all in an [All], which have one order.
package search

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/rules"
)

// DefaultSince is how far a search goes back unless it is told otherwise.
const DefaultSince = "24h"

// Request is a search as a user has typed it. An empty field was not given.
type Request struct {
	// Globs may each hold several, with commas or spaces between them.
	Globs                    []string
	Key, Text, Filter, Trace string
	Since, Until             string
}

// HasCondition reports whether the request says what to look for.
func (r Request) HasCondition() bool {
	return cmp.Or(r.Key, r.Text, r.Filter, r.Trace) != ""
}

// InputError is a mistake in a Request.
type InputError struct {
	// Field is the name of the flag or parameter.
	Field string
	Err   error
	// Hint says what to write instead. It may be empty.
	Hint string
}

// Error names the field and the mistake.
func (e *InputError) Error() string { return e.Field + ": " + e.Err.Error() }

// Query is a checked Request. A record must meet all of its conditions.
type Query struct {
	Globs rules.TopicGlobs
	// Since is the first time that is covered, and Until the first that is not. Each is zero for no bound.
	Since, Until time.Time
	// Filter may be nil.
	Filter *recordfilter.Filter

	key   []byte
	text  []byte
	trace []byte

	// These say that a bound was given as a span before now.
	sinceIsSpan, untilIsSpan bool
}

// HasCondition reports whether a record can fail to match for another reason than its time.
func (q *Query) HasCondition() bool {
	return len(q.key)+len(q.text)+len(q.trace) > 0 || q.Filter != nil
}

// Compiler is recordfilter.Compile or recordfilter.CompileRestricted.
type Compiler func(source string, now func() time.Time) (*recordfilter.Filter, error)

// Parse checks a request. Its error is an *InputError.
func Parse(r Request, now time.Time, compile Compiler) (*Query, error) {
	q := &Query{key: []byte(r.Key), text: []byte(r.Text)}

	var err error
	q.Globs, err = rules.ParseTopicGlobs(r.Globs)
	if err != nil {
		return nil, &InputError{Field: "topics", Err: err, Hint: rules.GlobHint}
	}

	q.Since, q.Until, err = parsePeriod(cmp.Or(r.Since, DefaultSince), r.Until, now)
	if err != nil {
		return nil, err
	}
	_, q.sinceIsSpan = rules.ParseAge(cmp.Or(r.Since, DefaultSince))
	_, q.untilIsSpan = rules.ParseAge(r.Until)

	if r.Trace != "" {
		q.trace, err = parseTrace(r.Trace)
		if err != nil {
			return nil, err
		}
	}

	if r.Filter != "" {
		q.Filter, err = compile(r.Filter, func() time.Time { return now })
		if err != nil {
			return nil, &InputError{Field: "filter", Err: err, Hint: recordfilter.Hint(err)}
		}
	}
	return q, nil
}

// parsePeriod reads both bounds of the timestamps. until may be empty.
func parsePeriod(sinceText, untilText string, now time.Time) (since, until time.Time, err error) {
	if sinceText != "all" {
		since, err = ParseTime("since", sinceText, now)
		if err != nil {
			return since, until, err
		}
	}
	if untilText == "" {
		return since, until, nil
	}

	until, err = ParseTime("until", untilText, now)
	if err != nil {
		return since, until, err
	}
	if !until.After(since) {
		mistake := fmt.Errorf("%s is not after %s, where the search begins", showTime(until), showTime(since))
		return since, until, &InputError{Field: "until", Err: mistake, Hint: "give an earlier since, or all; its default is " + DefaultSince}
	}
	return since, until, nil
}

// ParseTime reads a time, or a span before now with or without its minus sign.
func ParseTime(field, text string, now time.Time) (time.Time, error) {
	if err := rules.CheckZone(text, now); err != nil {
		return time.Time{}, &InputError{Field: field, Err: err, Hint: rules.AddZone}
	}

	hint := "give a span such as 90m or 7d, or a time such as 2026-11-01T10:00:00Z"
	mistake := &InputError{Field: field, Err: fmt.Errorf("%.40q is no time", text), Hint: hint}

	// A short number is a span without its unit, and not a Unix time in 1970.
	const unixDigits = 10
	bare := strings.TrimLeft(text, "@-")
	if len(bare) < unixDigits && strings.Trim(bare, "0123456789") == "" {
		return time.Time{}, mistake
	}

	const takesUnixTime = true
	t, ok := rules.ParseTime(strings.TrimPrefix(text, "@"), now, takesUnixTime)
	if !ok {
		return time.Time{}, mistake
	}

	// Records have milliseconds.
	return t.Truncate(time.Millisecond), nil
}

func showTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// covers reports whether a timestamp is within the query's period.
func (q *Query) covers(t time.Time) bool {
	tooEarly := !q.Since.IsZero() && t.Before(q.Since)
	return !tooEarly && !q.isTooLate(t)
}

func (q *Query) isTooLate(t time.Time) bool { return !q.Until.IsZero() && !t.Before(q.Until) }
