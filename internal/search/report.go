package search

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/scan"
	"github.com/millrace/millrace/internal/plural"
)

// Report collects what a search has covered and what it has left out. The zero value is ready for use.
type Report struct {
	scan.Coverage

	filterFailures, mismatches, searchedRaw, shownRaw tally
}

// tally counts the records to which something has happened, and describes the first.
type tally struct {
	count int64
	first string
}

func (t *tally) add(r *kgo.Record, why string) {
	t.count++
	if t.count == 1 {
		t.first = Place(r) + ": " + why
	}
}

// Notes returns a sentence for each thing that even a complete search has left out.
func (r *Report) Notes() []string {
	notes := r.Hidden()

	noteTally := func(t tally, format string) {
		if t.count > 0 {
			notes = append(notes, fmt.Sprintf(format, plural.Count(t.count, "record"))+"; the first is "+t.first)
		}
	}
	noteTally(r.filterFailures, "the filter failed on %s, which did not match")
	noteTally(r.mismatches, "the filter compared a number with text in %s, and those are never equal")
	noteTally(r.searchedRaw, "no schema could decode %s, whose stored bytes were searched")
	noteTally(r.shownRaw, "the stored bytes of %s are shown")
	return notes
}

// Scope says what was read, as in "12 records of 3 topics since 2026-11-01T10:00:00Z".
func (s *Search) Scope() string {
	scope := plural.Count(s.Records, "record") + " of " + plural.Count(s.Topics-len(s.Denied()), "topic")
	if !s.Since.IsZero() {
		scope += " since " + showTime(s.Since)
	}
	if !s.Until.IsZero() {
		scope += " until " + showTime(s.Until)
	}
	return scope
}

// HasFilterFailed reports whether the filter has failed on a record, which then did not match.
func (r *Report) HasFilterFailed() bool { return r.filterFailures.count > 0 }
