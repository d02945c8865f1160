package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

const (
	root   = "../../.."
	module = "github.com/millrace/millrace/"
)

// sourcePackage is a directory's Go source, for all systems and without tests.
type sourcePackage struct {
	dir     string // relative to the root, with slashes
	files   []sourceFile
	imports []string // the directories of this module that it imports, and the paths of libraries
}

type sourceFile struct {
	name   string
	syntax *ast.File
}

var readTree = sync.OnceValues(func() (tree []*sourcePackage, err error) {
	fsys, files, byDir := os.DirFS(root), token.NewFileSet(), map[string]*sourcePackage{}
	err = fs.WalkDir(fsys, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && strings.HasPrefix(entry.Name(), "."):
			return fs.SkipDir
		case entry.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(fsys, name)
		if err != nil {
			return err
		}
		syntax, err := parser.ParseFile(files, name, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		p := byDir[path.Dir(name)]
		if p == nil {
			p = &sourcePackage{dir: path.Dir(name)}
			byDir[p.dir], tree = p, append(tree, p)
		}
		p.files = append(p.files, sourceFile{name, syntax})
		for _, spec := range syntax.Imports {
			if dir, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module); (ours || isLibrary(dir)) && !slices.Contains(p.imports, dir) {
				p.imports = append(p.imports, dir)
			}
		}
		return nil
	})
	return tree, err
})

// isLibrary reports whether an import path is neither of this module nor of the standard library.
func isLibrary(pkg string) bool {
	host, _, _ := strings.Cut(pkg, "/")
	return strings.Contains(host, ".")
}

func sourceTree(t *testing.T) []*sourcePackage {
	t.Helper()
	tree, err := readTree()
	if err != nil || len(tree) == 0 {
		t.Fatalf("read %d packages: %v", len(tree), err)
	}
	return tree
}
