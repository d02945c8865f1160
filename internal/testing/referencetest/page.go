// Package referencetest lets a test generate a [Page] of docs/reference and compare it with the
// committed file.
//
//	p := referencetest.NewPage("Configuration")
//	p.Table("Key", "Default")
//	p.Row("retention.ms", "604800000")
//	p.Check(t, "../docs/reference/configuration.md")
//
// The test's name must start with TestReference, and the Makefile's target docs must name its
// package: that target passes the flag -update, which this package defines.
package referencetest

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var updateReference = flag.Bool("update", false, "write the pages under docs/reference anew")

// Page is a generated page of the manual.
type Page struct{ strings.Builder }

// NewPage starts a page with its title.
func NewPage(title string) *Page {
	p := &Page{}
	p.Line("# %s\n\n<!-- Generated from the tables in server/ by `make docs`. Do not edit. -->", title)
	return p
}

// Line appends a formatted line.
func (p *Page) Line(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

// Row appends a row to a table.
func (p *Page) Row(cells ...string) { p.Line("| %s |", strings.Join(cells, " | ")) }

// Table starts a table.
func (p *Page) Table(headers ...string) {
	p.Line("")
	p.Row(headers...)
	p.Line("%s|", strings.Repeat("|---", len(headers)))
}

// Check compares the page with the file at path. With -update it writes the file first.
func (p *Page) Check(t *testing.T, path string) {
	t.Helper()
	if *updateReference {
		if err := os.WriteFile(path, []byte(p.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(strings.ReplaceAll(string(have), "\r\n", "\n"), p.String()); d != "" {
		t.Errorf("%s is out of date; run make docs:\n%s", path, d)
	}
}
