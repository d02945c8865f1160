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

	"github.com/millrace/millrace/internal/rawjson"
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
	// untimedChecks is how many comparisons and calls it may make before that time begins. To read the
	// clock takes longer than a plain comparison, and most expressions have only a few of those.
	untimedChecks = 4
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
	decoder *decoder

	// What is known of the expression.
	uses      usage
	paths     *path
	shortcut  shortcut // may be nil
	longSteps longSteps
	zoneless  zonelessTimes

	record variables // the current one

	// What is left for the current record.
	values   int
	untimed  int
	deadline time.Time

	mismatch string // see Mismatch

	abandoned bool // a goroutine that ran out of time may still be using the machine
}

// usage says which inputs an expression has.
type usage struct {
	clock, key, value, headers bool
	record                     bool // $env, which is all variables as one value
}

func usageOf(names map[string]bool) usage {
	record := names["$env"]
	return usage{
		clock:   names["now"],
		key:     record || names["key"],
		value:   record || names["value"],
		headers: record || names["headers"],
		record:  record,
	}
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

	f := &Filter{decoder: newDecoder(), paths: findPaths(&tree.Node), zoneless: zoneless}
	ast.Walk(&tree.Node, &f.longSteps)
	if len(literals) == 0 {
		// Otherwise the tree has floats in the place of big integers.
		f.shortcut = findShortcut(tree.Node)
	}

	found := newSurvey()
	program, err := expr.Compile(text, append(common, expr.Env(variables{}),
		expr.Patch(found), expr.Patch(&rewriter{found, literals, map[*ast.Node]bool{}}),
		expr.Function(patternFunc, checkPattern), expr.Function(clockFunc, f.checkClock), expr.Function(noticeFunc, f.notice),
		expr.Function(fieldFunc, field), expr.Function(orderFunc, order), expr.Function(spendFunc, f.spend))...)
	if err != nil {
		return nil, located(source, err)
	}

	f.program = program
	f.uses = usageOf(found.names)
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
func (f *Filter) UsesClock() bool { return f.uses.clock }

// UsesKey reports whether the expression reads the record's key.
func (f *Filter) UsesKey() bool { return f.uses.key }

// UsesValue reports whether the expression reads the record's value.
func (f *Filter) UsesValue() bool { return f.uses.value }

// Match reports whether the expression is true for the record, or why it fails on it.
func (f *Filter) Match(r *kgo.Record) (bool, error) {
	if f.abandoned {
		return false, ErrTooSlow
	}
	f.mismatch = ""

	defer f.decoder.index.Release()
	isJSON := f.uses.value && f.decoder.read(r.Value)
	if isJSON && f.shortcut != nil {
		if matches, err := f.shortcut.decide(&f.decoder.index); err != errUndecided {
			return matches, err
		}
	}

	f.load(r, isJSON)
	size := len(r.Key) + len(r.Value)
	if f.longSteps.arePossible(r) {
		return f.runOrAbandon(size)
	}
	return f.run(size)
}

// load makes r the current record, with as much of it as the expression reads. If its value is JSON,
// the decoder has read it.
func (f *Filter) load(r *kgo.Record, isJSON bool) {
	v := &f.record
	v.Topic = r.Topic
	v.Partition = int(r.Partition)
	v.Offset = int(r.Offset)
	v.Timestamp = r.Timestamp.UTC()

	if f.uses.key {
		v.Key = text(r.Key)
	}
	if isJSON {
		v.Value = f.decoder.part(rawjson.Root, f.paths)
	} else if f.uses.value {
		v.Value = text(r.Value)
	}
	if f.uses.headers {
		v.Headers = make(map[string]any, len(r.Headers))
		for _, h := range r.Headers {
			v.Headers[h.Key] = text(h.Value)
		}
	}
}

// run evaluates the expression for the current record, which has size bytes.
func (f *Filter) run(size int) (bool, error) {
	f.machine.MemoryBudget = uint(maxValues + maxCopies*size)
	f.values = maxValues
	f.untimed = untimedChecks
	f.deadline = time.Time{}

	// A pointer saves a copy, but the expression must not get to see one.
	var environment any = &f.record
	if f.uses.record {
		environment = f.record
	}
	result, err := f.machine.Run(f.program, environment)
	if err != nil {
		return false, failure(err)
	}

	matches, ok := result.(bool)
	if !ok {
		return false, fmt.Errorf("the result is %s, not true or false", kind(result))
	}
	return matches, nil
}

// runOrAbandon is run for an expression in which one step can take as long as the product of the
// sizes of two texts. Nothing can interrupt that step, so the filter is of no use after it.
func (f *Filter) runOrAbandon(size int) (bool, error) {
	var matches bool
	done := make(chan error, 1)
	go func() {
		var err error
		matches, err = f.run(size)
		done <- err
	}()
	select {
	case err := <-done:
		return matches, err
	case <-time.After(maxTime):
		f.abandoned = true
		return false, ErrTooSlow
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
	return briefError(at.Message)
}

// briefError returns an error of a length for a note.
func briefError(message string) error { return fmt.Errorf("%.200s", message) }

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
	if f.untimed > 0 {
		f.untimed--
		return args[0], nil
	}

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
