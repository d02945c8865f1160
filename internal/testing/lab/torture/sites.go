package torture

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// line is a source line that calls a function.
type line struct {
	function string // the enclosing function, written as in helpers
	callee   string // the sync or helper that it calls, if any
	nth      string // "#2" for the function's second call of that, and so on
}

func (l line) syncs() bool    { return slices.Contains(syncNames, l.callee) }
func (l line) inHelper() bool { return slices.Contains(helpers, l.function) }

// String has no line number, so that edits nearby do not rename the site.
func (l line) String() string { return l.function + " " + l.callee + l.nth }

// source maps places, as stacks name them (FILE:LINE), to their lines.
type source map[string]line

// readSource parses the packages whose directories include accepts, with the files of all systems
// and without tests.
func readSource(root fs.FS, include func(dir string) bool) (source, error) {
	files, err := goFiles(root)
	if err != nil {
		return nil, err
	}
	s, positions := source{}, token.NewFileSet()
	for name, text := range files {
		if isTestFile(name) || !include(path.Dir(name)) {
			continue
		}
		file, err := parser.ParseFile(positions, module+name, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range file.Decls {
			s.add(positions, file.Name.Name, d)
		}
	}
	return s, nil
}

// dirOf returns the directory of a place, relative to the repository.
func dirOf(place string) string { return path.Dir(strings.TrimPrefix(place, module)) }

// syncingDirs returns the directories of the packages that call a sync or a helper.
func (s source) syncingDirs() map[string]bool {
	dirs := map[string]bool{}
	for place, l := range s {
		if l.callee != "" {
			dirs[dirOf(place)] = true
		}
	}
	return dirs
}

// add records the lines of a declaration that call anything.
func (s source) add(positions *token.FileSet, pkg string, d ast.Decl) {
	function, owner, receiver, seen := pkg, pkg, "", map[string]int{}
	if f, ok := d.(*ast.FuncDecl); ok {
		if f.Recv != nil {
			owner += "." + lastName(f.Recv.List[0].Type)
			for _, name := range f.Recv.List[0].Names {
				receiver = name.Name
			}
		}
		function = owner + "." + f.Name.Name
	}
	note := func(at token.Pos, callee string, helper bool) {
		p := positions.Position(at)
		place := fmt.Sprintf("%s:%d", p.Filename, p.Line)
		if s[place].callee != "" {
			return
		}
		l := line{function: function}
		if helper || slices.Contains(syncNames, callee) {
			l.callee = callee
			if seen[callee]++; seen[callee] > 1 {
				l.nth = fmt.Sprintf("#%d", seen[callee])
			}
		}
		s[place] = l
	}
	ast.Inspect(d, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			callee := lastName(n.Fun)
			helper := mayBeHelper(pkg, qualifier(n.Fun), callee)
			if receiver != "" && qualifier(n.Fun) == receiver { // here the type is known
				helper = slices.Contains(helpers, owner+"."+callee)
			}
			note(n.Lparen, callee, helper)
		case *ast.SelectorExpr:
			if slices.Contains(syncNames, n.Sel.Name) { // also when passed as a value
				note(n.Sel.Pos(), n.Sel.Name, false)
			}
		}
		return true
	})
}

// qualifier returns a of a.b, and "" for any other expression.
func qualifier(e ast.Expr) string {
	if selector, ok := e.(*ast.SelectorExpr); ok {
		if x, ok := selector.X.(*ast.Ident); ok {
			return x.Name
		}
	}
	return ""
}

// lastName returns c of a.b.c and of *c.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.StarExpr:
		return lastName(e.X)
	}
	return ""
}

// mayBeHelper reports whether a call of qualifier.name in package pkg can mean a helper. It has no
// type information, so a method matches by its name alone.
func mayBeHelper(pkg, qualifier, name string) bool {
	return slices.ContainsFunc(helpers, func(helper string) bool {
		owner, rest, _ := strings.Cut(helper, ".")
		if _, method, isMethod := strings.Cut(rest, "."); isMethod {
			return method == name && (owner == pkg || token.IsExported(name))
		}
		return rest == name && owner == cmp.Or(qualifier, pkg)
	})
}

// split finds the pieces of a stack that are sites. There are several where a file wraps
// another: the wrapper's call is one, and its caller's.
func (s source) split(stack []string) (pieces [][]string) {
	for i := 0; i < len(stack); i++ {
		if !s[stack[i]].syncs() {
			continue
		}
		first := i
		for s[stack[i]].inHelper() && i+1 < len(stack) && s[stack[i+1]].function != "" {
			i++
		}
		if !s[stack[i]].inHelper() { // else a test has called the helper
			pieces = append(pieces, stack[first:i+1])
		}
	}
	return pieces
}

// name returns the name of a piece's site: its outermost call, and the sync that it ends in.
func (s source) name(piece []string) string {
	sync, outer := s[piece[0]], s[piece[len(piece)-1]]
	if len(piece) == 1 {
		return outer.String()
	}
	return outer.String() + " > " + sync.callee + sync.nth
}
