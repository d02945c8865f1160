package app

import (
	"time"

	"github.com/millrace/millrace/internal/rules"
)

// IsFuture reports whether a time has clearly not come yet.
func (a *App) IsFuture(t time.Time) bool { return rules.IsFuture(t, a.Now()) }

// ShowInBothZones returns a time in UTC, and also in local time where that differs.
func (a *App) ShowInBothZones(t time.Time) string {
	text := t.UTC().Format(time.RFC3339Nano)
	local := t.In(a.Now().Location())
	if isUTC(local) {
		return text
	}
	return text + ", local time " + local.Format("2006-01-02 15:04:05 MST")
}

func isUTC(t time.Time) bool {
	_, offset := t.Zone()
	return offset == 0
}

// CheckZone looks at a flag's time of day that has no zone, and so was read as UTC. It rejects one that
// is then in the future, and tells a user in another zone what it means there.
func (a *App) CheckZone(flag, text string) error {
	if err := rules.CheckZone(text, a.Now()); err != nil {
		t, _ := rules.ParseZoneless(text)
		return Usagef("%s %s", flag, err).WithHint(a.howToAddZone(t))
	}

	a.NoteZone(flag, text)
	return nil
}

// NoteZone is CheckZone for a time that must not be rejected. One in the future gets a note too.
func (a *App) NoteZone(flag, text string) {
	t, isZoneless := rules.ParseZoneless(text)
	if !isZoneless {
		return
	}

	if err := rules.CheckZone(text, a.Now()); err != nil {
		a.Notef("%s %s; %s", flag, err, a.howToAddZone(t))
	} else if !isUTC(a.asLocal(t)) {
		a.Notef("%s %q has no time zone, and is read as UTC; %s", flag, text, a.howToAddZone(t))
	}
}

// asLocal returns the same date and time of day in the user's zone.
func (a *App) asLocal(t time.Time) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), a.Now().Location())
}

func (a *App) howToAddZone(t time.Time) string {
	local := a.asLocal(t)
	if isUTC(local) {
		return rules.AddZone
	}
	return "for the local time, write " + local.Format(time.RFC3339Nano)
}
