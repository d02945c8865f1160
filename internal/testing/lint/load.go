package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// A role says how much of a package is read and checked.
type role int

const (
	// checked is a package that was asked for.
	checked role = iota
	// studied is a dependency from which the analyzers learn, such as that os.Exit does not return.
	studied
	// skimmed is a dependency that is read without the bodies of its functions, which are most of the
	// work. Variadic ones keep theirs, since vet learns from the body that a function is like Printf.
	skimmed
)

// list returns the role of each package that some patterns name in a directory, and of all that those
// and their tests import. It reads no source.
func list(dir, tags string, patterns []string) (map[*packages.Package]role, error) {
	named, err := packages.Load(&packages.Config{
		Mode:       packages.LoadImports | packages.NeedDeps | packages.NeedModule | packages.NeedForTest | packages.NeedTypesSizes,
		Dir:        dir,
		BuildFlags: []string{"-tags=" + tags},
		Tests:      true,
	}, patterns...)
	if err != nil {
		return nil, err
	}
	if len(named) == 0 {
		return nil, fmt.Errorf("no package matches %q", patterns)
	}

	roots := withTests(named)
	roles := map[*packages.Package]role{}
	var faults []error
	for p := range packages.Postorder(roots) {
		roles[p] = roleOf(p, roots)
		for _, fault := range p.Errors {
			faults = append(faults, fault)
		}
	}
	return roles, errors.Join(faults...)
}

func roleOf(p *packages.Package, roots []*packages.Package) role {
	isLibrary := p.Module != nil && !p.Module.Main
	isCopyForATest := p.ForTest != ""

	switch {
	case slices.Contains(roots, p):
		return checked
	case isLibrary || isCopyForATest:
		return skimmed
	default:
		return studied
	}
}

// withTests returns each package once: with its test files, if it has any.
func withTests(named []*packages.Package) []*packages.Package {
	tested := map[string]bool{}
	for _, p := range named {
		if p.ForTest == p.PkgPath {
			tested[p.PkgPath] = true
		}
	}

	return slices.DeleteFunc(named, func(p *packages.Package) bool {
		isGeneratedMain := strings.HasSuffix(p.PkgPath, ".test")
		return isGeneratedMain || p.ForTest == "" && tested[p.PkgPath]
	})
}

// source is a package's syntax with its types. It is large, and is dropped once it is analyzed.
type source struct {
	*packages.Package
	files []*ast.File
	info  *types.Info
}

// read parses and type-checks a package, and sets its Types. Its imports must have theirs.
func read(positions *token.FileSet, p *packages.Package, r role) (source, error) {
	s := source{Package: p, info: newInfo()}
	for _, name := range p.CompiledGoFiles {
		file, err := parser.ParseFile(positions, name, nil, parser.ParseComments)
		if err != nil {
			return source{}, err
		}

		if r == skimmed {
			dropBodies(file)
		}
		s.files = append(s.files, file)
	}

	var faults []error
	config := types.Config{Importer: s, Sizes: p.TypesSizes, Error: func(err error) { faults = append(faults, err) }}
	if p.Module != nil && p.Module.GoVersion != "" {
		config.GoVersion = "go" + p.Module.GoVersion
	}
	p.Fset = positions
	p.Types, _ = config.Check(p.PkgPath, positions, s.files, s.info)

	// The type checker takes the missing bodies for errors.
	if r == skimmed {
		return s, nil
	}
	return s, errors.Join(faults...)
}

// Import implements [types.Importer].
func (s source) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	return s.Imports[path].Types, nil
}

func newInfo() *types.Info {
	return &types.Info{
		Types:        map[ast.Expr]types.TypeAndValue{},
		Instances:    map[*ast.Ident]types.Instance{},
		Defs:         map[*ast.Ident]types.Object{},
		Uses:         map[*ast.Ident]types.Object{},
		Implicits:    map[ast.Node]types.Object{},
		Selections:   map[*ast.SelectorExpr]*types.Selection{},
		Scopes:       map[ast.Node]*types.Scope{},
		FileVersions: map[*ast.File]string{},
	}
}

func dropBodies(file *ast.File) {
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if ok && !isVariadic(function) {
			function.Body = nil
		}
	}
}

func isVariadic(function *ast.FuncDecl) bool {
	return slices.ContainsFunc(function.Type.Params.List, func(parameter *ast.Field) bool {
		_, ok := parameter.Type.(*ast.Ellipsis)
		return ok
	})
}
