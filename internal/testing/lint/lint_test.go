package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	namedChecks = regexp.MustCompile(`\S +// (.*)$`)
	finding     = regexp.MustCompile(`(?s)(\w+\.go:\d+):.*\((\w+)\)$`)
)

func TestEachKindOfFaultIsFound(t *testing.T) {
	var want []string
	for _, name := range []string{"faulty.go", "faulty_test.go"} {
		source, err := os.ReadFile(filepath.Join("testdata", "faulty", name))
		if err != nil {
			t.Fatal(err)
		}

		for i, line := range strings.Split(string(source), "\n") {
			if match := namedChecks.FindStringSubmatch(line); match != nil {
				for check := range strings.FieldsSeq(match[1]) {
					want = append(want, fmt.Sprintf("%s:%d %s", name, i+1, check))
				}
			}
		}
	}

	findings, err := lint(".", "tagged", false, []string{"./testdata/faulty"})
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, text := range findings {
		match := finding.FindStringSubmatch(text)
		got = append(got, match[1]+" "+match[2])
	}

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("found\n%s\nwant %q", strings.Join(findings, "\n"), want)
	}
}

func TestAPackageThatCannotBeLoadedIsAnError(t *testing.T) {
	_, err := lint(".", "", true, []string{"./testdata/absent"})
	if err == nil {
		t.Error("a package that does not exist has passed")
	}
}
