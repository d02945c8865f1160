package records

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/scan"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/search"
)

// codeIncomplete is the name of the error for scripts.
const codeIncomplete = "INCOMPLETE"

// print writes the matches to standard output.
func (o *searchOptions) print(ctx context.Context, s *search.Search, matches []*client.Record) error {
	// The writer keeps its first error for Flush.
	out := bufio.NewWriterSize(o.app.Out, 64<<10)

	if o.format == nil {
		writeMatchTable(ctx, out, s, matches)
	} else {
		for _, r := range matches {
			line, err := o.format(nil, s.Decode(ctx, r))
			if err != nil {
				return err
			}
			_, _ = out.Write(line)
		}
	}

	if err := out.Flush(); err != nil {
		return app.OutputFailed(err)
	}
	return nil
}

// writeMatchTable writes one line for each match, and a second for the error of a dead letter. Without
// matches it writes nothing.
func writeMatchTable(ctx context.Context, out io.Writer, s *search.Search, matches []*client.Record) {
	if len(matches) == 0 {
		return
	}

	// A longer key shifts only its own value.
	const widestKey = 40

	shown := make([]*client.Record, len(matches))
	placeWidth := len("RECORD")
	keyWidth := len("KEY")
	for i, r := range matches {
		shown[i] = s.Decode(ctx, r).Searchable()
		placeWidth = max(placeWidth, len(search.Place(r)))
		keyWidth = max(keyWidth, min(utf8.RuneCountInString(matchCell(shown[i].Key)), widestKey))
	}

	const row = "%-24s  %-*s  %-*s  %s\n"
	fmt.Fprintf(out, row, "TIME", placeWidth, "RECORD", keyWidth, "KEY", "VALUE")
	for _, r := range shown {
		fmt.Fprintf(out, row, matchTime(r.Timestamp), placeWidth, app.Escape(search.Place(r)), keyWidth, matchCell(r.Key), matchCell(r.Value))
		if failure := rules.FailureOf(r); failure != "" {
			fmt.Fprintf(out, "%24s  %s\n", "", app.Escape(cutMiddle(failure, 2*errorWidth)))
		}
	}
}

// matchCell returns a key or a value as text on one line.
func matchCell(data []byte) string {
	if len(data) == 0 {
		return "-"
	}
	return app.Escape(string(data))
}

// matchTime writes a timestamp in UTC, or the stored number if its year has not four digits.
func matchTime(t time.Time) string {
	switch shown := rules.TimestampInJSON(t).(type) {
	case time.Time:
		return shown.Format("2006-01-02T15:04:05.000Z")
	case int64:
		return fmt.Sprint(shown)
	}
	return "-"
}

// note tells what the output lacks.
func (o *searchOptions) note(s *search.Search, matches *search.Newest[*client.Record], printed int) {
	for _, note := range s.Notes() {
		o.app.Notef("%s", note)
	}

	if matches.Dropped > 0 {
		o.app.Notef("these are the newest %d of %d matches; %s", printed, int64(printed)+matches.Dropped, howToSeeDropped(matches, printed))
	}

	if printed == 0 && s.RulesOutOthers() {
		var older string
		if !s.Since.IsZero() {
			older = "; for older records, give an earlier --since, or --since all"
		}
		o.app.Notef("no match in %s%s", s.Scope(), older)
	}
}

// howToSeeDropped names the flags that would print the matches which were not kept.
func howToSeeDropped(matches *search.Newest[*client.Record], printed int) string {
	remedy := "raise -n"
	if printed != matches.Limit {
		remedy = fmt.Sprintf("no more fit %d MiB, so print all with -n 0 -f json", search.MaxBytes>>20)
	}

	until, helps := matches.NextUntil()
	if helps {
		remedy += ", or see the others with --until " + matchTime(until)
	}
	return remedy
}

// reportUnfinished prints the error of an incomplete search, and returns its exit code as an error.
func (o *searchOptions) reportUnfinished(ctx context.Context, unfinished []scan.Unfinished) error {
	if len(unfinished) == 0 {
		return nil
	}

	var reasons, hints []string
	for _, u := range unfinished {
		reasons = append(reasons, fmt.Sprintf("%s (%s)", strings.Join(u.Topics, ", "), app.OneLine(u.Reason)))

		hint := unfinishedHint(ctx, u.Reason)
		if !slices.Contains(hints, hint) {
			hints = append(hints, hint)
		}
	}
	o.app.PrintError(codeIncomplete, "the search is incomplete in "+strings.Join(reasons, "; "), strings.Join(hints, "; "))
	return &app.Silent{Code: exitOfSignal(ctx, app.ExitUnreachable)}
}

// exitOfSignal returns the exit code for the signal that has ended ctx, or otherwise.
func exitOfSignal(ctx context.Context, otherwise int) int {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, app.ErrInterrupted):
		return app.ExitInterrupted
	case errors.Is(cause, app.ErrHangup):
		return app.ExitHangup
	case errors.Is(cause, syscall.EPIPE):
		return app.ExitBrokenPipe
	}
	return otherwise
}

// unfinishedHint says what to do about one reason for an incomplete search.
func unfinishedHint(ctx context.Context, reason error) string {
	switch {
	case errors.Is(reason, errMaxTime):
		return "raise --max-time, or read less with globs or --since"
	case errors.Is(reason, context.Cause(ctx)):
		return "to finish sooner, read less with globs or --since"
	case errors.Is(reason, recordfilter.ErrTooSlow):
		return "make the filter simpler, or add --key or --text, which are tested first"
	case errors.Is(reason, search.ErrTooManyPending):
		return "narrow the search with another condition"
	case errors.Is(reason, search.ErrNoRoom):
		return "search a shorter time, or set TMPDIR to a disk with more room"
	case errors.Is(reason, scan.ErrDeleted):
		return "what was deleted is gone; another search covers what is there now"
	case errors.Is(reason, schemas.ErrNoRegistry):
		return "name the registry with --registry URL, or search the stored bytes with --raw"
	case errors.As(reason, new(*search.SchemaError)):
		return undecodableHint
	}
	return "search again; if that fails too, see: millrace cluster health"
}
