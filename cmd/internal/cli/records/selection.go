package records

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/rules"
)

const filterHelp = `--filter is an expression (see expr-lang.org) over topic, partition, offset, timestamp,
key, value and headers. value is decoded if it is JSON, and is text otherwise. A record on
which the expression fails, as when a field is missing, does not match and is counted in a
note. Write value?.name for a field that may be missing.

Compare times as in timestamp > now() - duration("1h"), or with date("2026-11-01T14:30:00Z"),
which is UTC if it has no zone. Integers of any size compare exactly, but arithmetic has 64 bits.
Protobuf's 64-bit integers are text. An expression has at most 4,096 bytes, and for each record a
million values (more for a large one) and one second. uniq is not available.`

// undecodableHint is the advice about a record whose schema cannot be had.
const undecodableHint = "see whether you can list the schemas with millrace schema list, or search the stored bytes with --raw"

// selection is --grep and --filter.
type selection struct {
	recordfilter.Selector
	grep, filter string
	cmd          *cobra.Command

	// How many of Failures and of OnlyInHeaders a note has told of.
	noted, notedInHeaders int
}

func (s *selection) addFlags(c *cobra.Command) {
	s.cmd = c
	c.Flags().StringVar(&s.grep, "grep", "", "only records whose key or value has a match of this regular expression")
	c.Flags().StringVar(&s.filter, "filter", "", "only records for which this expression is true")
	// A filter that nobody sees on the command line would hide records.
	app.CommandLineOnly(c, "grep", "filter")
}

// addHeadersFlag adds --grep-headers. redrive lacks it, since the selection that it stores with its
// progress has no field for that.
func (s *selection) addHeadersFlag(c *cobra.Command) {
	c.Flags().BoolVar(&s.GrepHeaders, "grep-headers", false, "with --grep: search the names and values of headers too")
	app.CommandLineOnly(c, "grep-headers")
}

func (s *selection) given() bool { return s.Grep != nil || s.Filter != nil }

// compile checks both flags. It rejects an empty one, which is likely an unset shell variable and
// would select every record.
func (s *selection) compile(now func() time.Time) error {
	var badGrep, badFilter error
	if s.cmd.Flags().Changed("grep") {
		s.Grep, badGrep = compileRegexp("--grep", s.grep)
	} else if s.GrepHeaders {
		badGrep = app.Usagef("--grep-headers needs --grep").WithHint("write: --grep PATTERN --grep-headers")
	}
	if s.cmd.Flags().Changed("filter") {
		var err error
		if s.Filter, err = recordfilter.Compile(s.filter, now); err != nil {
			badFilter = app.Usagef("--filter: %s", err).WithHint(filterHint(err))
		}
	}
	return errors.Join(badGrep, badFilter)
}

// noteZones tells the user of the filter's times that have no zone.
func (s *selection) noteZones(a *app.App) {
	if s.Filter == nil {
		return
	}
	for _, text := range s.Filter.ZonelessTimes() {
		a.NoteZone("--filter", text)
	}
}

// takes reports whether a record is selected, as [recordfilter.Selector.MatchDecoded] does. Its only error
// is a filter that ran out of time: the record may match, so a group must not commit it.
func (s *selection) takes(r, earlier *client.Record) (bool, error) {
	matches, err := s.MatchDecoded(r, earlier)
	if errors.Is(err, recordfilter.ErrTooSlow) {
		return false, app.Advise(fmt.Errorf("--filter stops at topic %q partition %d offset %d: %w", r.Topic, r.Partition, r.Offset, err),
			"make the expression simpler, or begin it with a cheap test, as in: key == \"alice\" && ...")
	}
	return matches, nil
}

// filterHint says what to write in place of an expression that does not compile.
func filterHint(err error) string {
	hint := recordfilter.Hint(err)
	if hint == "" {
		return `an example: --filter 'key == "alice" && value.total > 100'`
	}

	if mistake, ok := errors.AsType[*recordfilter.SyntaxError](err); ok {
		if name, unknown := strings.CutPrefix(mistake.Message, "unknown name "); unknown {
			return strings.TrimSpace(app.Nearest(name, recordfilter.Names) + " " + hint)
		}
	}
	return hint
}

// compileRegexp compiles the regular expression of a flag.
func compileRegexp(flag, source string) (*regexp.Regexp, error) {
	if source == "" {
		return nil, app.Usagef("%s: the regular expression is empty", flag)
	}
	compiled, err := rules.CompileSearch(source)
	var mistake *syntax.Error
	if errors.As(err, &mistake) {
		return nil, app.Usagef("%s '%s': %s: %s", flag, source, mistake.Code, mistake.Expr).
			WithHint(`it is a regular expression (RE2): .* is any text, and \ makes the next character plain`)
	} else if err != nil {
		return nil, app.Usagef("%s: %s", flag, err).WithHint("make it simpler, such as with + in the place of {1000}")
	}
	return compiled, nil
}

// noteFailures tells on how many records the filter has failed, if that is news.
func (s *selection) noteFailures(a *app.App) {
	if s.Failures > s.noted {
		s.noted = s.Failures
		a.Notef("--filter failed on %s, which did not match; %s %v", app.Count(s.Failures, "record"), app.Plural(s.Failures, "it is", "the first is"), s.FirstFailure)
	}
}

// noteHeaders tells how many records --grep has left out although a header matches, if that is news.
func (s *selection) noteHeaders(a *app.App) {
	if s.OnlyInHeaders == s.notedInHeaders {
		return
	}
	s.notedInHeaders = s.OnlyInHeaders

	remedy := "add --grep-headers"
	if s.cmd.Flags().Lookup("grep-headers") == nil {
		remedy = "use --filter " + app.ShellWord(fmt.Sprintf("any(values(headers), # matches %q)", s.grep))
	}
	a.Notef("--grep searches keys and values, and left out %s with a match only in a header; to search headers, %s",
		app.Count(s.OnlyInHeaders, "record"), remedy)
}

// noteAll tells why records were left out that the user may have wanted.
func (s *selection) noteAll(a *app.App) {
	s.noteFailures(a)
	s.noteHeaders(a)
}

// noteFirst is noteAll while reading goes on: it gives each note once. Without them, a search that
// is wrong for every record looks like a quiet topic.
func (s *selection) noteFirst(a *app.App) {
	if s.noted == 0 {
		s.noteFailures(a)
	}
	if s.notedInHeaders == 0 {
		s.noteHeaders(a)
	}
}
