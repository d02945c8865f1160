package structure

import (
	_ "embed"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The limits count statements, so that blank lines, comments and short lines cost nothing.
const (
	maxFileStatements     = 330
	maxFunctionStatements = 60
)

//go:embed folded.txt
var foldedList string

// countStatements also counts those in the header of an if, a for or a switch.
func countStatements(root ast.Node) (count int) {
	for node := range ast.Preorder(root) {
		_, isStatement := node.(ast.Stmt)
		_, isBlock := node.(*ast.BlockStmt)
		if isStatement && !isBlock {
			count++
		}
	}
	return count
}

func TestSizes(t *testing.T) {
	for _, p := range sourceTree(t) {
		for _, f := range p.files {
			if n := countStatements(f.syntax); n > maxFileStatements {
				t.Errorf("%s has %d statements, more than %d: split it by job", f.name, n, maxFileStatements)
			}

			for _, declaration := range f.syntax.Decls {
				function, ok := declaration.(*ast.FuncDecl)
				if !ok {
					continue
				}
				if n := countStatements(function); n > maxFunctionStatements {
					t.Errorf("%s: %s has %d statements, more than %d: name its steps", f.name, function.Name, n, maxFunctionStatements)
				}
			}
		}
	}
}

// isFolded reports whether the header of an if has a statement whose effect the condition does not read.
func isFolded(s *ast.IfStmt) bool {
	read := map[string]bool{}
	for node := range ast.Preorder(s.Cond) {
		if e, ok := node.(ast.Expr); ok {
			read[types.ExprString(e)] = true
		}
	}
	isRead := func(e ast.Expr) bool { return read[types.ExprString(e)] }

	switch header := s.Init.(type) {
	case nil:
		return false
	case *ast.AssignStmt:
		return header.Tok != token.DEFINE && !slices.ContainsFunc(header.Lhs, isRead)
	case *ast.IncDecStmt:
		return !isRead(header.X)
	default:
		return true
	}
}

func countFolded(file *ast.File) (count int) {
	for node := range ast.Preorder(file) {
		if s, ok := node.(*ast.IfStmt); ok && isFolded(s) {
			count++
		}
	}
	return count
}

// foldedAllowed returns the numbers of folded.txt, by package.
func foldedAllowed(t *testing.T) map[string]int {
	allowed := map[string]int{}
	for line := range strings.Lines(foldedList) {
		if strings.HasPrefix(line, "#") {
			continue
		}

		dir, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		count, err := strconv.Atoi(number)
		if err != nil {
			t.Fatalf("folded.txt: %q is not a package and a number", line)
		}
		allowed[dir] = count
	}
	return allowed
}

func TestNoNewFoldedStatements(t *testing.T) {
	allowed := foldedAllowed(t)
	for _, p := range sourceTree(t) {
		count := 0
		for _, f := range p.files {
			count += countFolded(f.syntax)
		}

		switch {
		case count > allowed[p.dir]:
			t.Errorf("%s has %d statements in the header of an unrelated if, and had %d: give the new ones a line of their own", p.dir, count, allowed[p.dir])
		case count < allowed[p.dir]:
			t.Errorf("%s has only %d folded statements left: lower its number in folded.txt", p.dir, count)
		}
		delete(allowed, p.dir)
	}

	for dir := range allowed {
		t.Errorf("folded.txt lists %s, which does not exist", dir)
	}
}

func TestWhatCountsAsFolded(t *testing.T) {
	for header, want := range map[string]int{
		"done":                      0,
		"err := f(); err != nil":    0,
		"s.n, err = f(); s.n > 0":   0,
		"n++; n > limit":            0,
		"mu.Unlock(); done":         1,
		"n = max(n, m); err != nil": 1,
		"n++; done":                 1,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() { if "+header+" {} }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := countFolded(file); got != want {
			t.Errorf("if %s: counted %d, want %d", header, got, want)
		}
	}
}
