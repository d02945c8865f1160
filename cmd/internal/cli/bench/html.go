package bench

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/bench/benchreport"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// benchOutputFlags are the flags that say what becomes of results.
type benchOutputFlags struct{ report, label string }

func (f *benchOutputFlags) add(a *app.App, c *cobra.Command, measures bool) {
	c.Flags().StringVar(&f.report, "report", "", "also write an HTML file with plots, which needs no network")
	app.CommandLineOnly(c, "report")
	a.CompleteFlag(c, "report", app.CompleteFiles)
	if measures {
		c.Flags().StringVar(&f.label, "label", "", "the name of these results in reports (default: the brokers' software)")
		app.CommandLineOnly(c, "label")
	}
}

// check finds out before the load runs whether its report can be written. It leaves no file.
func (f *benchOutputFlags) check(cmd *cobra.Command) error {
	if !cmd.Flags().Changed("report") {
		return nil
	}
	if f.report == "" || strings.HasPrefix(f.report, "-") {
		return app.Usagef("--report takes the name of a file, got %q", f.report).WithHint("for example: --report bench.html")
	}
	if err := mayWriteReport(f.report); err != nil {
		return app.Advise(fmt.Errorf("--report: %w", err), "name a new file in a directory that exists and that you may write").Named(app.CodeOutput)
	}
	return nil
}

// mayWriteReport lets a report replace only another, so that a slip costs no saved results.
func mayWriteReport(name string) error {
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
		if err != nil {
			return err
		}
		return errors.Join(file.Close(), os.Remove(name))
	} else if err != nil {
		return err
	} else if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is a directory or a device, not a file", name)
	}
	file, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	start, err := io.ReadAll(io.LimitReader(file, int64(len(benchreport.Opening))))
	if err == nil && len(start) > 0 && string(start) != benchreport.Opening {
		return fmt.Errorf("%s exists and is no report of bench, so it is not overwritten", name)
	}
	return err
}

// show prints the table of several runs, and writes their report.
func (f *benchOutputFlags) show(a *app.App, runs []benchreport.Run) error {
	err := a.Print(benchreport.Runs{Runs: runs}, func(w io.Writer) { writeBenchTable(w, benchreport.Compare(runs)) })
	return errors.Join(err, f.writeReport(a, runs))
}

// writeReport writes the report, if one is asked for.
func (f *benchOutputFlags) writeReport(a *app.App, runs []benchreport.Run) error {
	if f.report == "" {
		return nil
	}
	page, err := benchreport.HTML(benchreport.Compare(runs))
	if err != nil {
		return app.Advise(err, "compare fewer results").Named(app.CodeInput)
	}
	if err := os.WriteFile(f.report, page, 0o666); err != nil {
		return app.Advise(fmt.Errorf("write the report: %w", err), "is the disk full?").Named(app.CodeOutput)
	}
	if a.Format == "text" {
		fmt.Fprintf(a.Err, "wrote %s\n", app.Escape(f.report))
	}
	return nil
}
