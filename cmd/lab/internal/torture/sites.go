package torture

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"slices"
	"strings"
)

// syncNames are the methods and system calls that sync.
var syncNames = []string{"Sync", "SyncDir", "Fsync", "Fdatasync", "Syncfs"}

// systemCalls are the syncs of the real file system, in whose place the crashing one
// stands. See vfs.TestSyncsReachTheKernel and make strace-proof.
var systemCalls = []string{"vfs.syncData Fdatasync", "vfs.syncData Sync", "vfs.syncDir Sync", "vfs.osVolume.Sync Syncfs"}

// helpers sync on behalf of their callers. A site is a sync together with the calls that
// lead to it through helpers, from the first function that is none: so the manifest of a
// roll and that of a trim are two sites for the file, and two for its name.
var helpers = []string{
	"vfs.writeNew", "vfs.replaceFile", "vfs.syncName", "vfs.PlaceFile", "vfs.WriteFile", "vfs.CopyFile", "vfs.Rewrite",
	"segment.writeHeader", "segment.Writer.limitRounds",
	"segment.syncs.inTurn", "segment.syncs.now", "segment.syncs.rest",
	"segment.IndexFile.Sync", "segment.IndexFile.shorten", "segment.Reader.Sync", "segment.Reader.SyncFrames",
	"log.writeManifest", "log.placeManifest", "log.Log.listLocked", "log.Log.list", "log.Log.syncPart",
}

// line is a line within a function of the product.
type line struct {
	function string // as in helpers
	callee   string // the sync or helper that it calls, if any
	nth      string // "#2" for the function's second call of that, and so on
}

func (l line) syncs() bool    { return slices.Contains(syncNames, l.callee) }
func (l line) inHelper() bool { return slices.Contains(helpers, l.function) }

// String has no line number, so that it outlasts changes around it.
func (l line) String() string { return l.function + " " + l.callee + l.nth }

// source are the lines by their places, as stacks name them.
type source map[string]line

// readSource parses the packages, with the files of all systems and without tests.
func readSource(root fs.FS) (source, error) {
	s, positions := source{}, token.NewFileSet()
	for _, dir := range packages {
		names, err := fs.Glob(root, dir+"/*.go")
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			text, err := fs.ReadFile(root, name)
			if err != nil {
				return nil, err
			}
			file, err := parser.ParseFile(positions, module+name, text, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			for _, d := range file.Decls {
				s.add(positions, file.Name.Name, d)
			}
		}
	}
	return s, nil
}

// add notes the lines of a declaration that call anything.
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
			helper := namesHelper(pkg, callee)
			if isMethodOf(receiver, n.Fun) { // here the type is known
				helper = slices.Contains(helpers, owner+"."+callee)
			}
			note(n.Lparen, callee, helper)
		case *ast.SelectorExpr:
			if slices.Contains(syncNames, n.Sel.Name) { // handed on as a value, too
				note(n.Sel.Pos(), n.Sel.Name, false)
			}
		}
		return true
	})
}

// isMethodOf reports whether e has the form receiver.name.
func isMethodOf(receiver string, e ast.Expr) bool {
	selector, ok := e.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	x, ok := selector.X.(*ast.Ident)
	return ok && x.Name == receiver
}

// lastName is c of a.b.c and of *c.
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

// namesHelper reports whether a package can mean a helper by a name.
func namesHelper(pkg, name string) bool {
	return slices.ContainsFunc(helpers, func(h string) bool {
		return strings.HasSuffix(h, "."+name) && (token.IsExported(name) || strings.HasPrefix(h, pkg+"."))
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

// name is that of a piece's site: its outermost call, and the sync in which that ends.
func (s source) name(piece []string) string {
	sync, outer := s[piece[0]], s[piece[len(piece)-1]]
	if len(piece) == 1 {
		return outer.String()
	}
	return outer.String() + " > " + sync.callee + sync.nth
}
