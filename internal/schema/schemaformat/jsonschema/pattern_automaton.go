package jsonschema

import (
	"regexp/syntax"
	"slices"
	"sync"
	"unicode/utf8"
)

// automaton matches a pattern with look-arounds or large repeats, and counts its steps.
//
// Like package regexp it follows all paths at once and never backtracks, so its time is linear in
// the text. A look-around has a pass of its own, which finds all positions at which it holds: a
// look-behind reads the text forward and a look-ahead backward, and each holds where a match ends.
type automaton struct {
	program []syntax.Inst
	passes  []pass    // inner look-arounds before outer ones, and last the whole pattern
	runs    sync.Pool // of *run
}

// pass is one reading of the text.
type pass struct {
	start    uint32 // the first instruction
	backward bool
	negated  bool // the look-around holds where there is no match
}

// instLookaround continues if the look-around holds whose pass is in Arg. The automaton has no
// captures, so their code is free.
const instLookaround = syntax.InstCapture

// matchInst is the index of the instruction at which every pass ends.
const matchInst = 0

var anyCharacter, anyButNewline = []rune{0, utf8.MaxRune}, []rune{0, '\n' - 1, '\n' + 1, utf8.MaxRune}

var emptyWidths = map[syntax.Op]syntax.EmptyOp{
	syntax.OpBeginLine:      syntax.EmptyBeginLine,
	syntax.OpEndLine:        syntax.EmptyEndLine,
	syntax.OpBeginText:      syntax.EmptyBeginText,
	syntax.OpEndText:        syntax.EmptyEndText,
	syntax.OpWordBoundary:   syntax.EmptyWordBoundary,
	syntax.OpNoWordBoundary: syntax.EmptyNoWordBoundary,
}

// newAutomaton compiles the tree of a marked translation.
func newAutomaton(tree *syntax.Regexp) *automaton {
	b := builder{automaton: &automaton{}, passOf: map[*syntax.Regexp]uint32{}}
	b.add(syntax.Inst{Op: syntax.InstMatch})
	start := b.emit(tree, matchInst, false)
	b.passes = append(b.passes, pass{start: start})
	return b.automaton
}

// builder compiles a tree from its end to its start, so each instruction knows its successor.
type builder struct {
	*automaton
	passOf map[*syntax.Regexp]uint32 // so that the copies of a repeated look-around share a pass
}

func (b *builder) add(inst syntax.Inst) uint32 {
	b.program = append(b.program, inst)
	return uint32(len(b.program) - 1)
}

func (b *builder) either(first, second uint32) uint32 {
	return b.add(syntax.Inst{Op: syntax.InstAlt, Out: first, Arg: second})
}

// emit adds instructions that match tree and continue at next, and returns the first of them.
func (b *builder) emit(tree *syntax.Regexp, next uint32, backward bool) uint32 {
	switch tree.Op {
	case syntax.OpEmptyMatch:
		return next
	case syntax.OpNoMatch:
		return b.add(syntax.Inst{Op: syntax.InstFail})
	case syntax.OpCharClass:
		return b.add(syntax.Inst{Op: syntax.InstRune, Rune: tree.Rune, Out: next})
	case syntax.OpAnyChar:
		return b.add(syntax.Inst{Op: syntax.InstRune, Rune: anyCharacter, Out: next})
	case syntax.OpAnyCharNotNL:
		return b.add(syntax.Inst{Op: syntax.InstRune, Rune: anyButNewline, Out: next})

	case syntax.OpLiteral:
		folds := uint32(tree.Flags & syntax.FoldCase)
		for _, r := range lastFirst(tree.Rune, backward) {
			next = b.add(syntax.Inst{Op: syntax.InstRune, Rune: []rune{r}, Arg: folds, Out: next})
		}
		return next
	case syntax.OpConcat:
		for _, sub := range lastFirst(tree.Sub, backward) {
			next = b.emit(sub, next, backward)
		}
		return next
	case syntax.OpAlternate:
		start := b.emit(tree.Sub[0], next, backward)
		for _, sub := range tree.Sub[1:] {
			start = b.either(start, b.emit(sub, next, backward))
		}
		return start

	case syntax.OpQuest:
		return b.repeat(tree.Sub[0], 0, 1, next, backward)
	case syntax.OpStar:
		return b.repeat(tree.Sub[0], 0, -1, next, backward)
	case syntax.OpPlus:
		return b.loop(tree.Sub[0], next, backward)
	case syntax.OpCapture:
		if least, most, isRepeat := repeatOf(tree); isRepeat {
			return b.repeat(tree.Sub[0], least, most, next, backward)
		}
		return b.add(syntax.Inst{Op: instLookaround, Arg: b.lookaround(tree), Out: next})
	}
	return b.add(syntax.Inst{Op: syntax.InstEmptyWidth, Arg: uint32(emptyWidths[tree.Op]), Out: next})
}

// lastFirst returns the parts of a sequence, beginning with the one that a pass reads last.
func lastFirst[T any](parts []T, backward bool) []T {
	if backward {
		return parts
	}
	reversed := slices.Clone(parts)
	slices.Reverse(reversed)
	return reversed
}

// repeat emits from least to most copies of tree, or any number from least if most is -1.
func (b *builder) repeat(tree *syntax.Regexp, least, most int, next uint32, backward bool) uint32 {
	start := next
	switch {
	case most < 0 && least == 0:
		return b.either(b.loop(tree, next, backward), next)
	case most < 0:
		start = b.loop(tree, next, backward)
		least--
	default:
		// Each optional copy can skip all later ones, so few paths are open at a time.
		for range most - least {
			start = b.either(b.emit(tree, start, backward), next)
		}
	}

	for range least {
		start = b.emit(tree, start, backward)
	}
	return start
}

// loop emits one copy of tree that matches once or more.
func (b *builder) loop(tree *syntax.Regexp, next uint32, backward bool) uint32 {
	again := b.either(matchInst, next)
	start := b.emit(tree, again, backward)
	b.program[again].Out = start
	return start
}

// lookaround returns the index of the pass for a marked look-around.
func (b *builder) lookaround(tree *syntax.Regexp) uint32 {
	if index, known := b.passOf[tree]; known {
		return index
	}

	p := pass{
		backward: tree.Name == markAhead || tree.Name == markNotAhead,
		negated:  tree.Name == markNotAhead || tree.Name == markNotBehind,
	}
	p.start = b.emit(tree.Sub[0], matchInst, p.backward)
	b.passOf[tree] = uint32(len(b.passes))
	b.passes = append(b.passes, p)
	return b.passOf[tree]
}

// run is the state of one match.
type run struct {
	*automaton
	steps int64

	ends    [][]uint64 // for each pass, a bit for each position at which a match ends
	reached []uint64   // for each instruction, the last round in which a path came to it
	round   uint64     // counts the positions that were read, also in earlier matches
	open    []uint32   // the instructions to follow at the current position
	waiting []uint32   // those that need the next character
}

// match reports whether text has a match, and the steps taken. It gives up beyond maxSteps.
func (a *automaton) match(text []byte, maxSteps int64) (matched bool, steps int64) {
	r, _ := a.runs.Get().(*run)
	if r == nil {
		r = &run{automaton: a, ends: make([][]uint64, len(a.passes)), reached: make([]uint64, len(a.program))}
	}
	defer a.runs.Put(r)

	r.steps = 0
	for i := range a.passes {
		matched = r.read(i, text, maxSteps)
		if r.steps > maxSteps {
			return false, r.steps
		}
	}
	return matched, r.steps
}

// read makes one pass over text, and reports whether a match ends anywhere.
func (r *run) read(index int, text []byte, maxSteps int64) (matched bool) {
	p := r.passes[index]
	isLast := index == len(r.passes)-1
	r.ends[index] = append(r.ends[index][:0], make([]uint64, len(text)/64+1)...)
	r.open = r.open[:0]

	at := 0
	if p.backward {
		at = len(text)
	}
	for r.steps <= maxSteps {
		before, after := neighbours(text, at)
		r.open = append(r.open, p.start) // a match may begin anywhere
		if r.follow(at, syntax.EmptyOpContext(before, after)) {
			r.ends[index][at/64] |= 1 << (at % 64)
			matched = true
		}

		character, direction := after, 1
		if p.backward {
			character, direction = before, -1
		}
		if character < 0 || matched && isLast {
			break
		}
		r.consume(character)
		at += direction * utf8.RuneLen(character)
	}
	return matched
}

// neighbours returns the characters around a position in valid UTF-8, and -1 at an end.
func neighbours(text []byte, at int) (before, after rune) {
	before, after = -1, -1
	if at > 0 {
		before, _ = utf8.DecodeLastRune(text[:at])
	}
	if at < len(text) {
		after, _ = utf8.DecodeRune(text[at:])
	}
	return before, after
}

// follow takes all open paths as far as they go without a character, and reports whether one matches.
func (r *run) follow(at int, context syntax.EmptyOp) (matched bool) {
	r.round++
	r.waiting = r.waiting[:0]

	for len(r.open) > 0 {
		index := r.open[len(r.open)-1]
		r.open = r.open[:len(r.open)-1]
		if r.reached[index] == r.round {
			continue
		}
		r.reached[index] = r.round
		r.steps++

		switch inst := &r.program[index]; inst.Op {
		case syntax.InstMatch:
			matched = true
		case syntax.InstRune:
			r.waiting = append(r.waiting, index)
		case syntax.InstAlt:
			r.open = append(r.open, inst.Out, inst.Arg)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(inst.Arg)&context != 0 {
				r.open = append(r.open, inst.Out)
			}
		case instLookaround:
			found := r.ends[inst.Arg][at/64]&(1<<(at%64)) != 0
			if found != r.passes[inst.Arg].negated {
				r.open = append(r.open, inst.Out)
			}
		}
	}
	return matched
}

// consume opens the paths that go on with a character.
func (r *run) consume(character rune) {
	for _, index := range r.waiting {
		if inst := &r.program[index]; inst.MatchRune(character) {
			r.open = append(r.open, inst.Out)
		}
	}
}
