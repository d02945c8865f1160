// Package recordfilter selects records by an expression in the language of
// github.com/expr-lang/expr.
//
// It keeps the names of release 0.3.0, and is not for programs. The command line and the broker use
// internal/recordfilter, which does the work.
package recordfilter

import (
	"errors"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/recordfilter"
)

// ErrTooSlow is the failure of an expression that has used up its time for a record. Unlike the
// other failures it need not happen again for the same record, so the caller should stop.
var ErrTooSlow = recordfilter.ErrTooSlow

// Names are what an expression can refer to.
var Names = recordfilter.Names

// SyntaxError is a mistake at a place in an expression.
type SyntaxError struct {
	Message      string
	Line, Column int    // from 1
	Rest         string // the expression from there on
}

// Error says what is wrong and where.
func (e *SyntaxError) Error() string { return (*recordfilter.SyntaxError)(e).Error() }

// Filter is a compiled expression. It is not for concurrent use.
type Filter struct{ compiled *recordfilter.Filter }

// Compile checks an expression, in which now() asks the given clock. A mistake that has a place is
// a *SyntaxError.
func Compile(source string, now func() time.Time) (*Filter, error) {
	return converted(recordfilter.Compile(source, now))
}

// CompileRestricted is Compile for a broker, which runs the expressions of strangers. It accepts only
// those whose time and memory are linear in the size of a record.
func CompileRestricted(source string, now func() time.Time) (*Filter, error) {
	return converted(recordfilter.CompileRestricted(source, now))
}

// converted returns the results of compiling in this package's types.
func converted(compiled *recordfilter.Filter, err error) (*Filter, error) {
	if mistake, ok := errors.AsType[*recordfilter.SyntaxError](err); ok {
		return nil, (*SyntaxError)(mistake)
	}
	if err != nil {
		return nil, err
	}
	return &Filter{compiled: compiled}, nil
}

// UsesClock reports whether the expression calls now().
func (f *Filter) UsesClock() bool { return f.compiled.UsesClock() }

// Match reports whether the expression is true for the record, or why it fails on it.
func (f *Filter) Match(r *kgo.Record) (bool, error) { return f.compiled.Match(r) }

// Selector takes the records that match a regular expression and a filter, either of which may be
// nil. It counts those on which the filter fails, but for ErrTooSlow.
type Selector struct {
	Grep   *regexp.Regexp // for the key or the value
	Filter *Filter

	Failures     int
	FirstFailure error // with the record's place
}

// Match reports whether the record is taken. A record on which the filter fails is not, and the
// error says why.
func (s *Selector) Match(r *kgo.Record) (bool, error) {
	selector := recordfilter.Selector{Grep: s.Grep, Failures: s.Failures, FirstFailure: s.FirstFailure}
	if s.Filter != nil {
		selector.Filter = s.Filter.compiled
	}

	matches, err := selector.Match(r)
	s.Failures = selector.Failures
	s.FirstFailure = selector.FirstFailure
	return matches, err
}
