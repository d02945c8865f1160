package bench

import (
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/newtopic"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// The command line that a load prints makes the same load.
func TestBenchLoadsAreCommandLines(t *testing.T) {
	o := benchRunOptions{app: &app.App{}, corpus: "orders", scale: 1, topic: newtopic.Flags{Replicas: 3}}
	var lines string
	for _, load := range append(benchWarmups, benchLoads...) {
		named, err := o.options(load)
		if err != nil {
			t.Fatal(err)
		}
		lines += load.name + ": " + named.line + "\n"
		c := &cobra.Command{Use: load.mode}
		typed := newBenchOptions(o.app, c)
		if err := c.ParseFlags(strings.Fields(named.line)[3:]); err != nil {
			t.Fatal(err)
		}
		if err := typed.check(c); err != nil {
			t.Fatal(err)
		}
		if typed.measure, named.measure, typed.quiet = nil, nil, true; !reflect.DeepEqual(typed, named) {
			t.Errorf("%s is %+v, and its command %+v", load.name, named, typed)
		}
	}
	clitest.Golden(t, "bench-loads.text", app.ExitOK, lines, "")
}

// Only the corpus of real events has values with sizes of their own.
func TestBenchWholeEventsNeedNoCorpus(t *testing.T) {
	c := &cobra.Command{Use: "produce"}
	o := newBenchOptions(&app.App{}, c)
	if err := c.ParseFlags([]string{"--size", "whole"}); err != nil {
		t.Fatal(err)
	}
	if err := o.check(c); err != nil || o.corpus != "events" {
		t.Errorf("corpus %s, %v", o.corpus, err)
	}
}
