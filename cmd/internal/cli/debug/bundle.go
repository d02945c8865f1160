package debug

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/bundle"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/helptext"
	"github.com/millrace/millrace/cmd/internal/doctor"
)

type debugBundleOptions struct {
	app       *app.App
	output    string
	dataDir   string
	logFiles  []string
	unit      string
	httpAddrs []string
	https     bool // one of them began with https://
}

// debugBundleOutput is the JSON of debug bundle.
type debugBundleOutput struct {
	File string `json:"file"`
	bundle.Manifest
}

func newDebugBundleCmd(a *app.App) *cobra.Command {
	o := debugBundleOptions{app: a}
	c := &cobra.Command{
		Use:   "bundle [-o FILE] [--data-dir DIR] [--log-file FILE]...",
		Short: "Collect what a bug report needs into one zip file",
		Long: `Collect what a bug report needs into one zip file.

It holds the result of "millrace doctor", the cluster's brokers, topics, settings, groups and lag, each broker's metrics and profiles, and logs. It holds no record, and no value whose key names a secret. It does hold the names of hosts, topics, groups and clients: look through it before you share it.

What cannot be collected is listed, and does not change the exit code. Each part gets --timeout, and the whole bundle six times that. Run it on a broker's machine to get that broker's profiles and log.`,
		Example: `  millrace debug bundle
  millrace debug bundle --data-dir /var/lib/millrace -o broker1.zip
  docker logs millrace 2>&1 | millrace debug bundle --log-file -`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(o.logFiles) > 0 && !cmd.Flags().Changed("unit") {
				o.unit = "none"
			}
			return o.run(cmd.Context())
		},
	}
	flags := c.Flags()
	flags.StringVarP(&o.output, "output", "o", "", "the file to create; - for standard output (default: millrace-bundle-TIME.zip)")
	flags.StringVar(&o.dataDir, "data-dir", "", "check this directory, and list its files")
	flags.StringArrayVar(&o.logFiles, "log-file", nil, "a broker's log, in place of the journal; - for standard input; repeatable")
	flags.StringVar(&o.unit, "unit", "millrace", "the systemd unit whose journal is read; none: no journal")
	flags.StringSliceVar(&o.httpAddrs, "http-addr", nil, "HTTP addresses of brokers that do not start, or are not found by themselves")
	app.CommandLineOnly(c, "output")
	return c
}

func (o *debugBundleOptions) run(ctx context.Context) error {
	a := o.app
	if err := o.check(); err != nil {
		return err
	}
	now := a.Now()
	root := "millrace-bundle-" + now.UTC().Format("20060102T150405Z")
	out := debugBundleOutput{File: cmp.Or(o.output, root+".zip")}
	write := func(w io.Writer) error {
		report, err := (&doctorOptions{app: a, dataDir: o.dataDir}).examine(ctx)
		if err != nil {
			return err
		}
		out.Manifest, err = bundle.Write(ctx, w, root, now, a.Timeout, slices.Concat(o.ownItems(report), o.clusterItems(report), o.brokerItems(report)))
		if err != nil && ctx.Err() == nil {
			return app.Advise(fmt.Errorf("write the bundle: %w", err), "is the disk full? choose another place with -o").Named(app.CodeOutput)
		}
		if err == nil && !report.OK {
			a.Notef("millrace doctor finds %s", app.Count(report.Failures, "failure"))
		}
		return err
	}
	var err error
	if o.output == "-" {
		err = write(a.Out)
	} else {
		err = app.CreatePrivate(out.File, write)
	}
	if err != nil {
		return err
	}
	o.noteMissing(out.Missing)
	if o.output == "-" {
		out.File = "a bundle to standard output"
		out.write(a.Err, unwrapped)
		return nil
	}
	return a.Print(out, func(w io.Writer) { out.write(w, a.HelpWidth()) })
}

// check names all that is wrong with the flags, and gives --http-addr the form to dial. That flag
// may come from a broker's own environment or file, where it is an address to listen on.
func (o *debugBundleOptions) check() error {
	var faults []string
	if o.output == "-" && o.app.OutTerminal {
		faults = append(faults, "-o - would write a zip file to the terminal: redirect standard output")
	}
	o.logFiles = slices.Compact(slices.Sorted(slices.Values(o.logFiles)))
	if slices.Contains(o.logFiles, "-") && o.app.Terminal {
		faults = append(faults, "--log-file - reads standard input, which is a terminal: pipe the log in")
	}
	if o.unit == "" {
		faults = append(faults, "--unit is empty: name a systemd unit, or none")
	}
	o.httpAddrs = slices.DeleteFunc(o.httpAddrs, func(address string) bool { return address == "none" })
	for i, address := range o.httpAddrs {
		bare, https := strings.CutPrefix(strings.TrimPrefix(strings.TrimSpace(address), "http://"), "https://")
		o.https = o.https || https
		host, port, err := net.SplitHostPort(strings.TrimSuffix(bare, "/"))
		if err != nil || port == "" || strings.Trim(port, "0123456789") != "" || strings.ContainsAny(host, `/\@?# `) {
			faults = append(faults, fmt.Sprintf("--http-addr %q: want host:port, such as 127.0.0.1:9644", address))
		} else if host == "" || host == "*" || net.ParseIP(host).IsUnspecified() {
			host = "127.0.0.1"
		}
		o.httpAddrs[i] = net.JoinHostPort(host, port)
	}
	o.httpAddrs = slices.Compact(slices.Sorted(slices.Values(o.httpAddrs)))
	if len(faults) > 0 {
		return app.Usagef("%s", strings.Join(faults, "; "))
	}
	return nil
}

// ownItems are those that need no broker.
func (o *debugBundleOptions) ownItems(report doctor.Report) []bundle.Item {
	items := []bundle.Item{
		o.command("version.json", nil, "version"), bundle.JSON("doctor.json", report),
		{Name: "doctor.txt", Collect: func(context.Context) ([]byte, error) {
			var page bytes.Buffer
			writeDoctorReport(&page, report, unwrapped)
			return page.Bytes(), nil
		}},
	}
	if o.dataDir != "" {
		items = append(items, bundle.Listing("data-dir.txt", o.dataDir))
	}
	if o.unit != "none" {
		items = append(items, bundle.Journal("logs/journal.log", o.unit))
	}
	for i, file := range o.logFiles {
		if file == "-" {
			items = append(items, bundle.LogStream("logs/stdin.log", o.app.In))
		} else { // files of several brokers may have one name
			items = append(items, bundle.LogFile(fmt.Sprintf("logs/%d-%s", i+1, portableName(filepath.Base(file))), file))
		}
	}
	return items
}

// portableName makes a text the name of a file that every system can unpack.
func portableName(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || strings.ContainsRune(`/\:*?"<>|[] `, r) {
			return '_'
		}
		return r
	}, text)
}

func (o *debugBundleOptions) asker(route doctor.Route) bundle.Ask {
	return func(ctx context.Context, f func(context.Context, *client.Client) error) error {
		return requestVia(ctx, o.app, route, f)
	}
}

func (o *debugBundleOptions) clusterItems(report doctor.Report) []bundle.Item {
	seeds, ask := report.Route.Seeds, o.asker(report.Route)
	if len(seeds) == 0 && report.Rejected {
		return []bundle.Item{bundle.Unavailable("cluster/", "TLS or the login failed; for the cause run: millrace doctor")}
	} else if len(seeds) == 0 {
		return []bundle.Item{bundle.Unavailable("cluster/", "no broker answered at "+strings.Join(o.app.Brokers, ", ")+
			"; for one that runs, name its --http-addr")}
	}
	return []bundle.Item{
		o.command("cluster/info.json", seeds, "cluster", "info"),
		o.command("cluster/health.json", seeds, "cluster", "health"),
		o.command("cluster/brokers.json", seeds, "cluster", "brokers"),
		o.command("cluster/partitions.json", seeds, "cluster", "partitions"),
		o.command("cluster/topics.json", seeds, "topic", "list", "--internal"),
		o.command("cluster/groups.json", seeds, "group", "list"),
		bundle.TopicSettings("cluster/topic-settings.json", ask),
		bundle.GroupOffsets("cluster/group-offsets.json", ask),
	}
}

func (o *debugBundleOptions) brokerItems(report doctor.Report) (items []bundle.Item) {
	named := slices.Clone(o.httpAddrs)
	as, _ := o.app.Credentials() // the doctor has used them
	for _, b := range report.Brokers {
		dir := fmt.Sprint("broker-", b.Node)
		if b.Kafka == "" {
			items = append(items, bundle.Unavailable(dir+"/", b.NoHTTP))
			continue
		}
		items = append(items, bundle.BrokerSettings(dir+"/settings.json", o.asker(report.Route), b.Node))
		if b.Status != nil {
			items = append(items, bundle.JSON(dir+"/status.json", b.Status))
		}
		if b.HTTP == "" {
			items = append(items, bundle.Unavailable(dir+"/metrics.txt", b.NoHTTP+"; --http-addr names one for metrics and profiles"))
			continue
		}
		host, _, _ := net.SplitHostPort(b.Kafka) // b.HTTP has an IP address, which the certificate may lack
		items = append(items, bundle.HTTP(dir, bundle.Site{Address: b.HTTP, HTTPS: b.HTTPS, Host: host, Credentials: as})...)
		named = slices.DeleteFunc(named, func(address string) bool { return address == b.HTTP })
	}
	for _, address := range named {
		site := bundle.Site{Address: address, HTTPS: o.https || as.TLS != nil, Credentials: as}
		items = append(items, bundle.HTTP("http-"+portableName(address), site)...)
	}
	return items
}

// command is an item with the JSON of another command. That runs without the user's environment,
// whose settings were meant for this one.
func (o *debugBundleOptions) command(name string, brokers []string, args ...string) bundle.Item {
	args = append(args, "--format=json", "--timeout="+o.app.Timeout.String())
	if len(brokers) > 0 {
		args = append(args, "--brokers="+strings.Join(brokers, ","))
	}
	return bundle.Item{Name: name, Collect: func(ctx context.Context) ([]byte, error) {
		var out, complaints bytes.Buffer
		o.app.RunOther(ctx, args, &out, &complaints)
		// The exit code does not tell: cluster health exits with 1 when it has most to say.
		for line := range bytes.Lines(complaints.Bytes()) {
			var said struct{ Error *struct{ Message string } }
			if json.Unmarshal(line, &said) == nil && said.Error != nil {
				return out.Bytes(), errors.New(said.Error.Message)
			}
		}
		return out.Bytes(), nil
	}}
}

// noteMissing has one note for each reason.
func (o *debugBundleOptions) noteMissing(missing []bundle.Missing) {
	var reasons []string
	names := map[string][]string{}
	for _, m := range missing {
		if names[m.Reason] == nil {
			reasons = append(reasons, m.Reason)
		}
		names[m.Reason] = append(names[m.Reason], m.Name)
	}
	for _, reason := range reasons {
		o.app.Notef("missing %s: %s", strings.Join(names[reason], ", "), reason)
	}
}

func (out debugBundleOutput) write(w io.Writer, width int) {
	files, widest := map[string][]string{"./": {bundle.ManifestName}}, len("./")
	for _, f := range out.Files {
		dir := path.Dir(f.Name) + "/"
		files[dir], widest = append(files[dir], app.Escape(path.Base(f.Name))), max(widest, len(dir))
	}
	fmt.Fprintf(w, "wrote %s: %s, %d missing\n", app.Escape(out.File), app.Count(len(out.Files)+1, "file"), len(out.Missing))
	for _, dir := range slices.Sorted(maps.Keys(files)) {
		fmt.Fprintln(w, helptext.Row(fmt.Sprintf("  %-*s  ", widest, dir), strings.Join(files[dir], " "), width))
	}
	fmt.Fprintln(w, helptext.Row("", "It holds no records, but names of hosts, topics and groups: look before you share it.", width))
}
