package structure

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// maxFields bounds the unexported fields of a struct, which are its state. A configuration has
// exported fields, and may have many.
const maxFields = 32

// hasComponents reports whether a package is part of server or replication. log and segment each
// keep one invariant, and stay whole.
func hasComponents(p *sourcePackage) bool {
	return within(p.dir, "server") || within(p.dir, "replication")
}

func TestNoStructHoldsEverything(t *testing.T) {
	for _, p := range sourceTree(t) {
		if !hasComponents(p) {
			continue
		}
		for _, f := range p.files {
			for node := range ast.Preorder(f.syntax) {
				if spec, ok := node.(*ast.TypeSpec); ok && unexportedFields(spec) > maxFields {
					t.Errorf("%s: %s has %d unexported fields, more than %d: give each part its own state", f.name, spec.Name, unexportedFields(spec), maxFields)
				}
			}
		}
	}
}

func unexportedFields(spec *ast.TypeSpec) (count int) {
	if s, ok := spec.Type.(*ast.StructType); ok {
		for _, field := range s.Fields.List {
			for _, name := range field.Names {
				if !name.IsExported() {
					count++
				}
			}
		}
	}
	return count
}

// maxGroupMethods bounds the methods of a type in package raftgroup, where each part of a group's
// transport has a type of its own.
const maxGroupMethods = 60

func TestNoPartOfARaftGroupDoesEverything(t *testing.T) {
	const dir = core + "/raftadapter/raftgroup"

	methods := map[string]int{}
	for _, p := range sourceTree(t) {
		if p.dir != dir {
			continue
		}
		for _, f := range p.files {
			countMethods(f.syntax, methods)
		}
	}

	if methods["Transport"] == 0 {
		t.Fatalf("%s has no Transport with methods", dir)
	}
	for name, count := range methods {
		if count > maxGroupMethods {
			t.Errorf("%s: %s has %d methods, more than %d: give each part its own type", dir, name, count, maxGroupMethods)
		}
	}
}

// countMethods adds a file's methods to the counts of their types.
func countMethods(file *ast.File, counts map[string]int) {
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if ok && function.Recv != nil {
			receiver := types.ExprString(function.Recv.List[0].Type)
			counts[strings.TrimPrefix(receiver, "*")]++
		}
	}
}

func TestPackagesHaveAComment(t *testing.T) {
	for _, p := range sourceTree(t) {
		documented := func(f sourceFile) bool {
			return strings.HasPrefix(f.syntax.Doc.Text(), "Package "+f.syntax.Name.Name+" ")
		}
		if isBroker(p.dir) && !slices.ContainsFunc(p.files, documented) {
			t.Errorf("%s has no package comment", p.dir)
		}
	}
}

func TestTopLevel(t *testing.T) {
	for _, p := range sourceTree(t) {
		if top, _, _ := strings.Cut(p.dir, "/"); !slices.Contains([]string{"cmd", "log", "segment", "replication", "server", "client", "internal", "testdata"}, top) {
			t.Errorf("%s is outside of the layers: see docs/contributing.md", p.dir)
		}
	}
}
