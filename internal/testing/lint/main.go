// Lint runs the checks of go vet and of staticcheck on the packages that its arguments name, and on
// their tests:
//
//	lint [-tags TAGS] [-vet] PACKAGE...
//
// Those two programs would each compile and analyze all libraries first, which takes many minutes,
// and again for each GOOS. This one compiles nothing, and reads the source once for both. It is a
// module of its own, so that Millrace's does not depend on the analyzers.
//
// A file that begins with "//lint:file-ignore CHECK reason" is exempt from that check.
package main

import (
	"flag"
	"fmt"
	"go/token"
	"os"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/tools/go/packages"
)

func main() {
	tags := flag.String("tags", "", "build tags, with commas between them")
	onlyVet := flag.Bool("vet", false, "run only the checks of go vet")
	flag.Parse()

	findings, err := lint(".", *tags, *onlyVet, flag.Args())
	if err != nil {
		fmt.Fprintln(os.Stderr, "lint:", err)
		os.Exit(2)
	}

	for _, f := range findings {
		fmt.Println(f)
	}
	if len(findings) > 0 {
		os.Exit(1)
	}
}

// lint returns what the checks find in the packages that some patterns name in a directory.
func lint(dir, tags string, onlyVet bool, patterns []string) ([]string, error) {
	roles, err := list(dir, tags, patterns)
	if err != nil {
		return nil, err
	}

	var (
		c         = newChecks(onlyVet)
		positions = token.NewFileSet()
		slots     = make(chan struct{}, runtime.GOMAXPROCS(0))
		outcomes  = map[*packages.Package]func() ([]string, error){}
	)

	// Each package is examined once, after its imports. The slots bound the memory: the drivers of
	// x/tools keep the syntax of all packages, which takes more than 10 GB here.
	for p, r := range roles {
		outcomes[p] = sync.OnceValues(func() ([]string, error) {
			for _, imported := range p.Imports {
				if _, err := outcomes[imported](); err != nil {
					return nil, err
				}
			}

			slots <- struct{}{}
			defer func() { <-slots }()

			s, err := read(positions, p, r)
			if err != nil {
				return nil, err
			}
			return c.examine(s, r)
		})
	}
	for _, outcome := range outcomes {
		go outcome()
	}

	var all []string
	for _, outcome := range outcomes {
		findings, err := outcome()
		if err != nil {
			return nil, err
		}
		all = append(all, findings...)
	}

	slices.Sort(all)
	return slices.Compact(all), nil
}
