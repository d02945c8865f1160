package log

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/invariants"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// recordViolations collects the reports of violations until the test ends.
func recordViolations(t *testing.T) *[]string {
	reports, before := new([]string), invariants.OnViolation
	invariants.OnViolation = func(report string) { *reports = append(*reports, report) }
	t.Cleanup(func() { invariants.OnViolation = before })
	return reports
}

// halfAppliedLog has five entries of one record, in the terms 1 to 5. Three are applied, and the
// checkpoint is at the second.
func halfAppliedLog(t *testing.T) *Log {
	l := create(t, smallOptions(crashfs.New(1)))
	for term := range segment.Term(5) {
		mustAppend(t, l, batchOfRecords(term+1, 1, 10, 1, 0))
	}

	_, err := l.Apply(2)
	must(t, err)
	must(t, l.WriteCheckpoint())
	_, err = l.Apply(3)
	must(t, err)
	return l
}

func TestEachInvariantFires(t *testing.T) {
	for _, c := range []struct {
		rule   string
		breaks func(*Log)
	}{
		{"only entries up to the checkpoint are deleted", func(l *Log) { l.segments[0].index = 4 }},
		{"a checkpoint covers only applied entries", func(l *Log) { l.durable.Index = 4 }},
		{"only committed entries are applied", func(l *Log) { l.committed = 2 }},
		{"committed entries stay stored", func(l *Log) { l.committed = 6 }},
		{"a leader commits only what it has synced", func(l *Log) { l.syncing.Store(&pendingSync{first: 3}) }},
		{"terms rise along the log", func(l *Log) { l.durable.Term = 4 }},
		{"terms rise along the log", func(l *Log) { l.appliedAt.term = 6 }},
		{"the table of terms ends with the last entry's", func(l *Log) { l.terms = l.terms[:4] }},
		{"the high watermark is the end of the applied entries", func(l *Log) { l.highWatermark = 4 }},
		{"the high watermark is the end of the applied entries", func(l *Log) { l.end.offset = 2 }},
		{"the base and the checkpoint never go back", func(l *Log) { l.checked.base = 1 }},
		{"the base and the checkpoint never go back", func(l *Log) { l.durable.Index = 1 }},
		{"the applied and the committed index never go back", func(l *Log) { l.applied = 2 }},
		{"the applied and the committed index never go back", func(l *Log) { l.checked.committed = 4 }},
		{"the applied term never goes back", func(l *Log) { l.appliedAt.term = 2 }},
		{"the log start and the watermarks never go back", func(l *Log) { l.checked.start = 1 }},
		{"the log start and the watermarks never go back", func(l *Log) { l.checked.lastStable = 4 }},
		{"the log start and the watermarks never go back", func(l *Log) { l.checked.highWatermark = 4 }},
		{"the log start moves at most to the high watermark", func(l *Log) { l.start = 4 }},
	} {
		l := halfAppliedLog(t)
		reports := recordViolations(t)
		l.checkInvariantsLocked()

		c.breaks(l)
		l.checkInvariantsLocked()

		if len(*reports) != 1 || !strings.Contains((*reports)[0], c.rule+": partition events/0") {
			t.Errorf("want one violation of %q, got %q", c.rule, *reports)
		}
	}
}

func TestLastStableOffsetOutOfOrderFires(t *testing.T) {
	for _, lastStable := range []segment.Offset{1, 6} {
		s := checkedState{start: 2, lastStable: lastStable, highWatermark: 5, appliedEnd: 5, end: 5}
		if rule := s.brokenOrder(); !strings.HasPrefix(rule, "the last stable offset") {
			t.Errorf("a last stable offset of %d breaks %q", lastStable, rule)
		}
	}
}

func TestChangesAreCheckedOnlyWithTheTag(t *testing.T) {
	for name, change := range map[string]func(*Log){
		"append":     func(l *Log) { mustAppend(t, l, batchOfRecords(5, 1, 10, 1, 0)) },
		"commit":     func(l *Log) { l.NoteCommitted(4) },
		"apply":      func(l *Log) { _, _ = l.Apply(4) },
		"truncation": func(l *Log) { must(t, l.TruncateSuffix(5)) },
		"checkpoint": func(l *Log) { must(t, l.WriteCheckpoint()) },
		"trim":       func(l *Log) { must(t, l.TrimAhead(segment.Trim{Start: 1})) },
	} {
		l := halfAppliedLog(t)
		reports := recordViolations(t)
		l.checked = &checkedState{highWatermark: 100}

		change(l)

		if checked := len(*reports) > 0; checked != invariants.Enabled {
			t.Errorf("%s: checked is %v, and the tag is %v", name, checked, invariants.Enabled)
		}
	}
}
