package jsonschema

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"regexp/syntax"
	"unicode/utf8"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// A few bytes such as a{1000} compile to a large program, so patterns have limits of their own.
	maxPatternBytes = 8 << 10
	maxPatternsSize = 500_000 // instructions and character ranges in one schema

	// stepsPerVisit is how many instructions, each run on one character, count as a visit.
	stepsPerVisit = 256
	// Package regexp does not count its steps, so a match is charged for its worst case. For a
	// larger program than this, that would exhaust the budget of a valid record.
	maxRegexpInstructions = 4 * stepsPerVisit
)

var errPatternSize = errors.New("it is too large, alone or with the schema's other patterns")

// patterns holds a schema's regular expressions. Parse adds all of them, and later compilations of
// the same schema only read.
type patterns struct {
	known map[string]*pattern
	size  int
}

// pattern is a regular expression. Exactly one of re, automaton and fault is set.
type pattern struct {
	source       string
	instructions int

	re        *regexp.Regexp
	automaton *automaton // for look-arounds and large repeats, which package regexp lacks
	fault     error      // why it cannot be checked
}

func (p *pattern) String() string { return p.source }

// MatchString matches without a limit. A caller charges matchCost first.
func (p *pattern) MatchString(text string) bool {
	matched, _ := p.match([]byte(text), math.MaxInt32)
	return matched
}

// match reports whether text has a match, and the visits that this counts as. If they are more than
// maxVisits, it has given up.
func (p *pattern) match(text []byte, maxVisits int) (matched bool, visits int) {
	if p.automaton != nil && utf8.Valid(text) {
		matched, steps := p.automaton.match(text, int64(maxVisits)*stepsPerVisit)
		return matched, 1 + int(steps/stepsPerVisit)
	}

	visits = matchCost(p, len(text))
	return p.re != nil && visits <= maxVisits && p.re.Match(text), visits
}

// matchCost returns the most visits that matching re against length bytes can count as.
func matchCost(re js.Regexp, length int) int {
	return int(min(1+int64(length)*int64(re.(*pattern).instructions)/stepsPerVisit, 1<<30))
}

// finding returns why the pattern cannot be checked, or nil if it can.
func (p *pattern) finding() *finding {
	if p.fault == nil {
		return nil
	}

	e, isSyntax := errors.AsType[*syntax.Error](p.fault)
	if !isSyntax {
		return &finding{effect: gap, why: p.fault.Error()}
	}
	switch e.Code {
	case syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrMissingBracket, syntax.ErrTrailingBackslash:
		return &finding{effect: gap, mistake: true, why: fmt.Sprintf("the pattern is malformed (%s)", e.Code)}
	}
	// Other engines may have this syntax.
	return &finding{effect: gap, why: fmt.Sprintf("the syntax %.40q is not supported", e.Expr)}
}

// compile returns the pattern of a source, which may have a fault.
func (ps *patterns) compile(source string) *pattern {
	if p := ps.known[source]; p != nil {
		return p
	}

	p := &pattern{source: source}
	p.fault = ps.build(p)
	ps.known[source] = p
	return p
}

// build gives p the engine that can match it.
func (ps *patterns) build(p *pattern) error {
	if len(p.source) > maxPatternBytes || ps.size > maxPatternsSize {
		return errPatternSize
	}
	translated, err := translate(p.source)
	if err != nil {
		return err
	}
	tree, err := syntax.Parse(translated.marked, syntax.Perl)
	if err != nil {
		return err
	}

	instructions := ps.measure(tree)
	if ps.size+instructions > maxPatternsSize {
		return errPatternSize
	}
	ps.size += instructions
	p.instructions = instructions

	if instructions <= maxRegexpInstructions {
		p.re, err = regexp.Compile(translated.plain)
		if err == nil {
			return nil
		}
	}
	p.automaton = newAutomaton(tree)
	return nil
}

// measure estimates the instructions of tree, and adds its character ranges to the size.
func (ps *patterns) measure(tree *syntax.Regexp) int {
	ps.size += len(tree.Rune) / 2
	if tree.Op == syntax.OpLiteral {
		return len(tree.Rune)
	}

	instructions := 0
	for _, sub := range tree.Sub {
		instructions += ps.measure(sub)
	}
	copies := 1
	if least, most, isRepeat := repeatOf(tree); isRepeat {
		copies = max(1, least, most)
	}
	return int(min(1+int64(instructions)*int64(copies), maxPatternsSize+1))
}
