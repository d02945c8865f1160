//go:build compat

package compat

import (
	"regexp"
	"testing"
)

// A deliberateBreak is something that the last release offers, and the working tree no longer does.
type deliberateBreak struct {
	// statements is a regular expression for the beginning of the statements that no longer hold.
	statements string
	// reason says what users gain.
	reason string
}

// deliberateBreaks are the only exceptions to the promise for programs. Each has its upgrade step in
// the changelog. A new release empties the table.
var deliberateBreaks = []deliberateBreak{
	{
		statements: `export: \.topics\.[\w.]+\.replicas `,
		reason:     "a topic that was created without a number of replicas goes on growing with its cluster",
	},
	{
		statements: `(restore|mirror) .*: \.topics\[\]\.settings\.(delete\.)?retention\.ms `,
		reason:     "a retention that nobody has chosen waits for readers on a copy too",
	},
	{
		statements: `acl add nobody --deny `,
		reason:     "a deny is refused while the authorizer is off, where it would stop nobody",
	},
	{
		statements: `schema register visits-value - --type avro --dry-run`,
		reason:     "a changed logical type is refused, and no consumer misreads old records",
	},
	{
		statements: `\S+/client\.Table pointer method (Get|All) `,
		reason:     "no table answers from its old state once it has stopped following",
	},
	{
		statements: `\S+/server\.Config field (FS|MetaStores|OpenHost|Timings)\b`,
		reason:     "a broker's configuration shows none of its building blocks, which change freely",
	},
	{
		statements: `\S+/server\.((LowSpace|Unhealed|Usage|Recover)Tag|Recover(Election|Request|Report)) `,
		reason:     "package server names no tagged field, which only our own commands read",
	},
	{
		statements: `a JSON field is named partial$`,
		reason:     "a broker's limits have no field that is always false",
	},
	{
		statements: `millrace queue (dead-letters|redrive) |millrace topic redrive has --to-retry-topic `,
		reason:     "group dead-letters and group redrive are the one way to a group's failed records",
	},
	{
		statements: `cluster drain 1 --dry-run exits with 0`,
		reason:     "no script that asks first goes on to stop a broker that writes need",
	},
}

// reportBroken fails for each statement about the last release that no deliberate break excuses.
func reportBroken(t *testing.T, statements []string) {
	t.Helper()
	for _, statement := range statements {
		reason, deliberate := reasonFor(statement, deliberateBreaks)
		if deliberate {
			t.Logf("no longer true, so that %s: %s", reason, statement)
		} else {
			t.Errorf("incompatible with release %s, no longer true: %s", last.name, statement)
		}
	}
}

// reasonFor returns the reason of the first break that covers a statement.
func reasonFor(statement string, breaks []deliberateBreak) (reason string, deliberate bool) {
	for _, b := range breaks {
		if regexp.MustCompile(`^(?:` + b.statements + `)`).MatchString(statement) {
			return b.reason, true
		}
	}
	return "", false
}

func TestABreakExcusesOnlyItsStatements(t *testing.T) {
	t.Parallel()
	breaks := []deliberateBreak{{statements: `topic trim |topic delete `, reason: "nothing is lost"}}

	for statement, want := range map[string]bool{
		"topic delete orders exits with 0":          true,
		"topic create orders exits with 0":          false,
		"millrace topic delete has --yes of type x": false,
	} {
		_, deliberate := reasonFor(statement, breaks)
		if deliberate != want {
			t.Errorf("%q is excused: %t, want %t", statement, deliberate, want)
		}
	}
}
