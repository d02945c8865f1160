package main

import (
	"go/types"
	"reflect"
	"slices"
	"sync"

	"golang.org/x/tools/go/analysis"
)

// facts is what one analyzer has learned about objects and packages. It needs no encoding, since all
// packages are in one process.
type facts struct {
	mu    sync.RWMutex
	known map[subject]analysis.Fact
	// exported are the facts about objects that other packages can name.
	exported   []analysis.ObjectFact
	ofPackages []analysis.PackageFact
}

// subject is an object or a package, with one type of fact about it.
type subject struct {
	about any
	kind  reflect.Type
}

// connect lets a pass read and add facts.
func (f *facts) connect(pass *analysis.Pass) {
	var private []analysis.ObjectFact

	pass.ImportObjectFact = func(o types.Object, fact analysis.Fact) bool { return f.get(o, fact) }
	pass.ImportPackageFact = func(p *types.Package, fact analysis.Fact) bool { return f.get(p, fact) }

	pass.ExportObjectFact = func(o types.Object, fact analysis.Fact) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.known[subject{o, reflect.TypeOf(fact)}] = fact

		if o.Exported() {
			f.exported = append(f.exported, analysis.ObjectFact{Object: o, Fact: fact})
		} else {
			private = append(private, analysis.ObjectFact{Object: o, Fact: fact})
		}
	}
	pass.ExportPackageFact = func(fact analysis.Fact) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.known[subject{pass.Pkg, reflect.TypeOf(fact)}] = fact
		f.ofPackages = append(f.ofPackages, analysis.PackageFact{Package: pass.Pkg, Fact: fact})
	}

	pass.AllObjectFacts = func() []analysis.ObjectFact {
		f.mu.RLock()
		defer f.mu.RUnlock()
		return slices.Concat(private, f.exported)
	}
	pass.AllPackageFacts = func() []analysis.PackageFact {
		f.mu.RLock()
		defer f.mu.RUnlock()
		return slices.Clone(f.ofPackages)
	}
}

// get copies a fact of the type of into, and reports whether there is one.
func (f *facts) get(about any, into analysis.Fact) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()

	fact, found := f.known[subject{about, reflect.TypeOf(into)}]
	if found {
		reflect.ValueOf(into).Elem().Set(reflect.ValueOf(fact).Elem())
	}
	return found
}
