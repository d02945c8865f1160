package jsonschema

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// A few bytes such as a{1000} compile to a large program, so patterns have limits of their own.
const (
	maxPatternBytes = 8 << 10
	maxPatternsSize = 500_000 // instructions and character ranges in one schema
)

// patterns holds a schema's regular expressions. Parse adds all of them, and later compilations of
// the same schema only read.
type patterns struct {
	known       map[string]*pattern
	size        int
	lax         bool
	unsupported bool
}

type pattern struct {
	source       string
	re           *regexp.Regexp // nil if Go cannot compile it
	instructions int
}

func (p *pattern) String() string { return p.source }

func (p *pattern) MatchString(s string) bool { return p.re != nil && p.re.MatchString(s) }

// matchCost returns the visits that matching re, which may be nil, against length bytes counts as.
func matchCost(re js.Regexp, length int) int {
	if p, ok := re.(*pattern); ok {
		return int(min(1+int64(length)*int64(p.instructions)/256, 1<<30))
	}
	return 0
}

func (ps *patterns) compile(source string) (js.Regexp, error) {
	if p := ps.known[source]; p != nil {
		return p, nil
	}
	p := &pattern{source: source}
	if err := ps.build(p); isMalformed(err) && !ps.lax {
		return nil, err
	}
	ps.known[source], ps.unsupported = p, ps.unsupported || p.re == nil
	return p, nil
}

func (ps *patterns) build(p *pattern) error {
	if len(p.source) > maxPatternBytes || ps.size > maxPatternsSize {
		return nil
	}
	source := goSyntax(p.source)
	if foldsUnicode.MatchString(source) {
		return nil
	}
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return err
	}
	p.instructions = ps.measure(tree)
	if ps.size += p.instructions; ps.size <= maxPatternsSize {
		p.re, err = regexp.Compile(source)
	}
	return err
}

var (
	// foldsUnicode finds what may make Go fold the case of each character in a large range.
	foldsUnicode = regexp.MustCompile(`(?s)\(\?\w*i.*-(\\x|[^[:ascii:]])`)
	patternToken = regexp.MustCompile(`(?s)\\u[0-9a-cA-Ce-fE-F][[:xdigit:]]{3}|\\.|\[\^\]|[\[\]]`)
)

// goSyntax translates the forms of ECMAScript that Go lacks, or reads in another way.
func goSyntax(source string) string {
	const spaces = `\p{Z}\v\x{feff}\s`
	inClass := false
	return patternToken.ReplaceAllStringFunc(source, func(token string) string {
		switch {
		case strings.HasPrefix(token, `\u`) && len(token) > 2:
			return `\x{` + token[2:] + "}"
		case token == `\s` && inClass:
			return spaces
		case token == `\s`:
			return "[" + spaces + "]"
		case token == "[^]" && !inClass:
			return `(?s:.)`
		case token[0] != '\\':
			inClass = token == "["
		}
		return token
	})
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
	return 1 + instructions*max(1, tree.Min, tree.Max)
}

// isMalformed tells mistakes from the syntax that other engines have and Go lacks.
func isMalformed(err error) bool {
	e, ok := errors.AsType[*syntax.Error](err)
	return ok && (e.Code == syntax.ErrMissingParen || e.Code == syntax.ErrUnexpectedParen ||
		e.Code == syntax.ErrMissingBracket || e.Code == syntax.ErrTrailingBackslash)
}
