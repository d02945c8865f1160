package bench

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/bench/benchreport"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

type benchCompareOptions struct {
	app    *app.App
	output benchOutputFlags
}

func newBenchCompareCmd(a *app.App) *cobra.Command {
	o := benchCompareOptions{app: a}
	c := &cobra.Command{
		Use:   "compare FILE...",
		Short: "Show saved results side by side",
		Long: `Show saved results side by side. It needs no cluster.

A FILE is the output of another bench command with --format json; - is standard input. Runs of the
same load come together, or without a named load those of the same command. A report takes at most
six runs of one load.`,
		Example: `  millrace bench run --format json > millrace.json
  millrace bench run -b kafka:9092 --format json > kafka.json
  millrace bench compare millrace.json kafka.json --report bench.html`,
		Args: app.AtLeastOne("a file of results"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.output.check(cmd); err != nil {
				return err
			}
			return o.run(app.Distinct(args))
		},
	}
	o.output.add(a, c, false)
	return c
}

func (o *benchCompareOptions) run(files []string) error {
	var all []benchreport.Run
	for _, name := range files {
		runs, err := o.read(name)
		if err != nil {
			return app.Advise(err, "save results with: millrace bench run --format json > FILE").Named(app.CodeInput)
		}
		all = append(all, runs...)
	}
	return o.output.show(o.app, all)
}

func (o *benchCompareOptions) read(name string) ([]benchreport.Run, error) {
	in := o.app.In
	if name == "-" {
		name = "standard input"
	} else {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	runs, err := benchreport.Read(in, name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return runs, nil
}
