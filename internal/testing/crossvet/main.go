// Crossvet runs the checks of go vet on the packages that its arguments name, for the system that
// GOOS names. It type-checks dependencies from source, where go vet would first compile all of them
// for that system, which takes minutes. It is a module of its own so that Millrace's does not
// depend on the analyzers.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
