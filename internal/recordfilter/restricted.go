package recordfilter

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/expr-lang/expr/ast"
)

// The bounds of a restricted expression. Each call may copy a value.
const maxRestrictedLength, maxRestrictedCalls = 1024, 8

var restrictedFunctions = []string{"abs", "date", "duration", "float", "hasPrefix", "hasSuffix", "int", "len", "lower", "now", "upper"}

// CompileRestricted is Compile for a broker, which runs the expressions of strangers. It accepts only
// those whose time and memory are linear in the size of a record.
func CompileRestricted(source string, now func() time.Time) (*Filter, error) {
	tree, err := parse(source, maxRestrictedLength)
	if err != nil {
		return nil, err
	}
	var r restriction
	if ast.Walk(&tree.Node, &r); r.rejected != "" {
		return nil, fmt.Errorf("a broker does not run %s; millrace consume --filter does, and so does millrace search", r.rejected)
	}
	return Compile(source, now)
}

type restriction struct {
	calls    int
	rejected string
}

// Visit implements ast.Visitor.
func (r *restriction) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.NilNode, *ast.BoolNode, *ast.IntegerNode, *ast.FloatNode, *ast.StringNode, *ast.IdentifierNode,
		*ast.MemberNode, *ast.ChainNode, *ast.UnaryNode, *ast.ArrayNode, *ast.ConditionalNode:
	case *ast.BinaryNode:
		if n.Operator == "matches" || n.Operator == ".." || n.Operator == "+" {
			r.rejected = "the operator " + n.Operator
		}
	case *ast.BuiltinNode:
		if r.calls++; !slices.Contains(restrictedFunctions, n.Name) {
			r.rejected = n.Name + "(), only " + strings.Join(restrictedFunctions, ", ")
		} else if r.calls > maxRestrictedCalls {
			r.rejected = fmt.Sprintf("more than %d calls", maxRestrictedCalls)
		}
	default:
		if r.rejected == "" { // to print every level of a nesting takes cubic time
			r.rejected = fmt.Sprintf("%.40q", n.String())
		}
	}
}
