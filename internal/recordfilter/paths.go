package recordfilter

import (
	"slices"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/internal/rawjson"
)

// path is a part of a record's value that an expression names, such as value.items[0].
type path struct {
	// The step that leads here from the path above: the name of a member, or the index of an item.
	// A negative index counts from the end.
	name  string
	index int

	// members and items are the paths that go on from here.
	members, items []*path

	// uses counts the places where the expression needs all of this part, and does not just go on from it.
	uses int

	// A decoder reuses these from record to record. The expression cannot keep or change them, since
	// it only goes on from them.
	object map[string]any
	array  []any
	// found is where the object that is being decoded has this member.
	found rawjson.Token
}

// findPaths returns the path of a record's whole value, with all below it that the expression names.
func findPaths(expression *ast.Node) *path {
	finder := pathFinder{root: &path{}, paths: map[ast.Node]*path{}}
	ast.Walk(expression, &finder)
	return finder.root
}

type pathFinder struct {
	root  *path
	paths map[ast.Node]*path
}

// Visit implements ast.Visitor. It sees a node after the nodes within it, so it takes each path for
// used until it meets the step that goes on from there.
func (f *pathFinder) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.IdentifierNode:
		switch n.Value {
		case "value":
			f.paths[n] = f.root
			f.root.uses++
		case "$env":
			f.root.uses++
		}

	case *ast.MemberNode:
		above := f.paths[n.Node]
		if above == nil {
			return
		}
		below := above.follow(n.Property)
		if below == nil {
			return
		}

		above.uses--
		below.uses++
		f.paths[n] = below
	}
}

// follow returns the path one step below p, or nil if the step is not a literal.
func (p *path) follow(step ast.Node) *path {
	switch n := step.(type) {
	case *ast.StringNode:
		return findOrAdd(&p.members, n.Value, 0)
	case *ast.IntegerNode:
		return findOrAdd(&p.items, "", n.Value)
	case *ast.UnaryNode:
		if literal, isInteger := n.Node.(*ast.IntegerNode); isInteger && n.Operator == "-" {
			return findOrAdd(&p.items, "", -literal.Value)
		}
	}
	return nil
}

func findOrAdd(paths *[]*path, name string, index int) *path {
	known := slices.IndexFunc(*paths, func(p *path) bool { return p.name == name && p.index == index })
	if known >= 0 {
		return (*paths)[known]
	}

	added := &path{name: name, index: index}
	*paths = append(*paths, added)
	return added
}
