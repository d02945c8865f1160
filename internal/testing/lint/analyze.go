package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/suite/vet"
	"honnef.co/go/tools/simple"
	"honnef.co/go/tools/staticcheck"
	"honnef.co/go/tools/stylecheck"
	"honnef.co/go/tools/unused"
)

// checks are the analyzers whose findings count, with the facts of those that have some.
type checks struct {
	analyzers []*analysis.Analyzer
	facts     map[*analysis.Analyzer]*facts
}

// newChecks returns those of go vet, and those that staticcheck runs by default.
func newChecks(onlyVet bool) checks {
	c := checks{analyzers: slices.Clone(vet.Suite), facts: map[*analysis.Analyzer]*facts{}}
	if !onlyVet {
		c.analyzers = append(c.analyzers, unused.Analyzer.Analyzer)
		for _, check := range slices.Concat(simple.Analyzers, staticcheck.Analyzers, stylecheck.Analyzers) {
			if !check.Doc.NonDefault {
				c.analyzers = append(c.analyzers, check.Analyzer)
			}
		}
	}

	c.prepareFacts(c.analyzers)
	return c
}

func (c checks) prepareFacts(analyzers []*analysis.Analyzer) {
	for _, a := range analyzers {
		if len(a.FactTypes) > 0 {
			c.facts[a] = &facts{known: map[subject]analysis.Fact{}}
		}
		c.prepareFacts(a.Requires)
	}
}

// examine returns the findings in a package. Of a dependency it only gathers the facts.
func (c checks) examine(s source, r role) ([]string, error) {
	e := examination{checks: c, source: s, results: map[*analysis.Analyzer]any{}}

	wanted := c.analyzers
	if r != checked {
		wanted = slices.Collect(maps.Keys(c.facts))
	}
	for _, a := range wanted {
		if err := e.run(a); err != nil {
			return nil, fmt.Errorf("%s on %s: %w", a.Name, s.ID, err)
		}
	}

	if r != checked {
		return nil, nil
	}
	return e.findings, nil
}

// examination is the work of the analyzers on one package.
type examination struct {
	checks
	source
	results  map[*analysis.Analyzer]any
	findings []string
}

// run runs an analyzer after those that it requires, unless it has run.
func (e *examination) run(a *analysis.Analyzer) error {
	if _, done := e.results[a]; done {
		return nil
	}
	for _, required := range a.Requires {
		if err := e.run(required); err != nil {
			return err
		}
	}

	result, err := a.Run(e.passFor(a))
	e.results[a] = result

	// This analyzer reports nothing by itself.
	if usage, ok := result.(unused.Result); ok {
		for _, object := range usage.Unused {
			e.report(a, object.DisplayPosition, fmt.Sprintf("%s %s is unused", object.Kind, object.Name))
		}
	}
	return err
}

func (e *examination) passFor(a *analysis.Analyzer) *analysis.Pass {
	pass := &analysis.Pass{
		Analyzer:     a,
		Fset:         e.Fset,
		Files:        e.files,
		OtherFiles:   e.OtherFiles,
		IgnoredFiles: e.IgnoredFiles,
		Pkg:          e.Types,
		TypesInfo:    e.info,
		TypesSizes:   e.TypesSizes,
		Module:       &analysis.Module{},
		ResultOf:     e.results,
		ReadFile:     os.ReadFile,
		Report:       func(d analysis.Diagnostic) { e.report(a, e.Fset.Position(d.Pos), d.Message) },
	}
	if e.Module != nil {
		pass.Module = &analysis.Module{Path: e.Module.Path, Version: e.Module.Version, GoVersion: e.Module.GoVersion}
	}
	if known := e.facts[a]; known != nil {
		known.connect(pass)
	}
	return pass
}

// report adds a finding, unless its file begins with "//lint:file-ignore CHECK reason".
func (e *examination) report(a *analysis.Analyzer, at token.Position, message string) {
	isExempt := slices.ContainsFunc(e.files, func(file *ast.File) bool {
		isThatFile := e.Fset.File(file.FileStart).Name() == at.Filename
		return isThatFile && len(file.Comments) > 0 && strings.HasPrefix(file.Comments[0].List[0].Text, "//lint:file-ignore "+a.Name+" ")
	})
	if !isExempt {
		e.findings = append(e.findings, fmt.Sprintf("%s: %s (%s)", at, message, a.Name))
	}
}
