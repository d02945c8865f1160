package recordfilter

import (
	"errors"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/internal/rawjson"
)

// Most expressions only compare fields with literals. For a small record, to build those fields and
// start the machine takes twice as long as to scan it. So such an expression is first tried on the text.
// The shortcut decides only the plain cases, and leaves all others to the machine, which defines the language.

// shortcut is an expression, or a part of one, that can be decided without building values.
type shortcut interface {
	// decide returns what the machine would for the value that x has read, or errUndecided.
	decide(x *rawjson.Index) (bool, error)
}

var errUndecided = errors.New("the machine must decide")

// maxComparisons bounds the time of a shortcut, which has no clock. Each one may pass all members of a record.
const maxComparisons = 16

// findShortcut returns nil if an expression has none.
func findShortcut(expression ast.Node) shortcut {
	finder := shortcutFinder{survey: newSurvey()}
	ast.Walk(&expression, finder.survey)
	return finder.find(expression)
}

type shortcutFinder struct {
	*survey
	comparisons int
}

func (f *shortcutFinder) find(node ast.Node) shortcut {
	switch n := node.(type) {
	case *ast.UnaryNode:
		if n.Operator != "!" && n.Operator != "not" {
			return nil
		}
		if operand := f.find(n.Node); operand != nil {
			return negation{operand}
		}
		return nil

	case *ast.BinaryNode:
		switch n.Operator {
		case "&&", "and":
			return f.findJunction(n, false)
		case "||", "or":
			return f.findJunction(n, true)
		}
	}

	f.comparisons++
	if f.comparisons > maxComparisons {
		return nil
	}
	return f.findComparison(node)
}

func (f *shortcutFinder) findJunction(n *ast.BinaryNode, decisive bool) shortcut {
	left := f.find(n.Left)
	right := f.find(n.Right)
	if left == nil || right == nil {
		return nil
	}
	return junction{left, right, decisive}
}

type negation struct{ operand shortcut }

func (n negation) decide(x *rawjson.Index) (bool, error) {
	holds, err := n.operand.decide(x)
	if err != nil {
		return false, err
	}
	return !holds, nil
}

// junction is "and" or "or".
type junction struct {
	left, right shortcut
	decisive    bool // the result of left that makes right irrelevant
}

func (j junction) decide(x *rawjson.Index) (bool, error) {
	holds, err := j.left.decide(x)
	if err != nil || holds == j.decisive {
		return holds, err
	}
	return j.right.decide(x)
}

// step leads from an object to a member, or from an array to an item.
type step struct {
	from  rawjson.Kind
	name  string
	index int

	isOptional bool  // it is written ?.
	missing    error // the failure if there is no such member; nil if that gives nil
}

// findSteps returns the steps of a field such as value.items[0].sku.
func (f *shortcutFinder) findSteps(node ast.Node) (steps []step, ok bool) {
	switch n := node.(type) {
	case *ast.IdentifierNode:
		return nil, n.Value == "value"

	case *ast.MemberNode:
		next := step{isOptional: n.Optional}
		if texts, isRequired := f.required[n]; isRequired {
			next.missing = briefError(missing(texts[0]).Error())
		}

		switch property := n.Property.(type) {
		case *ast.StringNode:
			next.from, next.name = rawjson.Object, property.Value
		case *ast.IntegerNode:
			next.from, next.index = rawjson.Array, property.Value
		default:
			return nil, false
		}

		steps, ok = f.findSteps(n.Node)
		return append(steps, next), ok
	}
	return nil, false
}

// follow returns the value to which steps lead, or None for nil.
func follow(x *rawjson.Index, steps []step) (rawjson.Token, error) {
	value := rawjson.Root

	for i := range steps {
		s := &steps[i]
		switch {
		case value == rawjson.None && s.isOptional:
			return rawjson.None, nil
		case value == rawjson.None, x.Kind(value) != s.from:
			return rawjson.None, errUndecided

		case s.from == rawjson.Array:
			value = itemAt(x, value, s.index)
			if value == rawjson.None {
				return rawjson.None, errUndecided
			}
		default:
			value = lastMember(x, value, s.name)
			if value == rawjson.None && s.missing != nil {
				return rawjson.None, s.missing
			}
		}

		if value != rawjson.None && x.Kind(value) == rawjson.Null {
			value = rawjson.None
		}
	}
	return value, nil
}

// itemAt returns None if the array is too short.
func itemAt(x *rawjson.Index, array rawjson.Token, index int) rawjson.Token {
	item := x.First(array)
	for ; index > 0 && item != rawjson.None; index-- {
		item = x.Next(item)
	}
	return item
}

// lastMember returns the value of the last member with a name, which is the one that counts, or None.
func lastMember(x *rawjson.Index, object rawjson.Token, wanted string) rawjson.Token {
	value := rawjson.None
	for name := x.Find(x.First(object), wanted); name != rawjson.None; name = x.Find(x.Next(name), wanted) {
		value = x.ValueOf(name)
	}
	return value
}
