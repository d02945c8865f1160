package erasure

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/rules"
)

// This file has the words about a plan that all front ends show.

// Note says what happens to a topic beside the loss of its records, and why it is in the plan.
func (part Part) Note() string {
	var notes []string
	if part.Tombstones > 0 {
		notes = append(notes, fmt.Sprintf("%s: gets %s", part.Kind, plural.Count(part.Tombstones, "tombstone")))
	}
	if part.Kind == "schedule" {
		notes = append(notes, fmt.Sprintf("schedule: %s canceled", plural.Count(part.Cancels, "pending record")))
	}
	if len(part.LettersOf) > 0 {
		what := "dead letters"
		if _, stage := rules.CutRetrySuffix(part.Topic); stage > 0 {
			what = "retries"
		}
		notes = append(notes, what+" of "+FirstFew(part.LettersOf))
	}
	if part.Projection != "" {
		notes = append(notes, fmt.Sprintf("the projection %s must then build it anew", part.Projection))
	}
	return strings.Join(notes, "; ")
}

// FirstFew joins the first names, and counts the others.
func FirstFew(names []string) string {
	const most = 10
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

// Records counts the chosen records.
func (p *Plan) Records() (n int) {
	for _, t := range p.topics {
		n += t.countRecords()
	}
	return n
}

// Scope says what the plan erases, as in "18 records from 3 topics".
func (p *Plan) Scope() string {
	if p.Records() == 0 {
		return "older copies of " + plural.Count(len(p.KeysNotFound()), "key")
	}
	return plural.Count(p.Records(), "record") + " from " + plural.Count(len(p.Parts()), "topic")
}

// String says exactly what an erasure has changed before it failed.
func (done Done) String() string {
	var facts []string
	if done.Canceled > 0 {
		facts = append(facts, "it has canceled "+plural.Count(done.Canceled, "scheduled record"))
	}
	if done.Tombstones > 0 {
		facts = append(facts, "it has written "+plural.Count(done.Tombstones, "tombstone"))
	}
	if done.Uncertain != "" {
		facts = append(facts, done.Uncertain+" got no answer, and may have been stored")
	}

	switch {
	case done.Erasure != 0 && len(done.Unordered) > 0:
		facts = append(facts, fmt.Sprintf("erasure %d has begun, but lacks records of %s", done.Erasure, strings.Join(done.Unordered, ", ")))
	case done.Erasure != 0:
		facts = append(facts, fmt.Sprintf("erasure %d has begun", done.Erasure))
	case len(facts) == 0:
		return "nothing has begun"
	default:
		facts = append(facts, "no erasure is known to have begun")
	}

	if done.LacksLateLetters {
		facts = append(facts, "dead letters that were written since the search are not covered")
	}
	return strings.Join(facts, "; ")
}
