package recordfilter

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAFutureTimeWithoutAZoneIsRejectedAsInAFlag(t *testing.T) {
	_, err := Compile(`timestamp > date("2026-11-24T12:30")`, func() time.Time { return noon })
	if err == nil || !strings.Contains(err.Error(), "has no time zone, and in UTC it is in the future; add the zone") {
		t.Errorf("got %v, want a rejection with its remedy", err)
	}
}

func TestTimesWithoutAZoneAreListed(t *testing.T) {
	for source, want := range map[string][]string{
		`timestamp > date("2026-11-24T11:30")`:                            {"2026-11-24T11:30"},
		`timestamp < date("2026-11-24 12:30:00")`:                         {"2026-11-24 12:30:00"}, // a stored filter may have it
		`timestamp < date("2026-11-25")`:                                  nil,
		`timestamp < date("2026-11-24T12:30:00Z")`:                        nil,
		`timestamp < date("2026-11-24 12:30", "2006-01-02 15:04", "UTC")`: nil,
		`timestamp < date(value.due)`:                                     nil,
	} {
		if got := compile(t, source).ZonelessTimes(); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
}
