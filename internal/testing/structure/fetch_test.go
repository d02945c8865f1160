package structure

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// buildsFetch reports whether a file makes a Fetch request.
func buildsFetch(file *ast.File) bool {
	makers := []string{"kmsg.NewPtrFetchRequest()", "kmsg.NewFetchRequest()", "new(kmsg.FetchRequest)", "kmsg.FetchRequest"}
	for node := range ast.Preorder(file) {
		var made ast.Expr
		switch n := node.(type) {
		case *ast.CompositeLit:
			made = n.Type
		case *ast.CallExpr:
			made = n
		}
		if made != nil && slices.Contains(makers, types.ExprString(made)) {
			return true
		}
	}
	return false
}

func TestOnlyOpsBuildsAFetch(t *testing.T) {
	var builders []string
	for _, p := range sourceTree(t) {
		if withinAny(p.dir, "internal/testing", "server/internal/api/apitest") {
			// What tests the product must not depend on its reader.
			continue
		}
		for _, f := range p.files {
			if buildsFetch(f.syntax) {
				builders = append(builders, f.name)
			}
		}
	}

	if want := []string{"internal/ops/fetch.go"}; !slices.Equal(builders, want) {
		t.Errorf("a Fetch is built in %v, want %v: read partitions with ops.Fetch", builders, want)
	}
}
