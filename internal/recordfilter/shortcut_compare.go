package recordfilter

import (
	"bytes"
	"cmp"
	"math"
	"strconv"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/internal/rawjson"
)

// comparison is the shortcut for a field, an operator and a literal.
type comparison struct {
	field []step
	// operator is empty for a field that stands alone, and so must be true or false.
	operator string
	// literals has one, or for "in" any number. Each is nil, a bool, an int, a float64, or a text as []byte.
	literals []any
}

// mirrored has the operator that means the same with the operands swapped.
var mirrored = map[string]string{"==": "==", "!=": "!=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}

// findComparison returns nil for any other expression.
func (f *shortcutFinder) findComparison(node ast.Node) shortcut {
	n, isBinary := node.(*ast.BinaryNode)
	if !isBinary {
		return f.newComparison(node, "")
	}

	switch n.Operator {
	case "in":
		if list, isList := n.Right.(*ast.ArrayNode); isList {
			return f.newComparison(n.Left, n.Operator, list.Nodes...)
		}
	case "contains", "startsWith", "endsWith":
		return f.newComparison(n.Left, n.Operator, n.Right)
	case "==", "!=", "<", "<=", ">", ">=":
		if _, isLiteral := literalOf(n.Left); isLiteral {
			return f.newComparison(n.Right, mirrored[n.Operator], n.Left)
		}
		return f.newComparison(n.Left, n.Operator, n.Right)
	}
	return nil
}

func (f *shortcutFinder) newComparison(field ast.Node, operator string, operands ...ast.Node) shortcut {
	if chain, isChain := field.(*ast.ChainNode); isChain {
		field = chain.Node
	}
	steps, isField := f.findSteps(field)
	if !isField || len(steps) == 0 {
		return nil
	}

	c := &comparison{field: steps, operator: operator}
	for _, operand := range operands {
		literal, isLiteral := literalOf(operand)
		if !isLiteral {
			return nil
		}
		c.literals = append(c.literals, literal)
	}
	return c
}

func literalOf(node ast.Node) (literal any, ok bool) {
	switch n := node.(type) {
	case *ast.NilNode:
		return nil, true
	case *ast.BoolNode:
		return n.Value, true
	case *ast.IntegerNode:
		return n.Value, true
	case *ast.FloatNode:
		return n.Value, true
	case *ast.StringNode:
		return []byte(n.Value), true

	case *ast.UnaryNode:
		switch magnitude := n.Node.(type) {
		case *ast.IntegerNode:
			return -magnitude.Value, n.Operator == "-"
		case *ast.FloatNode:
			return -magnitude.Value, n.Operator == "-"
		}
	}
	return nil, false
}

// operand is the value of a field. A missing one that counts as nil has the kind Null.
type operand struct {
	kind rawjson.Kind
	text []byte // the content of a string, or the digits of a number
}

func operandOf(x *rawjson.Index, value rawjson.Token) operand {
	if value == rawjson.None {
		return operand{kind: rawjson.Null}
	}

	kind := x.Kind(value)
	if kind == rawjson.String || kind == rawjson.EscapedString {
		return operand{rawjson.String, x.Text(value)}
	}
	return operand{kind, x.Bytes(value)}
}

// isShortNumber reports whether the operand is a number that may be parsed once for each literal of a list.
func (a operand) isShortNumber() bool {
	const maxDigits = 32

	isNumber := a.kind == rawjson.Integer || a.kind == rawjson.Decimal || a.kind == rawjson.Scientific
	return isNumber && len(a.text) <= maxDigits
}

func (c *comparison) decide(x *rawjson.Index) (bool, error) {
	value, err := follow(x, c.field)
	if err != nil {
		return false, err
	}

	holds, isDecided := c.holdsFor(operandOf(x, value))
	if !isDecided {
		return false, errUndecided
	}
	return holds, nil
}

func (c *comparison) holdsFor(a operand) (holds, isDecided bool) {
	switch c.operator {
	case "":
		return a.kind == rawjson.True, a.kind == rawjson.True || a.kind == rawjson.False
	case "==", "in":
		return a.isAmong(c.literals)
	case "!=":
		isEqual, isDecided := a.isAmong(c.literals)
		return !isEqual, isDecided
	case "contains":
		return a.hasPart(c.literals[0], bytes.Contains)
	case "startsWith":
		return a.hasPart(c.literals[0], bytes.HasPrefix)
	case "endsWith":
		return a.hasPart(c.literals[0], bytes.HasSuffix)
	}

	sign, isDecided := a.compare(c.literals[0])
	switch c.operator {
	case "<":
		return sign < 0, isDecided
	case "<=":
		return sign <= 0, isDecided
	case ">":
		return sign > 0, isDecided
	}
	return sign >= 0, isDecided
}

func (a operand) hasPart(literal any, has func(text, part []byte) bool) (holds, isDecided bool) {
	part, isText := literal.([]byte)
	if !isText || a.kind != rawjson.String {
		return false, false
	}
	return has(a.text, part), true
}

func (a operand) isAmong(literals []any) (holds, isDecided bool) {
	for _, literal := range literals {
		isEqual, isDecided := a.equals(literal)
		if isEqual || !isDecided {
			return isEqual, isDecided
		}
	}
	return false, true
}

func (a operand) equals(literal any) (holds, isDecided bool) {
	switch literal := literal.(type) {
	case nil:
		return a.kind == rawjson.Null, true
	case bool:
		return literal && a.kind == rawjson.True || !literal && a.kind == rawjson.False, true
	}

	if a.kind == rawjson.Null {
		return false, true
	}
	sign, isDecided := a.compare(literal)
	return sign == 0, isDecided
}

// compare orders two texts or two numbers. It leaves a text and a number to the machine, which may notice a mismatch.
func (a operand) compare(literal any) (sign int, isDecided bool) {
	switch literal := literal.(type) {
	case []byte:
		return bytes.Compare(a.text, literal), a.kind == rawjson.String

	case int:
		if a.kind == rawjson.Integer && a.isShortNumber() {
			n, err := strconv.Atoi(string(a.text))
			return cmp.Compare(n, literal), err == nil
		}
		return a.compareFloat(float64(literal))

	case float64:
		return a.compareFloat(literal)
	}
	return 0, false
}

// compareFloat orders two numbers as floats, unless they are so large that a float may have rounded an integer.
func (a operand) compareFloat(literal float64) (sign int, isDecided bool) {
	if !a.isShortNumber() {
		return 0, false
	}

	n, _ := strconv.ParseFloat(string(a.text), 64) // beyond its range it is infinite
	return cmp.Compare(n, literal), math.Abs(n) < 1<<53
}
