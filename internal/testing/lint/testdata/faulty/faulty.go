// Package faulty has one fault of each kind that the linter must find. A comment names the check.
package faulty

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/loader" // SA1019
)

var _ loader.Config

func forgotten() {} // U1000

func usedByTheTest() {}

func Faults(pass *analysis.Pass, ok bool) error {
	fmt.Printf("%d", "text")      // printf SA5009
	pass.Reportf(0, "%d", "text") // printf
	strings.ToLower("A")          // SA4017

	if ok == true { // S1002
		return errors.New("Capital letters") // ST1005
	}

	return nil
}
