// Package recordfilter selects records by an expression in the language of
// github.com/expr-lang/expr.
//
// It departs from that language in three ways. A field that is missing is a failure, not nil,
// unless the expression asks for nil. Integers of any size compare exactly. And what an expression
// may take for one record is limited.
//
// The command line and the broker share it, as they do package recordtext.
package recordfilter

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/vm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// maxLength is the most bytes of an expression.
	maxLength = 4096
	// maxValues is how many values an expression may build or visit for one record.
	maxValues = 1_000_000
	// maxCopies is how many times a record's size it may build beyond that. The machine counts each byte
	// of a text as a value, and a large record must still pass string() or toJSON(), which indents it.
	maxCopies = 8
	// maxTime is how long it may take for one record.
	maxTime = time.Second
)

// ErrTooSlow is the failure of an expression that has used up its time for a record. Unlike the
// other failures it need not happen again for the same record, so the caller should stop.
var ErrTooSlow = fmt.Errorf("it takes more than %v", maxTime)

var errTooLarge = errors.New("it builds or visits more than a million values")

// Names are what an expression can refer to.
var Names = []string{"topic", "partition", "offset", "timestamp", "key", "value", "headers"}

// declared has the types by which an expression is checked, so that key == 7 is rejected.
type declared struct {
	Topic     string            `expr:"topic"`
	Partition int               `expr:"partition"`
	Offset    int               `expr:"offset"`
	Timestamp time.Time         `expr:"timestamp"`
	Key       string            `expr:"key"`
	Value     any               `expr:"value"`
	Headers   map[string]string `expr:"headers"`
}

// variables is a record as an expression sees it. A null key, value or header is nil.
type variables struct {
	Topic     string         `expr:"topic"`
	Partition int            `expr:"partition"`
	Offset    int            `expr:"offset"`
	Timestamp time.Time      `expr:"timestamp"`
	Key       any            `expr:"key"`
	Value     any            `expr:"value"`
	Headers   map[string]any `expr:"headers"`
}

// Filter is a compiled expression. It is not for concurrent use.
type Filter struct {
	program *vm.Program
	machine vm.VM
	uses    map[string]bool // the expression's variables, functions and operators

	zoneless zonelessTimes

	// What is left for the current record.
	values   int
	deadline time.Time

	mismatch string // see Mismatch

	abandoned bool // a goroutine that ran out of time may still be using the machine
}

// SyntaxError is a mistake at a place in an expression.
type SyntaxError struct {
	Message      string
	Line, Column int    // from 1
	Rest         string // the expression from there on
}

// Error says what is wrong and where.
func (e *SyntaxError) Error() string {
	place := fmt.Sprintf("column %d", e.Column)
	if e.Line > 1 {
		place = fmt.Sprintf("line %d, %s", e.Line, place)
	}
	return fmt.Sprintf("%s, at %s: %.30s", e.Message, place, e.Rest)
}

// Compile checks an expression, in which now() asks the given clock. A mistake that has a place is
// a *SyntaxError.
func Compile(source string, now func() time.Time) (*Filter, error) {
	if strings.TrimSpace(source) == "" {
		return nil, errors.New("the expression is empty")
	}
	tree, err := parse(source, maxLength)
	if err != nil {
		return nil, err
	}

	var zoneless zonelessTimes
	ast.Walk(&tree.Node, &zoneless)
	if err := zoneless.check(now); err != nil {
		return nil, err
	}

	text, literals := hideBigIntegers(source)
	common := []expr.Option{
		expr.DisableBuiltin("uniq"), // its time is quadratic, and nothing can interrupt it
		expr.DisableBuiltin("fromJSON"),
		expr.Function("fromJSON", fromJSON, new(func(string) any)),
		expr.DisableBuiltin("date"),
		expr.Function("date", date, new(func(...any) time.Time)),
		expr.DisableBuiltin("duration"),
		expr.Function("duration", duration, new(func(string) time.Duration)),
		expr.DisableBuiltin("now"),
		expr.Function("now", func(...any) (any, error) { return now().UTC(), nil }, new(func() time.Time)),
	}
	// The first compilation only checks: the rewritten expression has lost most of its types.
	if _, err := expr.Compile(text, append(common, expr.Env(declared{}), expr.AsBool(), expr.Optimize(false))...); err != nil {
		return nil, located(source, err)
	}
	f := &Filter{zoneless: zoneless}
	found := newSurvey()
	program, err := expr.Compile(text, append(common, expr.Env(variables{}),
		expr.Patch(found), expr.Patch(&rewriter{found, literals, map[*ast.Node]bool{}}),
		expr.Function(patternFunc, checkPattern), expr.Function(clockFunc, f.checkClock), expr.Function(noticeFunc, f.notice),
		expr.Function(fieldFunc, field), expr.Function(orderFunc, order), expr.Function(spendFunc, f.spend))...)
	if err != nil {
		return nil, located(source, err)
	}
	f.program, f.uses = program, found.names
	return f, nil
}

// located puts an error of the compiler on one line.
func located(source string, err error) error {
	var at *file.Error
	if !errors.As(err, &at) {
		if kind, ok := strings.CutPrefix(err.Error(), "expected bool, but got "); ok {
			return fmt.Errorf("the expression must be true or false, but its type is %s", kind)
		}
		return err
	}
	runes := []rune(source)
	return &SyntaxError{Message: at.Message, Line: at.Line, Column: at.Column + 1, Rest: string(runes[min(at.From, len(runes)):])}
}

// UsesClock reports whether the expression calls now().
func (f *Filter) UsesClock() bool { return f.uses["now"] }

// UsesKey reports whether the expression reads the record's key.
func (f *Filter) UsesKey() bool { return f.uses["key"] || f.uses["$env"] }

// UsesValue reports whether the expression reads the record's value.
func (f *Filter) UsesValue() bool { return f.uses["value"] || f.uses["$env"] }

// Match reports whether the expression is true for the record, or why it fails on it.
func (f *Filter) Match(r *kgo.Record) (bool, error) {
	v := variables{Topic: r.Topic, Partition: int(r.Partition), Offset: int(r.Offset), Timestamp: r.Timestamp.UTC(), Key: text(r.Key)}
	if f.UsesValue() {
		v.Value = decode(r.Value)
	}
	if f.uses["headers"] || f.uses["$env"] {
		v.Headers = make(map[string]any, len(r.Headers))
		for _, h := range r.Headers {
			v.Headers[h.Key] = text(h.Value)
		}
	}
	run := f.run
	if f.uses["matches"] || f.uses["trim"] {
		run = f.runOrAbandon
	}
	result, err := run(v, len(r.Key)+len(r.Value))
	if err != nil {
		return false, failure(err)
	}
	matches, ok := result.(bool)
	if !ok {
		return false, fmt.Errorf("the result is %s, not true or false", kind(result))
	}
	return matches, nil
}

// run evaluates the expression for a record of size bytes.
func (f *Filter) run(v variables, size int) (any, error) {
	f.machine.MemoryBudget = uint(maxValues + maxCopies*size)
	f.values, f.deadline = maxValues, time.Time{}
	f.mismatch = ""
	return f.machine.Run(f.program, v)
}

// runOrAbandon is run for an expression in which one step can take as long as the product of the
// sizes of two texts. Nothing can interrupt that step, so the filter is of no use after it.
func (f *Filter) runOrAbandon(v variables, size int) (any, error) {
	if f.abandoned {
		return nil, ErrTooSlow
	}
	var result any
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = f.run(v, size)
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-time.After(maxTime):
		f.abandoned = true
		return nil, ErrTooSlow
	}
}

// failure is an error of the machine without its drawing of the place, and of a length for a note.
func failure(err error) error {
	var at *file.Error
	switch {
	case errors.Is(err, ErrTooSlow):
		return ErrTooSlow
	case !errors.As(err, &at):
		return err
	case strings.Contains(at.Message, "memory budget exceeded"):
		return errTooLarge
	}
	return fmt.Errorf("%.200s", at.Message)
}

// spend charges its argument to the record's limits, and returns it. The machine's own budget
// counts neither the turns of loops nor a list that holds the same large list many times.
func (f *Filter) spend(args ...any) (any, error) {
	if f.charge(args[0]); f.values < 0 {
		return nil, errTooLarge
	}
	return f.checkClock(args...)
}

// checkClock returns its argument while the record's time lasts.
func (f *Filter) checkClock(args ...any) (any, error) {
	if now := time.Now(); f.deadline.IsZero() {
		f.deadline = now.Add(maxTime)
	} else if now.After(f.deadline) {
		return nil, ErrTooSlow
	}
	return args[0], nil
}

func (f *Filter) charge(value any) {
	const bytesPerValue = 64
	if f.values--; f.values < 0 {
		return
	}
	switch v := value.(type) {
	case string:
		f.values -= len(v) / bytesPerValue
	case []int:
		f.values -= len(v)
	case []string:
		f.values -= len(v)
	case []any:
		for _, element := range v {
			f.charge(element)
		}
	case map[string]any:
		for _, member := range v {
			f.charge(member)
		}
	default:
		f.chargeOther(reflect.ValueOf(value))
	}
}

// chargeOther is charge for the lists and maps that functions such as groupBy and toPairs build.
func (f *Filter) chargeOther(v reflect.Value) {
	switch v.Kind() {
	case reflect.Slice, reflect.Array:
		for _, element := range v.Seq2() {
			f.charge(element.Interface())
		}
	case reflect.Map:
		for key, member := range v.Seq2() {
			f.charge(key.Interface())
			f.charge(member.Interface())
		}
	case reflect.Struct:
		if record, ok := v.Interface().(variables); ok { // $env
			f.charge([]any{record.Key, record.Value, record.Headers})
		}
	}
}
