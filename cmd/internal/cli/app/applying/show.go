package applying

import (
	"fmt"
	"io"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/system/plan"
)

// WriteChanges writes a line for each change, or for each of its details.
func WriteChanges(w io.Writer, changes []plan.Change) {
	for _, change := range changes {
		details := change.Details
		if len(details) == 0 {
			details = []plan.Detail{{}}
		}

		for _, detail := range details {
			line := fmt.Sprintf("%s  %s %s", change.Action, change.Kind, change.Name)
			if detail.Text != "" {
				line += "  " + detail.Text
			}
			if detail.Warning != "" {
				line += "  (" + detail.Warning + ")"
			}
			fmt.Fprintln(w, app.Escape(line))
		}
	}
}

// writeProgress says how far an apply has come before it failed.
func writeProgress(w io.Writer, changes []plan.Change, done []bool) {
	var remaining []plan.Change
	for i, change := range changes {
		if !done[i] {
			remaining = append(remaining, change)
		}
	}

	all := app.Count(len(changes), "change")
	if len(remaining) == 0 {
		// Only the comparison after the changes has failed.
		fmt.Fprintf(w, "made %s\n", all)
		return
	}
	fmt.Fprintf(w, "made %d of %s; these remain:\n", len(changes)-len(remaining), all)
	WriteChanges(w, remaining)
}

// WriteNotes writes the notes of a plan to standard error.
func WriteNotes(a *app.App, p *plan.Plan) {
	for _, note := range p.Notes {
		a.Notef("%s", note)
	}
}
