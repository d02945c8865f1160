package recordfilter

import (
	"errors"
	"fmt"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/vm/runtime"
)

// The functions that a rewritten expression calls. No expression can spell their names.
const (
	fieldFunc   = "field of"
	orderFunc   = "in order"
	spendFunc   = "spend on"
	clockFunc   = "in time"
	patternFunc = "as pattern"
)

// survey is what the rewriter must know of the expression as it was typed.
type survey struct {
	names map[string]bool
	// required are the fields that must be there, each with its text and that of its object.
	required map[*ast.MemberNode][2]string
}

func newSurvey() *survey {
	return &survey{names: map[string]bool{}, required: map[*ast.MemberNode][2]string{}}
}

// Visit implements ast.Visitor. It sees a node after the nodes within it.
func (s *survey) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.IdentifierNode:
		s.names[n.Value] = true
	case *ast.BuiltinNode:
		s.names[n.Name] = true
	case *ast.MemberNode:
		if !n.Method {
			s.required[n] = [2]string{n.String(), n.Node.String()}
		}
	case *ast.ChainNode: // it has a ?.
		s.mayBeMissing(n.Node)
	case *ast.BinaryNode:
		_, leftNil := n.Left.(*ast.NilNode)
		_, rightNil := n.Right.(*ast.NilNode)
		if n.Operator == "??" || leftNil || rightNil {
			s.mayBeMissing(n.Left)
		}
		if leftNil {
			s.mayBeMissing(n.Right)
		}
	}
}

// mayBeMissing leaves the fields of a path such as a.b.c to the language's own rules.
func (s *survey) mayBeMissing(node ast.Node) {
	switch n := node.(type) {
	case *ast.MemberNode:
		delete(s.required, n)
		s.mayBeMissing(n.Node)
	case *ast.CallNode:
		s.mayBeMissing(n.Callee)
	}
}

// rewriter puts calls of this package's functions into an expression.
type rewriter struct {
	*survey
	literals map[int]bigInteger // by their place
	// done are the places that need no rewriting. A walk passes a shared operand several times, and
	// would double the calls within it each time.
	done map[*ast.Node]bool
}

// Visit implements ast.Visitor.
func (r *rewriter) Visit(node *ast.Node) {
	if r.done[node] {
		return
	}
	r.done[node] = true
	switch n := (*node).(type) {
	case *ast.FloatNode:
		if literal, ok := r.literals[n.Location().From]; ok {
			ast.Patch(node, r.untyped(literal))
		}
	case *ast.UnaryNode:
		if literal, ok := r.literals[n.Node.Location().From]; ok && n.Operator == "-" {
			ast.Patch(node, r.untyped(number([]byte("-"+literal))))
		}
	case *ast.MemberNode:
		if texts, ok := r.required[n]; ok {
			ast.Patch(node, r.call(fieldFunc, n.Node, n.Property, &ast.StringNode{Value: texts[0]}, &ast.StringNode{Value: texts[1]}))
		}
	case *ast.BinaryNode:
		switch n.Operator {
		case "<", "<=", ">", ">=":
			ast.Patch(node, r.call(orderFunc, n.Left, &ast.StringNode{Value: n.Operator}, n.Right))
		case "==", "!=":
			r.noticeMismatches(n)
			fallthrough
		case "in", "contains": // each may visit all of a value
			ast.Patch(node, r.call(clockFunc, n))
		case "matches":
			if _, literal := n.Right.(*ast.StringNode); !literal {
				n.Right = r.call(patternFunc, n.Right)
			}
		}
	case *ast.PredicateNode:
		n.Node = r.call(spendFunc, n.Node)
	case *ast.ArrayNode, *ast.MapNode, *ast.CallNode:
		ast.Patch(node, r.call(spendFunc, n))
	}
}

func (r *rewriter) call(name string, arguments ...ast.Node) ast.Node {
	for i := range arguments {
		r.done[&arguments[i]] = true
	}
	return &ast.CallNode{Callee: &ast.IdentifierNode{Value: name}, Arguments: arguments}
}

// untyped is a constant whose type the compiler does not know, and so does not object to.
func (r *rewriter) untyped(value any) ast.Node {
	return r.call(spendFunc, &ast.ConstantNode{Value: value})
}

// field takes an object, the name of a field, and the texts of both. The language's nil for a
// missing field would let a misspelled name match nothing, or with != everything, in silence.
func field(args ...any) (any, error) {
	name, named := args[1].(string)
	if !named {
		return runtime.Fetch(args[0], args[1]), nil
	}
	switch object := args[0].(type) {
	case map[string]any:
		if member, ok := object[name]; ok {
			return member, nil
		}
		return nil, missing(args[2].(string))
	case nil, string, bool, int, float64, bigInteger, []any:
		return nil, fmt.Errorf("%s is %s, not a JSON object", args[3], kind(object))
	}
	return runtime.Fetch(args[0], name), nil
}

func missing(field string) error { return errors.New(field + " is missing") }

// order takes two operands with one of <, <=, > and >= between them.
func order(args ...any) (any, error) {
	a, operator, b := args[0], args[1], args[2]
	if x, y := kind(a), kind(b); x != y {
		return nil, fmt.Errorf("%s is compared with %s by %s", x, y, operator)
	}
	if sign, ok := compareBig(a, b); ok {
		a, b = sign, 0
	}
	switch operator {
	case "<":
		return runtime.Less(a, b), nil
	case "<=":
		return runtime.LessOrEqual(a, b), nil
	case ">":
		return runtime.More(a, b), nil
	}
	return runtime.MoreOrEqual(a, b), nil
}
