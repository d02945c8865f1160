package main

import (
	"fmt"
	"go/token"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
	"honnef.co/go/tools/simple"
	"honnef.co/go/tools/staticcheck"
	"honnef.co/go/tools/stylecheck"
	"honnef.co/go/tools/unused"
)

// chooseAnalyzers returns those of go vet, and those that staticcheck runs by default.
func chooseAnalyzers(onlyVet bool) []*analysis.Analyzer {
	analyzers := slices.Clone(vet.Suite)
	if onlyVet {
		return analyzers
	}

	for _, check := range slices.Concat(simple.Analyzers, staticcheck.Analyzers, stylecheck.Analyzers) {
		if !check.Doc.NonDefault {
			analyzers = append(analyzers, check.Analyzer)
		}
	}
	return append(analyzers, unused.Analyzer.Analyzer)
}

// analyze runs analyzers on packages, and returns their findings in order.
func analyze(roots []*packages.Package, analyzers []*analysis.Analyzer) ([]string, error) {
	graph, err := checker.Analyze(analyzers, roots, nil)
	if err != nil {
		return nil, err
	}

	var findings []string
	for _, action := range graph.Roots {
		if action.Err != nil {
			return nil, fmt.Errorf("%s: %w", action, action.Err)
		}
		findings = append(findings, findingsOf(action)...)
	}

	slices.Sort(findings)
	return slices.Compact(findings), nil
}

// findingsOf returns what one analyzer has found in one package.
func findingsOf(action *checker.Action) (findings []string) {
	check := action.Analyzer.Name
	add := func(at token.Position, message string) {
		if !isExcused(action.Package, at, check) {
			findings = append(findings, fmt.Sprintf("%s: %s (%s)", at, message, check))
		}
	}

	for _, diagnostic := range action.Diagnostics {
		add(action.Package.Fset.Position(diagnostic.Pos), diagnostic.Message)
	}

	// This analyzer reports nothing by itself.
	if result, ok := action.Result.(unused.Result); ok {
		for _, object := range result.Unused {
			add(object.DisplayPosition, fmt.Sprintf("%s %s is unused", object.Kind, object.Name))
		}
	}
	return findings
}

// isExcused reports whether the file at a position begins with "//lint:file-ignore CHECK reason".
func isExcused(p *packages.Package, at token.Position, check string) bool {
	for _, file := range p.Syntax {
		if p.Fset.File(file.FileStart).Name() != at.Filename || len(file.Comments) == 0 {
			continue
		}
		return strings.HasPrefix(file.Comments[0].List[0].Text, "//lint:file-ignore "+check+" ")
	}
	return false
}
