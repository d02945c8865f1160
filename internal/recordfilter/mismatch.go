package recordfilter

import (
	"fmt"
	"strconv"

	"github.com/expr-lang/expr/ast"
)

// A number never equals a text, so value.id == 7 is false for {"id":"7"}, which is how JSON has
// Protobuf's 64-bit integers. That is no failure, but it is likely a mistake, and so it is noticed.

const noticeFunc = "notice mismatch"

// Mismatch describes how the last Match has compared a number with the text of one by == or !=. It is
// empty if it has not.
func (f *Filter) Mismatch() string { return f.mismatch }

// noticeMismatches has the operand of an equality watched, if the other one is a literal.
func (r *rewriter) noticeMismatches(n *ast.BinaryNode) {
	watch := func(operand *ast.Node, other ast.Node) {
		// By now a field is a call, or a chain if it may be missing.
		switch (*operand).(type) {
		case *ast.CallNode, *ast.ChainNode:
		default:
			return
		}

		switch literal := other.(type) {
		case *ast.IntegerNode:
			*operand = r.call(noticeFunc, *operand, &ast.IntegerNode{Value: literal.Value})
		case *ast.StringNode:
			*operand = r.call(noticeFunc, *operand, &ast.StringNode{Value: literal.Value})
		}
	}

	watch(&n.Left, n.Right)
	watch(&n.Right, n.Left)
}

// notice takes an operand and the literal with which it is compared, and returns the operand.
func (f *Filter) notice(args ...any) (any, error) {
	operand, literal := args[0], args[1]
	switch {
	case f.mismatch != "":
	case kind(literal) == "a number" && isTextOfNumber(operand):
		f.mismatch = fmt.Sprintf("the record has the text %.40q, so write \"%v\" in quotes", operand, literal)
	case kind(operand) == "a number" && isTextOfNumber(literal):
		f.mismatch = fmt.Sprintf("the record has the number %.40s, so write %s without quotes", fmt.Sprint(operand), literal)
	}
	return operand, nil
}

func isTextOfNumber(value any) bool {
	text, isText := value.(string)
	if !isText {
		return false
	}
	_, err := strconv.ParseFloat(text, 64)
	return err == nil
}
