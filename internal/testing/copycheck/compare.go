package copycheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A view is what a client has read from a cluster.
type view struct {
	facts  map[fact]string // those that belong to no topic
	topics map[string]*topicView
}

// A topicView is a topic as a client has read it.
type topicView struct {
	facts   map[fact]string
	records map[int32][]readRecord // the committed ones, by partition and in order
}

type readRecord struct {
	offset  int64
	content string
}

// The kinds of differences in topics and records. A wrong fact has the fact's kind.
const (
	missingTopic  kind = "missing topic"
	extraTopic    kind = "extra topic"
	foreignRecord kind = "foreign records" // never sent, aborted, too late, or in another place
	erasedRecord  kind = "erased records"  // the copy has records that were erased
	hole          kind = "hole"            // records are missing before one that the copy has
	lostRange     kind = "lost range"      // the same, where the source has trimmed them
	missingTail   kind = "missing tail"    // records are missing after the copy's last
	lostTail      kind = "lost tail"       // the same, where the source has trimmed them
)

// A difference is something that a cluster has otherwise than the clients were told.
type difference struct {
	kind  kind
	topic string // empty for a fact of the cluster
	where string // the fact's name, or the partition
	found string // the fact's value, or the first offset that differs

	// allowed are the values that the fact may have.
	allowed []string

	// partition and offsets are those of the records that differ.
	partition int32
	offsets   []int64
}

func (d difference) String() string {
	place := strings.TrimSpace(d.topic + " " + d.where)
	switch {
	case d.offsets != nil:
		return fmt.Sprintf("%s: %s: %d records, from offset %s on", d.kind, place, len(d.offsets), d.found)
	case d.allowed != nil:
		return fmt.Sprintf("%s: %s is %q, want one of %q", d.kind, place, d.found, d.allowed)
	}
	return fmt.Sprintf("%s: %s", d.kind, place)
}

type differences []difference

// only returns those of some kinds.
func (all differences) only(kinds ...kind) differences {
	return all.where(func(d difference) bool { return slices.Contains(kinds, d.kind) })
}

// without returns those of all other kinds.
func (all differences) without(kinds ...kind) differences {
	return all.where(func(d difference) bool { return !slices.Contains(kinds, d.kind) })
}

func (all differences) where(keep func(difference) bool) differences {
	var kept differences
	for _, d := range all {
		if keep(d) {
			kept = append(kept, d)
		}
	}
	return kept
}

// lasting returns the differences that were there before a command, and are the same after it. A
// mirror that runs changes the copy all the time, so only these must have been visible to the command.
func lasting(before, after differences) differences {
	return before.where(func(b difference) bool {
		return slices.ContainsFunc(after, func(a difference) bool {
			return a.kind == b.kind && a.topic == b.topic && a.where == b.where && a.found == b.found
		})
	})
}

// An expectation says what a cluster should have.
type expectation struct {
	// topics are the originals, by the names of their copies.
	topics map[string]*topic
	// period is when the copy was made.
	period period
	// recordsUntil is the tick up to which acknowledged records must be there.
	recordsUntil tick
	// offsetsFrom is the tick from which the groups' offsets may be.
	offsetsFrom tick
	// isRestore says that erasures from other copies of the originals count too.
	isRestore bool
}

// expect returns the expectation of an ordinary copy of some topics.
func expect(topics map[string]*topic, p period) expectation {
	return expectation{topics: topics, period: p, recordsUntil: p.from, offsetsFrom: p.from}
}

// compare returns all differences between a view and an expectation.
func (m *model) compare(seen view, want expectation) differences {
	m.mu.Lock()
	defer m.mu.Unlock()

	all := compareFacts("", seen.facts, m.facts, want)

	for _, name := range slices.Sorted(maps.Keys(seen.topics)) {
		if want.topics[name] == nil {
			all = append(all, difference{kind: extraTopic, topic: name})
		}
	}

	for _, name := range slices.Sorted(maps.Keys(want.topics)) {
		original := want.topics[name]
		copied := seen.topics[name]
		if copied == nil {
			all = append(all, difference{kind: missingTopic, topic: name})
			continue
		}

		all = append(all, compareFacts(name, copied.facts, original.facts, want)...)
		for partition := range int32(maxPartitions) {
			all = append(all, m.comparePartition(name, partition, copied.records[partition], original, want)...)
		}
	}
	return all
}

// compareFacts returns the facts whose value is none that they had when the copy was made.
func compareFacts(topic string, seen map[fact]string, told history, want expectation) differences {
	facts := slices.Collect(maps.Keys(told))
	for f := range seen {
		if told[f] == nil {
			facts = append(facts, f)
		}
	}
	slices.SortFunc(facts, func(a, b fact) int { return strings.Compare(a.name, b.name) })

	var all differences
	for _, f := range facts {
		p := want.period
		if f.kind == groupOffset {
			p.from = want.offsetsFrom
		}

		allowed := told.during(f, p)
		if !slices.Contains(allowed, seen[f]) {
			all = append(all, difference{kind: f.kind, topic: topic, where: f.name, found: seen[f], allowed: allowed})
		}
	}
	return all
}

// comparePartition returns at most one difference of each kind.
func (m *model) comparePartition(name string, partition int32, copied []readRecord, original *topic, want expectation) differences {
	offsets := map[kind][]int64{}

	present := map[string]bool{}
	for _, r := range copied {
		if present[r.content] || !belongs(original.records[r.content], partition, r.offset, want.period) {
			offsets[foreignRecord] = append(offsets[foreignRecord], r.offset)
		}
		if m.mustLack(r.content, name, original, want) {
			offsets[erasedRecord] = append(offsets[erasedRecord], r.offset)
		}
		present[r.content] = true
	}

	start := original.start(partition, want.period.to)
	for content, r := range original.records {
		if r.outcome != acknowledged || r.partition != partition || present[content] || m.mayLack(content, name, original, want) {
			continue
		}

		k, isDifference := classifyMissing(r, copied, start, want.recordsUntil)
		if isDifference {
			offsets[k] = append(offsets[k], r.offset)
		}
	}

	var all differences
	for _, k := range slices.Sorted(maps.Keys(offsets)) {
		all = append(all, difference{
			kind:      k,
			topic:     name,
			where:     fmt.Sprint("partition ", partition),
			found:     fmt.Sprint(slices.Min(offsets[k])),
			partition: partition,
			offsets:   offsets[k],
		})
	}
	return all
}

// belongs reports whether a copy that was made within a period may have a record in this place.
func belongs(r *record, partition int32, offset int64, p period) bool {
	if r == nil || r.outcome == aborted || r.partition != partition || r.sent > p.to {
		return false
	}
	return r.outcome == unanswered || r.offset == offset
}

// classifyMissing says what it means that a copy lacks an acknowledged record.
func classifyMissing(r *record, copied []readRecord, start int64, until tick) (k kind, isDifference bool) {
	hasEarlier := len(copied) > 0 && copied[0].offset < r.offset
	hasLater := len(copied) > 0 && copied[len(copied)-1].offset > r.offset
	trimmed := r.offset < start

	switch {
	case trimmed && !hasEarlier:
		// The copy begins after it, as the source does.
		return "", false
	case trimmed && hasLater:
		return lostRange, true
	case trimmed:
		return lostTail, true
	case hasLater:
		return hole, true
	}
	return missingTail, r.confirmed <= until
}
