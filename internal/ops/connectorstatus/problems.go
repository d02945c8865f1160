package connectorstatus

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// LongRetry is how long a connector retries before that is a problem. Shorter outages are routine.
const LongRetry = 5 * time.Minute

// Problem is something about a connector that needs a person.
type Problem struct {
	// What follows the connector's name in a sentence. It may quote a report, so the caller escapes it.
	What string
	// Advice says how to go on.
	Advice string
}

// Problems returns what the doctor and the console warn of. nameInShell is the connector's name as one word
// of a command, and age words a duration.
func (c Connector) Problems(nameInShell string, age func(time.Duration) string) (problems []Problem) {
	see := "see: millrace connector describe " + nameInShell
	harm := c.Resource.Harm()
	meanwhile := cmp.Or(harm, "its records wait for as long as their topic keeps them")

	deletion := "millrace connector delete " + nameInShell
	if c.Resource.IsRemovable() {
		deletion = "millrace connector delete -f FILE " + nameInShell
	}
	startOrDelete := "millrace connector run -f FILE; or, if it is no longer needed: " + deletion

	switch {
	case c.State == Failed:
		problems = append(problems, Problem{
			What:   c.withLastError("has failed"),
			Advice: "it tries again by itself, so remove the cause; " + see,
		})

	case c.State == Retrying && c.StateAge >= LongRetry:
		problems = append(problems, Problem{
			What:   c.withLastError("has been retrying for " + age(c.StateAge)),
			Advice: meanwhile + "; " + see,
		})

	case c.State == Lost:
		what := "is lost: no instance has reported for " + age(c.ReportAge)
		if harm != "" {
			what += ", and " + meanwhile
		}
		problems = append(problems, Problem{
			What:   what,
			Advice: "if an instance still runs, its log says why; otherwise start one with: " + startOrDelete,
		})

	case c.State == Stopped && harm != "":
		problems = append(problems, Problem{
			What:   "has been stopped for " + age(c.ReportAge) + ", and " + meanwhile,
			Advice: "start it with: " + startOrDelete,
		})
	}

	for _, figure := range c.Figures {
		value := c.Gauges[figure.Gauge]
		if figure.Limit > 0 && value >= figure.Limit {
			problems = append(problems, Problem{
				What:   fmt.Sprintf("has reached %s (%s)", figure.text(value, gigabytes), figure.Label),
				Advice: figure.Cause + "; " + see,
			})
		}
	}

	for _, warning := range c.Warnings {
		problems = append(problems, Problem{What: "warns: " + warning, Advice: see})
	}
	return problems
}

// Obstacle returns what the connector knows of why its records wait, or "". Like [Problem.What] it follows
// the connector's name, and the caller escapes it.
func (c Connector) Obstacle() string {
	switch {
	case c.State == Failed:
		return c.withLastError("has failed")
	case c.State == Retrying:
		return c.withLastError("is retrying")
	case c.State == Stopped, c.State == Lost:
		return "is " + string(c.State)
	case len(c.Warnings) > 0:
		return "warns: " + strings.Join(c.Warnings, "; ")
	}
	return ""
}

func (c Connector) withLastError(text string) string {
	if c.LastError == "" {
		return text
	}
	return text + ": " + c.LastError
}

func gigabytes(bytes int64) string { return fmt.Sprintf("%.1f GB", float64(bytes)/1e9) }
