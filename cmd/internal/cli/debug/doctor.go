package debug

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/helptext"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/cmd/internal/profile"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

type doctorOptions struct {
	app     *app.App
	dataDir string
	local   bool

	production bool
	skip       []string // items of the checklist
}

// NewDoctorCmd returns millrace doctor.
func NewDoctorCmd(a *app.App) *cobra.Command {
	o := doctorOptions{app: a}
	c := a.Declare(app.Traits{Heading: app.OperateCluster}, &cobra.Command{
		Use:   "doctor [--data-dir DIR] [--local | --production]",
		Short: "Check addresses, limits, disks, clocks and versions",
		Long: `Check addresses, limits, disks, clocks and versions, look for transactions that keep consumers waiting, for groups with dead or missed records and for connectors in trouble, and say what to do about each problem.

It contacts the addresses in --brokers and those that their cluster advertises, and changes nothing there. With --data-dir it also checks a directory on this machine, in which it writes and removes one small file.

The exit code is 0 if no check failed, even with warnings, 1 if one failed, 3 if no broker answered, and 4 if none accepted TLS or the login.

With --production it goes through the checklist for production instead, and says for each item that it is ok, what to do, or why it was not checked. It then exits with 1 unless every item is ok, is named in --skip, or can only be checked by hand. This needs Describe on the cluster, DescribeConfigs on all topics, and Read on the topic prefix __connectors.`,
		Example: `  millrace doctor -b 10.0.0.1:9092
  millrace doctor --production --skip racks
  millrace doctor --local --data-dir /var/lib/millrace`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	})
	c.Flags().StringVar(&o.dataDir, "data-dir", "", "also check this directory as a place for a broker's data")
	c.Flags().BoolVar(&o.local, "local", false, "check only this machine, and contact no broker")
	c.Flags().BoolVar(&o.production, "production", false, "go through the checklist for production")
	c.Flags().StringSliceVar(&o.skip, "skip", nil, "items of that checklist that you have decided against")
	return c
}

func (o *doctorOptions) run(ctx context.Context) error {
	if err := o.checkFlags(); err != nil {
		return err
	}

	report, err := o.examine(ctx)
	if err != nil {
		return err
	}

	passed, err := o.print(ctx, report)
	switch {
	case err != nil:
		return err
	case report.Rejected && len(report.Route.Seeds) == 0:
		return &app.Silent{Code: app.ExitDenied}
	case !o.local && len(report.Route.Seeds) == 0:
		o.app.Notef("no broker answered; name another with --brokers, or check only this machine with --local")
		return &app.Silent{Code: app.ExitUnreachable}
	case !passed:
		return &app.Silent{Code: app.ExitError}
	}
	return nil
}

// print shows the report, or the checklist that follows from it, and reports whether the cluster has passed.
func (o *doctorOptions) print(ctx context.Context, report doctor.Report) (passed bool, _ error) {
	width := o.app.HelpWidth()
	if !o.app.OutTerminal {
		width = unwrapped
	}
	if !o.production {
		return report.OK, o.app.Print(report, func(w io.Writer) { writeDoctorReport(w, report, width) })
	}

	list := o.checklist(ctx, report)
	if err := ctx.Err(); err != nil {
		return false, err
	}
	return list.OK, o.app.Print(list, func(w io.Writer) { writeChecklist(w, list, width) })
}

// unwrapped is a width at which each check stays on one line, for grep.
const unwrapped = 1 << 20

func (o *doctorOptions) examine(ctx context.Context) (report doctor.Report, err error) {
	options := doctor.Options{
		DataDir: o.dataDir, Version: o.app.Version, Timeout: o.app.Timeout,
		Health: o.health, Transactions: o.transactions, Groups: o.groups, Connectors: o.connectors, Clients: o.clients,
	}
	if !o.local {
		if options.Bootstrap, err = profile.ParseBrokers(o.app.Brokers); err != nil {
			return report, app.Usagef("%s", err)
		}
		if options.Credentials, err = o.app.Credentials(); err != nil {
			return report, err
		}
		options.Rejection = o.rejection
	}

	// The report says what a missing right has kept it from checking, so that is no denial to record.
	return doctor.Run(ops.Optional(ctx), options), ctx.Err()
}

// rejection lets the SDK say why TLS or the login fails at an address.
func (o *doctorOptions) rejection(ctx context.Context, address string) *doctor.Finding {
	one := *o.app
	one.Brokers = []string{address}
	c, err := one.Open(ctx)
	if err == nil {
		c.Close()
	}
	if rejected, ok := errors.AsType[*client.SecurityError](err); ok {
		return &doctor.Finding{Message: rejected.Error(), Hint: one.RejectionHint(rejected)}
	}
	return nil
}

// requestVia is request for a cluster that the doctor has seen. It may be called concurrently.
func requestVia(ctx context.Context, a *app.App, route doctor.Route, f func(context.Context, *client.Client) error) error {
	c, err := openVia(ctx, a, route)
	if err != nil {
		return err
	}
	defer c.Close()
	return probe.RetryOnDialError(ctx, func() error { return f(ctx, c) })
}

// openVia connects to a cluster that the doctor has seen.
func openVia(ctx context.Context, a *app.App, route doctor.Route) (*client.Client, error) {
	routed := *a
	routed.Brokers = route.Seeds
	as, err := a.Credentials()
	if err != nil {
		return nil, err
	}
	as.TLS = nil // the route adds it
	return routed.OpenAs(ctx, as, client.WithKgo(kgo.RetryBackoffFn(app.QuestionPause), kgo.Dialer(route.Dial)))
}

func (o *doctorOptions) health(ctx context.Context, route doctor.Route) (_ doctor.Health, err error) {
	var h probe.HealthOutput
	err = requestVia(ctx, o.app, route, func(ctx context.Context, c *client.Client) (err error) {
		h, err = probe.Health(ctx, c)
		return err
	})

	if err == nil && len(h.Denied) > 0 {
		err = fmt.Errorf("only the topics that may be described were checked: %w", o.app.Lacks(kerr.ClusterAuthorizationFailed, h.Denied[0]))
	}
	margin := tags.Margin{Survives: h.Survives, Shortfalls: h.Shortfalls}
	return doctor.Health{Problems: h.Problems, Margin: margin}, err
}

func writeDoctorReport(w io.Writer, r doctor.Report, width int) {
	const statusWidth = len("not checked")
	area := ""
	for _, c := range r.Checks {
		if c.Area != area {
			area = c.Area
			fmt.Fprintln(w, strings.ToUpper(area))
		}
		head := fmt.Sprintf("  %-*s  ", statusWidth, strings.ReplaceAll(string(c.Status), "_", " "))
		fmt.Fprintln(w, helptext.Row(head, app.Escape(c.Message), width))
		if !c.Since.IsZero() {
			fmt.Fprintln(w, strings.Repeat(" ", len(head))+"since "+c.Since.UTC().Format(time.RFC3339))
		}
		if c.Hint != "" {
			fmt.Fprintln(w, helptext.Row(strings.Repeat(" ", len(head)), "hint: "+app.Escape(c.Hint), width))
		}
	}
	fmt.Fprintf(w, "\n%s\n", doctorSummary(r))
}

func doctorSummary(r doctor.Report) string {
	passed := len(r.Checks) - r.Failures - r.Warnings - r.NotChecked
	return fmt.Sprintf("%s, %s, %d not checked, %d ok", app.Count(r.Failures, "failure"), app.Count(r.Warnings, "warning"), r.NotChecked, passed)
}
