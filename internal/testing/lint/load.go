package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// load parses and type-checks packages with all that they import. It returns those to check.
func load(dir, tags string, patterns []string) ([]*packages.Package, error) {
	output, err := exec.Command("go", "env", "GOMODCACHE").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	lib := libraries{dir: strings.TrimSpace(string(output))}

	loaded, err := packages.Load(&packages.Config{
		Mode:       packages.LoadAllSyntax | packages.NeedModule | packages.NeedForTest,
		Dir:        dir,
		BuildFlags: []string{"-tags=" + tags},
		Tests:      true,
		ParseFile:  lib.parse,
	}, patterns...)
	if err != nil {
		return nil, err
	}
	if len(loaded) == 0 {
		return nil, fmt.Errorf("no package matches %q", patterns)
	}

	var faults []error
	for p := range packages.Postorder(loaded) {
		// A library lacks its functions' bodies, which the type checker takes for errors.
		if lib.contain(p.Dir) {
			p.Errors, p.TypeErrors = nil, nil
		}
		for _, fault := range p.Errors {
			faults = append(faults, fault)
		}
		p.IllTyped = false
	}
	return withTests(loaded), errors.Join(faults...)
}

// withTests returns each package once: with its test files, if it has any.
func withTests(loaded []*packages.Package) []*packages.Package {
	tested := map[string]bool{}
	for _, p := range loaded {
		if p.ForTest == p.PkgPath {
			tested[p.PkgPath] = true
		}
	}

	return slices.DeleteFunc(loaded, func(p *packages.Package) bool {
		isGeneratedMain := strings.HasSuffix(p.PkgPath, ".test")
		return isGeneratedMain || p.ForTest == "" && tested[p.PkgPath]
	})
}

// libraries are the modules of others, in the module cache.
type libraries struct{ dir string }

// contain reports whether a path belongs to a library. A toolchain that go has downloaded lies in the
// cache too, and is none: the checks must see that os.Exit and its like do not return.
func (l libraries) contain(path string) bool {
	return strings.HasPrefix(path, l.dir) && !strings.Contains(path, "toolchain@")
}

// parse parses a file. From a library it drops the bodies of functions, which are most of the work.
// Variadic ones keep theirs, since vet learns from the body that a function is like Printf.
func (l libraries) parse(files *token.FileSet, name string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(files, name, source, parser.ParseComments)
	if err != nil || !l.contain(name) {
		return file, err
	}

	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if ok && !isVariadic(function) {
			function.Body = nil
		}
	}
	return file, nil
}

func isVariadic(function *ast.FuncDecl) bool {
	return slices.ContainsFunc(function.Type.Params.List, func(parameter *ast.Field) bool {
		_, ok := parameter.Type.(*ast.Ellipsis)
		return ok
	})
}
