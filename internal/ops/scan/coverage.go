package scan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Coverage collects what a search has read and what it has left out. The zero value is ready for use.
type Coverage struct {
	// Topics counts those that were selected, and Records those of the period that were read.
	Topics  int
	Records int64

	unfinished              map[string]reasons // by topic
	denied, openTransaction map[string]bool
}

// reasons says why a topic is unfinished. The first may be about one record, while the last has ended the search.
type reasons struct{ first, last error }

// distinct returns both reasons, or one if they read alike.
func (r reasons) distinct() []error {
	if r.first.Error() == r.last.Error() {
		return []error{r.first}
	}
	return []error{r.first, r.last}
}

// MarkUnfinished notes that a topic may have matches which the search has not found.
func (r *Coverage) MarkUnfinished(topic string, reason error) {
	if r.unfinished == nil {
		r.unfinished = map[string]reasons{}
	}

	known := r.unfinished[topic]
	if known.first == nil {
		known.first = reason
	}
	known.last = reason
	r.unfinished[topic] = known
}

// ErrDeleted is within the reason for an unfinished topic whose records no longer exist.
var ErrDeleted = errors.New("deleted during the search")

// MarkDeleted notes that offsets from one up to another were deleted before the search came to them.
func (r *Coverage) MarkDeleted(topic string, partition int32, from, until int64) {
	r.MarkUnfinished(topic, fmt.Errorf("offsets %d to %d of partition %d were %w", from, until-1, partition, ErrDeleted))
}

// MarkDenied notes that the user may not read a topic.
func (r *Coverage) MarkDenied(topic string) {
	if r.denied == nil {
		r.denied = map[string]bool{}
	}
	r.denied[topic] = true
}

// MarkOpenTransaction notes that a topic has records from the start of an open transaction on.
func (r *Coverage) MarkOpenTransaction(topic string) {
	if r.openTransaction == nil {
		r.openTransaction = map[string]bool{}
	}
	r.openTransaction[topic] = true
}

// Denied returns the topics that the user may not read, sorted.
func (r *Coverage) Denied() []string { return slices.Sorted(maps.Keys(r.denied)) }

// HasReadAll reports whether no record was left out, not even for a denial or behind an open transaction.
func (r *Coverage) HasReadAll() bool {
	return len(r.unfinished)+len(r.denied)+len(r.openTransaction) == 0
}

// AllDenied reports whether there were topics to search, and the user may read none of them.
func (r *Coverage) AllDenied() bool { return r.Topics > 0 && len(r.denied) == r.Topics }

// RulesOutOthers reports whether the search is complete and has read something that the user may read.
// Only then may it say that nothing matches.
func (r *Coverage) RulesOutOthers() bool { return len(r.unfinished) == 0 && !r.AllDenied() }

// Unfinished is the topics that were not fully searched for one reason.
type Unfinished struct {
	Topics []string
	Reason error
}

// Unfinished returns nothing if the search is complete. The topics are sorted, and each is under its first
// and its last reason.
func (r *Coverage) Unfinished() []Unfinished {
	var groups []Unfinished
	indexOf := map[string]int{}
	for _, topic := range slices.Sorted(maps.Keys(r.unfinished)) {
		for _, reason := range r.unfinished[topic].distinct() {
			i, known := indexOf[reason.Error()]
			if !known {
				i = len(groups)
				indexOf[reason.Error()] = i
				groups = append(groups, Unfinished{Reason: reason})
			}
			groups[i].Topics = append(groups[i].Topics, topic)
		}
	}
	return groups
}

// Unread returns a sentence for each reason why records were not read, also in a complete search.
func (r *Coverage) Unread() []string {
	var sentences []string
	for _, u := range r.Unfinished() {
		sentences = append(sentences, fmt.Sprintf("%s may have more matches: %v", strings.Join(u.Topics, ", "), u.Reason))
	}
	return append(sentences, r.Hidden()...)
}

// Hidden returns a sentence for each kind of records that the user cannot read now.
func (r *Coverage) Hidden() []string {
	var notes []string
	if len(r.denied) > 0 {
		notes = append(notes, "left out, since you may not read them: "+listTopics(r.denied))
	}
	if len(r.openTransaction) > 0 {
		notes = append(notes, "an open transaction hides its own and all later records of a partition in: "+listTopics(r.openTransaction))
	}
	return notes
}

func listTopics(topics map[string]bool) string {
	const most = 20
	names := slices.Sorted(maps.Keys(topics))
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
