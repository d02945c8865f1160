package connectorstatus

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// differentDefinitions is the warning about copies that were out of touch when one of them started.
const differentDefinitions = "its instances run different definitions, and so each misses records; stop those whose file is wrong"

// Connector is what the reports of all copies say together.
type Connector struct {
	Name, Type string
	// State is the worst of the live copies. Without one it is [Stopped] or [Lost].
	State State
	// StateAge is the longest that a live copy has been in that state. Without one it is ReportAge.
	StateAge time.Duration
	// Copies are the reports of the live copies, by name.
	Copies []Report
	// Dead are the reports of the copies that have stopped or fallen silent, by name.
	Dead []Report
	// Superseded are its reports in the shared [Topic] that no longer count.
	Superseded []Report
	// PositionIn is that of the newest report that has one.
	PositionIn string
	// Resource, Figures and Topics are those of the newest report.
	Resource Resource
	Figures  []Figure
	Topics   Topics
	// Erased is that of the newest report that tells it for the Resource.
	Erased Erased
	// Views are the newest among the live copies, or among all if none is live.
	Views

	// LagSeconds is the largest of the live copies, or nil if none knows its own.
	LagSeconds *float64
	// LastError is the latest among the copies in the worst state, or else among all live ones. It
	// stays after a recovery, and LastErrorAge tells how long ago it was.
	LastError    string
	LastErrorAge time.Duration
	// Warnings and Notes have each once, sorted.
	Warnings, Notes []string
	// Counters are the sums over the live copies.
	Counters map[string]int64
	// Gauges has the largest value of each that a live copy knows.
	Gauges map[string]int64
	// ReportAge is the age of the newest report.
	ReportAge time.Duration
}

// Connectors returns every connector that has a report, by name. now is the reader's time.
func (l *Log) Connectors(now time.Time) []Connector {
	reports := map[string][]Report{}
	for _, topic := range l.topics {
		for _, report := range topic.reports {
			reports[report.Connector] = append(reports[report.Connector], report)
		}
	}

	var connectors []Connector
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		counting, superseded := splitSuperseded(reports[name])

		c := summarize(counting, l.presentFor(counting, now))
		c.Superseded = superseded
		connectors = append(connectors, c)
	}
	return connectors
}

// splitSuperseded sorts a connector's reports by copy, and sets apart those that no longer count.
func splitSuperseded(reports []Report) (counting, superseded []Report) {
	slices.SortFunc(reports, func(a, b Report) int { return cmp.Or(cmp.Compare(a.Copy, b.Copy), inOrderOfWriting(a, b)) })

	own := filter(reports, func(r Report) bool { return !r.Shared })
	if !slices.ContainsFunc(own, func(r Report) bool { return r.Supersedes }) {
		return reports, nil
	}
	return own, filter(reports, func(r Report) bool { return r.Shared })
}

// presentFor returns the reader's time, unless the topic of one of some reports shows that the broker's clock is
// ahead of it. Other topics do not count, since their owners could date a report in the future.
func (l *Log) presentFor(reports []Report, reader time.Time) time.Time {
	present := reader
	for _, report := range reports {
		present = later(present, l.topics[report.topic()].newest)
	}
	return present
}

// ByName returns connectors by their names.
func ByName(connectors []Connector) map[string]Connector {
	byName := map[string]Connector{}
	for _, c := range connectors {
		byName[c.Name] = c
	}
	return byName
}

// summarize turns the last reports of a connector's copies into its state.
func summarize(reports []Report, now time.Time) Connector {
	newest := slices.MaxFunc(reports, inOrderOfWriting)
	c := Connector{Name: newest.Connector, Type: newest.Type, ReportAge: now.Sub(newest.Time)}
	c.Counters = map[string]int64{}
	c.Gauges = map[string]int64{}
	c.PositionIn = lastPosition(reports)
	c.Resource = newest.Resource
	c.Figures = newest.Figures
	c.Topics = newest.Topics
	c.Erased = lastErased(reports, newest.Resource.Name)

	for _, report := range reports {
		if report.isLive(now) {
			c.Copies = append(c.Copies, report)
		} else {
			c.Dead = append(c.Dead, report)
		}
	}

	if len(c.Copies) == 0 {
		// The last copy to go decides. One that crashed before it was replaced is of no interest.
		c.State = Lost
		if newest.State == Stopped {
			c.State = Stopped
		}
		c.StateAge = c.ReportAge
		c.Views = newestViews(c.Dead)
		c.LastError, c.LastErrorAge = latestError([]Report{newest}, c.State, now)
		return c
	}

	worst := slices.MaxFunc(c.Copies, func(a, b Report) int { return cmp.Compare(severity(a.State), severity(b.State)) })
	c.State = worst.State
	for _, report := range c.Copies {
		if report.State == c.State {
			c.StateAge = max(c.StateAge, report.ageAt(now, report.StateAgeSeconds))
		}
	}

	c.LastError, c.LastErrorAge = latestError(c.Copies, c.State, now)
	c.Views = newestViews(c.Copies)
	c.addFigures()
	return c
}

// inOrderOfWriting compares two reports of a connector. It has used the shared topic before its own.
func inOrderOfWriting(a, b Report) int {
	switch {
	case a.Shared == b.Shared:
		return cmp.Compare(a.Offset, b.Offset)
	case a.Shared:
		return -1
	}
	return 1
}

// lastPosition returns the PositionIn of the newest report that has one.
func lastPosition(reports []Report) string {
	positioned := filter(reports, func(r Report) bool { return r.PositionIn != "" })
	if len(positioned) == 0 {
		return ""
	}
	return slices.MaxFunc(positioned, inOrderOfWriting).PositionIn
}

func newestViews(reports []Report) Views {
	withView := filter(reports, func(r Report) bool { return r.View != "" })
	if len(withView) == 0 {
		return Views{}
	}
	return slices.MaxFunc(withView, inOrderOfWriting).Views
}

func filter(reports []Report, keep func(Report) bool) (kept []Report) {
	for _, report := range reports {
		if keep(report) {
			kept = append(kept, report)
		}
	}
	return kept
}

func (r Report) isLive(now time.Time) bool { return r.State != Stopped && now.Sub(r.Time) < Expiry }

// ageAt returns what an age in the report has grown to.
func (r Report) ageAt(now time.Time, seconds float64) time.Duration {
	return now.Sub(r.Time) + time.Duration(seconds*float64(time.Second))
}

// severity orders the states of live copies.
func severity(s State) int {
	switch s {
	case Failed:
		return 5
	case Retrying:
		return 4
	case Snapshotting:
		return 2
	case Running:
		return 1
	case Starting:
		return 0
	}

	// A later release has added this state, and it is worth showing.
	return 3
}

// latestError returns the youngest error among the copies in a state, or else among all.
func latestError(reports []Report, state State, now time.Time) (text string, age time.Duration) {
	candidates := filter(reports, func(r Report) bool { return r.LastError != "" })
	if len(candidates) == 0 {
		return "", 0
	}

	inState := filter(candidates, func(r Report) bool { return r.State == state })
	if len(inState) > 0 {
		candidates = inState
	}

	errorAge := func(r Report) time.Duration { return r.ageAt(now, r.LastErrorAgeSeconds) }
	latest := slices.MinFunc(candidates, func(a, b Report) int { return cmp.Compare(errorAge(a), errorAge(b)) })
	return latest.LastError, errorAge(latest)
}

// addFigures takes the lag, the counters, the gauges and the warnings from the live copies.
func (c *Connector) addFigures() {
	definitions := map[string]bool{}
	for _, report := range c.Copies {
		if report.LagSeconds != nil && (c.LagSeconds == nil || *report.LagSeconds > *c.LagSeconds) {
			c.LagSeconds = report.LagSeconds
		}
		for name, count := range report.Counters {
			c.Counters[name] += count
		}
		for name, value := range report.Gauges {
			c.Gauges[name] = max(c.Gauges[name], value)
		}
		c.Warnings = append(c.Warnings, report.Warnings...)
		c.Notes = append(c.Notes, report.Notes...)

		if report.Active && report.State != Starting && report.State != Failed {
			definitions[report.Definition] = true
		}
	}

	if len(definitions) > 1 {
		c.Warnings = append(c.Warnings, differentDefinitions)
	}
	slices.Sort(c.Warnings)
	c.Warnings = slices.Compact(c.Warnings)
	slices.Sort(c.Notes)
	c.Notes = slices.Compact(c.Notes)
}
