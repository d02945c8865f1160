package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/plural"
)

const (
	// maxWarnings bounds a report after a migration of many tables.
	maxWarnings = 20
	// longBlock is how long a snapshot waits before that is a warning.
	longBlock = 5 * time.Minute
	// longSilence is the same for the stream.
	longSilence = 2 * time.Minute
)

// The counters.
const (
	changesCounter         = "changes"
	snapshotRowsCounter    = "snapshot_rows"
	messagesCounter        = "messages"
	ignoredMessagesCounter = "ignored_messages"
	skippedCounter         = "oversized"
)

func counters() []connector.Counter {
	return []connector.Counter{
		{Name: changesCounter, Help: "Rows that were inserted, updated or deleted."},
		{Name: snapshotRowsCounter, Help: "Rows that snapshots have read."},
		{Name: messagesCounter, Help: "Messages that were written to an outbox topic."},
		{Name: ignoredMessagesCounter, Help: "Messages that were not transactional, or named no outbox topic."},
		{Name: skippedCounter, Help: "Rows and messages that were skipped, since their topic cannot take them."},
	}
}

// counts are those of one round. They are shown once it has committed.
type counts struct{ changes, snapshotRows, messages, ignoredMessages, skipped int64 }

// status is what a capture remembers only to show it.
type status struct {
	env *connector.Env

	activity string
	warnings []string
	notes    []string

	// awaited was the end of the server's log at awaitedAt, or is 0 once the stream has passed it. That gives
	// a lag while the server works through a backlog in silence.
	awaited       pgdb.LSN
	awaitedAt     time.Time
	awaitsStandby bool

	heardAt         time.Time // from the stream
	ignoredLoggedAt time.Time
}

func (s *status) add(c counts) {
	s.env.Counter(changesCounter).Add(c.changes)
	s.env.Counter(snapshotRowsCounter).Add(c.snapshotRows)
	s.env.Counter(messagesCounter).Add(c.messages)
	s.env.Counter(ignoredMessagesCounter).Add(c.ignoredMessages)
	s.env.Counter(skippedCounter).Add(c.skipped)
}

func (s *status) noteSlot(slot pgdb.Slot) {
	s.env.SetGauge(connectorstatus.RetainedBytes, slot.RetainedBytes)

	// The server waits for its standbys all the time, but not from one look to the next.
	s.awaitsStandby = slot.AwaitsStandby && s.isBehind()

	if !s.isBehind() {
		s.awaited = slot.Flushed
		s.awaitedAt = time.Now()
	}
}

func (s *status) noteStreamed(streamed pgdb.LSN) {
	if streamed >= s.awaited {
		s.awaited = 0
	}
}

func (s *status) isBehind() bool { return s.awaited > 0 }

// showLag takes the lag of the last change.
func (s *status) showLag(lag time.Duration) {
	if s.isBehind() {
		lag = max(lag, time.Since(s.awaitedAt))
	}
	s.env.SetLag(max(lag, 0))
}

// isSilent reports whether the stream has long been behind, and has brought not even a keepalive.
func (s *status) isSilent(now time.Time) bool {
	isLongBehind := s.isBehind() && now.Sub(s.awaitedAt) > longSilence
	return isLongBehind && now.Sub(s.heardAt) > longSilence
}

func (s *status) showActivity(activity string) {
	if activity != s.activity {
		s.activity = activity
		s.env.SetActivity(activity)
	}
}

// showWarnings replaces the warnings and the notes that are shown.
func (s *status) showWarnings(warnings, notes []string) {
	s.warnings = s.replace(s.warnings, warnings, "more warning", s.env.Warn)
	s.notes = s.replace(s.notes, notes, "more note", s.env.Note)
}

// replace shows some texts in place of others, and returns those that are shown then.
func (s *status) replace(shown, texts []string, noun string, show func(subject, text string)) []string {
	if extra := len(texts) - maxWarnings; extra > 0 {
		texts = append(texts[:maxWarnings], "the tables have "+plural.Count(extra, noun))
	}

	for _, text := range texts {
		if !slices.Contains(shown, text) {
			show(text, text)
		}
	}
	for _, text := range shown {
		if !slices.Contains(texts, text) {
			s.env.ClearWarning(text)
		}
	}
	return texts
}

// showStatus tells the runner how the capture stands.
func (c *capture) showStatus() {
	c.status.noteStreamed(c.progress.streamed)
	c.status.showLag(c.round.lag)
	c.status.showWarnings(c.warnings(time.Now()))

	left := 0
	for _, t := range c.captured {
		if t.state.NeedsSnapshot {
			left++
		}
	}
	c.status.showActivity(c.activity(left))

	if left > 0 {
		c.env.Snapshotting()
	} else {
		c.env.Running()
	}
}

// activity says what the copy does while some tables are left to copy.
func (c *capture) activity(left int) string {
	next := c.nextToCopy()
	switch {
	case next == nil:
		return "streams changes"
	case c.snapshot.blocker != "":
		return "waits for " + c.snapshot.blocker
	}
	return fmt.Sprintf("copies %s; %d of %s done", next.state.Name, len(c.captured)-left, plural.Count(len(c.captured), "table"))
}

func (c *capture) warnings(now time.Time) (warnings, notes []string) {
	add := func(text string) {
		if text != "" {
			warnings = append(warnings, text)
		}
	}

	if s := c.snapshot; s.blocker != "" && now.Sub(s.blockedAt) > longBlock {
		add("the snapshot has long waited for " + s.blocker)
	}
	if c.status.awaitsStandby {
		add("the database holds changes back for a standby; start that, or take it out of synchronized_standby_slots")
	}
	if c.status.isSilent(now) {
		add(fmt.Sprintf("the database has changes, but its process %d has sent nothing for minutes; see pg_stat_activity", c.walsenderPID))
	}
	if skipped := c.progress.position.SkippedMessage; skipped.isShown(now) {
		add(skipped.Text)
	}

	for _, t := range c.captured {
		warnings = append(warnings, t.state.warnings(now)...)
		notes = append(notes, t.state.notes(now)...)

		if t.refusal != nil {
			withRemedy := errors.Join(missingPrivileges(c.db.Server, t.found)...)
			add(fmt.Sprintf("the snapshot of %s waits, while its changes are sent: %v", t.state.Name, cmp.Or(withRemedy, t.refusal)))
		}
		add(inheritanceWarning(t.found, c.tables))
		if t.state.Membership == 0 {
			add(t.state.Name.String() + " is not published yet, since a VACUUM, CREATE INDEX or migration holds a lock")
		}
	}
	return warnings, notes
}
