package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/rules"
)

// eraseOutput is the JSON of erase.
type eraseOutput struct {
	// Erasure is null unless one has begun.
	Erasure *uint64        `json:"erasure"`
	DryRun  bool           `json:"dry_run"`
	Records int            `json:"records"`
	Topics  []erasure.Part `json:"topics"`
	// KeysNotFound says where each such key was given.
	KeysNotFound []string `json:"keys_not_found"`
	// Status is set with --wait.
	Status *eraseStatusOutput `json:"status,omitempty"`

	scope string
}

func (o *eraseOptions) newOutput(plan *erasure.Plan) eraseOutput {
	out := eraseOutput{DryRun: o.dryRun, Records: plan.Records(), Topics: plan.Parts(), KeysNotFound: []string{}, scope: plan.Scope()}
	if plan.Done.Erasure != 0 {
		out.Erasure = new(plan.Done.Erasure)
	}

	for _, i := range plan.KeysNotFound() {
		out.KeysNotFound = append(out.KeysNotFound, o.keyNames[i])
	}
	return out
}

// showPlan prints what a user must see before the question.
func (o *eraseOptions) showPlan(plan *erasure.Plan, out eraseOutput) error {
	if missing := out.KeysNotFound; len(missing) > 0 {
		o.app.Notef("no record was found for %s (%s); older copies with such a key are erased all the same",
			app.Count(len(missing), "key"), erasure.FirstFew(missing))
	}
	if unreadable := plan.Unreadable(); len(unreadable) > 0 {
		o.app.Notef("not searched for dead letters, since you may not read them: %s", erasure.FirstFew(unreadable))
	}

	switch {
	case len(out.Topics) == 0:
		return nil
	case o.app.Format == "text":
		return o.app.Print(out, out.writeTable)
	case !o.yes && !o.dryRun && o.app.Terminal:
		// Standard output has one document, which comes last.
		out.writeTable(o.app.Err)
	}
	return nil
}

func (out eraseOutput) writeTable(w io.Writer) {
	table := app.NewTable("TOPIC", ">RECORDS", "NOTE")
	for _, part := range out.Topics {
		table.Add(part.Topic, part.Records, part.Note())
	}
	table.Write(w)
}

// writeUnchanged ends the output of a dry run, or of a plan without an order.
func (out eraseOutput) writeUnchanged(w io.Writer, isEmpty bool) {
	if isEmpty {
		fmt.Fprintln(w, "no record matches; nothing was changed")
		return
	}
	app.WriteOutcome(w, true, "erase", "erased", out.scope)
}

// writeOutcome ends the output of an erasure that has begun. late counts the letters that were found after the plan.
func (out eraseOutput) writeOutcome(w io.Writer, late int) {
	if late > 0 {
		fmt.Fprintf(w, "it also covers %s since the search\n", app.Count(late, "dead letter"))
	}
	if out.Status != nil {
		out.Status.write(w)
	}
}

// waitNotes returns a function that tells why a wait lasts, once it is long, and then when the reason changes.
func waitNotes(a *app.App, what string) func(reason string) {
	const interval = 5 * time.Second
	toldAt := time.Now()
	told := ""

	return func(reason string) {
		if reason != told && time.Since(toldAt) >= interval {
			a.Notef("%s: %s", what, reason)
			told = reason
			toldAt = time.Now()
		}
	}
}

// howToFinish says what finishes an erasure that has failed before all its orders were given.
func (o *eraseOptions) howToFinish(done erasure.Done) string {
	switch {
	case done.Erasure != 0 && o.hasKeys():
		return "run the same command again; " + seeStatus(done.Erasure)
	case done.Erasure != 0:
		// The same command would no longer find the records that are erased, and so not their letters either.
		return "find what is left with millrace search --since all, and erase it with --record; " + seeStatus(done.Erasure)
	case done.Uncertain != "":
		return "see: millrace erase list; then run the same command again"
	}
	return "run the same command again"
}

func seeStatus(number uint64) string { return fmt.Sprintf("see: millrace erase status %d", number) }

// explainErasure prints an error with what was done before it, also after a signal, and returns its exit code as an
// error. goOn follows the error's own hint, and may be empty.
func explainErasure(ctx context.Context, a *app.App, err error, done, goOn string) error {
	if ctx.Err() != nil {
		a.PrintError(app.CodeInterrupted, "the command was stopped; "+done, cmp.Or(goOn, "run it again to erase"))
		return &app.Silent{Code: exitOfSignal(ctx, app.ExitInterrupted)}
	}

	code, name, hint := classifyErasure(ctx, a, err)
	hint = strings.Trim(hint+"; "+goOn, "; ")

	a.PrintError(name, fmt.Sprintf("%s; %s", app.OneLine(err), done), hint)
	return &app.Silent{Code: code}
}

// codeRefused names, for scripts, a request that cannot be carried out safely.
const codeRefused = "ERASURE_REFUSED"

// classifyErasure returns the exit code of an error, its name for scripts, and a hint.
func classifyErasure(ctx context.Context, a *app.App, err error) (code int, name, hint string) {
	if refused, ok := errors.AsType[*erasure.RefusedError](err); ok {
		if refused.NeedsWholeKeys {
			return app.ExitError, codeRefused, "add --whole-keys, which erases all records with those keys there"
		}
		return app.ExitError, codeRefused, refused.Hint
	}
	if errors.As(err, new(*rules.UnmatchedGlobError)) {
		return app.ExitError, kerr.UnknownTopicOrPartition.Message, rules.GlobHint + "; " + app.HintListTopics
	}
	if errors.Is(err, erasure.ErrChanged) {
		return app.ExitConflict, app.CodeConflict, "stop what writes that key"
	}

	if incomplete, ok := errors.AsType[*erasure.IncompleteError](err); ok {
		if len(incomplete.Denied) > 0 {
			return app.ExitUnreachable, codeIncomplete, "an erasure needs Read, Alter and Delete on each topic, its schedule and its retry topics; see: millrace acl add --help"
		}
		return app.ExitUnreachable, codeIncomplete, unfinishedHint(ctx, incomplete.Unfinished[0].Reason)
	}

	err = client.Typed(err)
	code, name = app.Classify(err)
	return code, name, a.HintFor(err)
}
