package recordfilter

import (
	"errors"
	"fmt"
	"regexp/syntax"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser"

	"github.com/millrace/millrace/internal/rules"
)

// stepsPerByte, times the greatest length of an expression, is the most steps of a walk over it.
const stepsPerByte = 8

var errExpands = errors.New("the expression is too complex: nest fewer of ?:, a < b < c, ranges and fields, and shorten repetitions such as x{1000}")

// parse rejects an expression whose compilation would take far more than its length suggests.
func parse(source string, limit int) (*parser.Tree, error) {
	if len(source) > limit {
		return nil, fmt.Errorf("the expression has %d bytes, and the limit is %d", len(source), limit)
	}
	text, _ := hideBigIntegers(source)
	tree, err := parser.Parse(text)
	if err != nil {
		return nil, located(source, err)
	}
	b := budget{left: stepsPerByte * limit}
	if ast.Walk(&tree.Node, &b); b.left < 0 {
		return nil, errExpands
	}
	return tree, nil
}

// budget counts the steps of a walk. The parser uses a twice in a ?: b, and b twice in a < b < c,
// so each level of those doubles them.
type budget struct {
	left     int
	printing bool
}

// Visit implements ast.Visitor. Nothing stops a walk, so once the budget is spent it removes each
// node that it leaves, and the walk finds nothing to repeat.
func (b *budget) Visit(node *ast.Node) {
	if b.left--; b.left < 0 {
		*node = nil
		return
	}
	switch n := (*node).(type) {
	case *ast.StringNode:
		b.left -= len(n.Value) / stepsPerByte
	case *ast.MemberNode: // the survey prints each one with all that is within it
		if !b.printing {
			b.printing = true
			ast.Walk(node, b)
			b.printing = false
		}
	case *ast.BinaryNode:
		if right, ok := n.Right.(*ast.BinaryNode); ok && n.Operator == "in" && right.Operator == ".." {
			ast.Walk(&n.Left, b) // the optimizer makes two comparisons of it
		} else if pattern, ok := n.Right.(*ast.StringNode); ok && n.Operator == "matches" {
			size, err := rules.PatternSize(pattern.Value, rules.MaxSearchSize)
			if b.left -= len(pattern.Value) + size/2; err != nil && !errors.As(err, new(*syntax.Error)) { // the compiler locates those
				b.left = -1
			}
		}
	}
}

// checkPattern returns its argument, a regular expression that was not known at the compilation.
func checkPattern(args ...any) (any, error) {
	text, _ := args[0].(string)
	if _, err := rules.PatternSize(text, rules.MaxSearchSize); err != nil {
		return nil, fmt.Errorf("the pattern of matches: %w", err)
	}
	return args[0], nil
}
