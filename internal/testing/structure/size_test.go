package structure

import (
	"go/ast"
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
