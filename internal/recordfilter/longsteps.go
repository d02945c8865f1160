package recordfilter

import (
	"github.com/expr-lang/expr/ast"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/rules"
)

// maxShortMatch bounds the instructions of patterns times the bytes that they search. A match of this
// size takes a small part of maxTime at worst.
const maxShortMatch = 4_000_000

// longSteps describes the steps of an expression whose time is the product of the sizes of two texts.
type longSteps struct {
	// instructions is the size of the literal patterns that search a part of the record.
	instructions int
	// unbounded says that there is another such step, whose texts are known only when it runs.
	unbounded bool
}

// Visit implements ast.Visitor.
func (s *longSteps) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.BuiltinNode:
		if n.Name == "trim" && len(n.Arguments) > 1 {
			s.unbounded = true
		}
	case *ast.BinaryNode:
		if n.Operator == "matches" {
			s.addMatch(n.Left, n.Right)
		}
	}
}

func (s *longSteps) addMatch(text, pattern ast.Node) {
	literal, isLiteral := pattern.(*ast.StringNode)
	if !isLiteral || !isPartOfRecord(text) {
		s.unbounded = true
		return
	}

	size, _ := rules.PatternSize(literal.Value, rules.MaxSearchSize) // a faulty pattern does not compile
	s.instructions += size
}

// isPartOfRecord reports whether a node is the key, the value or the headers, or a field within them.
func isPartOfRecord(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.ChainNode:
		return isPartOfRecord(n.Node)
	case *ast.MemberNode:
		return isPartOfRecord(n.Node)
	case *ast.IdentifierNode:
		return n.Value == "key" || n.Value == "value" || n.Value == "headers"
	}
	return false
}

// arePossible reports whether a single step may use up the time for a record.
func (s *longSteps) arePossible(r *kgo.Record) bool {
	if s.unbounded || s.instructions == 0 {
		return s.unbounded
	}

	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Value)
	}
	return size > maxShortMatch/s.instructions
}
