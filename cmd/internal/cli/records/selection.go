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
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/recordfilter"
)

const filterHelp = `--filter is an expression (see expr-lang.org) over topic, partition, offset, timestamp,
key, value and headers. value is decoded if it is JSON, and is text otherwise. A record on
which the expression fails, as when a field is missing, does not match and is counted in a
note. Write value?.name for a field that may be missing.`

// selection is --grep and --filter.
type selection struct {
	recordfilter.Selector
	grep, filter string
	cmd          *cobra.Command
	noted        int // the failures that a note has told of
}

func (s *selection) addFlags(c *cobra.Command) {
	s.cmd = c
	c.Flags().StringVar(&s.grep, "grep", "", "only records whose key or value has a match of this regular expression")
	c.Flags().StringVar(&s.filter, "filter", "", "only records for which this expression is true")
	// A filter that nobody sees on the command line would hide records.
	app.CommandLineOnly(c, "grep", "filter")
}

func (s *selection) given() bool { return s.Grep != nil || s.Filter != nil }

// compile checks both flags. It rejects an empty one, which is likely an unset shell variable and
// would select every record.
func (s *selection) compile(now func() time.Time) error {
	var badGrep, badFilter error
	if s.cmd.Flags().Changed("grep") {
		s.Grep, badGrep = compileRegexp("--grep", s.grep)
	}
	if s.cmd.Flags().Changed("filter") {
		var err error
		if s.Filter, err = recordfilter.Compile(s.filter, now); err != nil {
			badFilter = app.Usagef("--filter: %s", err).WithHint(filterHint(err))
		}
	}
	return errors.Join(badGrep, badFilter)
}

// takes reports whether a record is selected. Its only error is a filter that ran out of time: the
// record may match, so a group must not commit it.
func (s *selection) takes(r *client.Record) (bool, error) {
	matches, err := s.Match(r)
	if errors.Is(err, recordfilter.ErrTooSlow) {
		return false, app.Advise(fmt.Errorf("--filter stops at topic %q partition %d offset %d: %w", r.Topic, r.Partition, r.Offset, err),
			"make the expression simpler, or begin it with a cheap test, as in: key == \"alice\" && ...")
	}
	return matches, nil
}

func filterHint(err error) string {
	var mistake *recordfilter.SyntaxError
	if errors.As(err, &mistake) {
		if name, ok := strings.CutPrefix(mistake.Message, "unknown name "); ok {
			return strings.TrimSpace(app.Nearest(name, recordfilter.Names) + " a record has " + strings.Join(recordfilter.Names, ", ") +
				`; a field is value.NAME, and text needs quotes`)
		}
		if strings.HasPrefix(mistake.Rest, "-") {
			return `a name with a dash goes in brackets: headers["content-type"]`
		}
		if strings.HasPrefix(mistake.Rest, "=") {
			return "compare with ==, or with matches for a regular expression"
		}
	}
	return `an example: --filter 'key == "alice" && value.total > 100'`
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
