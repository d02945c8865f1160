package security

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/server/security"
)

func newSecurityCertCmd(a *app.App) *cobra.Command {
	c := a.Declare(app.Traits{Local: true}, &cobra.Command{
		Use:   "cert",
		Short: "Issue and renew certificates with the CA of security init",
		Long: `Issue and renew certificates with the CA of security init.

These commands work offline, on the directory that "millrace security init" wrote.`,
		Args: cobra.ArbitraryArgs,
		RunE: app.RunGroup,
	})
	c.AddCommand(newCertNodeCmd(a), newCertClientCmd(a), newCertRenewCmd(a))
	return c
}

// explainCert says what to do about an error of the directory. exists is the hint for something
// that would be overwritten.
func explainCert(a *app.App, err error, exists string) error {
	hint := "see: " + a.Command + " --help"
	switch {
	case errors.Is(err, fs.ErrExist):
		hint = exists
	case errors.Is(err, fs.ErrPermission):
		hint = "run it as the user who owns the directory"
	}
	return app.Advise(err, hint).Named(codeSecurityDir)
}

func newCertNodeCmd(a *app.App) *cobra.Command {
	var layout security.Layout
	var id int32
	var rack string
	c := &cobra.Command{
		Use:   "node DIR HOST",
		Short: "Write the directory of a further broker",
		Long: `Write the directory of a further broker.

It gets a certificate for HOST, the settings and listeners of the first broker in DIR, and joins the others. They need no change and no restart.`,
		Example: `  millrace security cert node secure m4.example.com
  millrace security cert node secure 10.0.0.7 --node-id 7 --rack eu-1c`,
		Args:              app.Exactly(2, "the directory of security init, and a host"),
		ValidArgsFunction: completeFirstDir,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPort(cmd, layout.Port); err != nil {
				return err
			}
			if !cmd.Flags().Changed("node-id") {
				id = -1
			} else if id < 0 {
				return app.Usagef("--node-id %d: want 0 or more", id)
			}
			dir := security.Dir(args[0])
			b, err := dir.PlanNode(id, args[1], layout)
			if err != nil {
				return explainCert(a, err, "")
			}
			b.Rack = rack
			return addNode(a, dir, b)
		},
	}
	flags := c.Flags()
	flags.Int32Var(&id, "node-id", 0, "the broker's id, which no broker has had (default: the next in DIR)")
	flags.StringVar(&rack, "rack", "", "the failure domain of the broker")
	flags.IntVar(&layout.Port, "port", 0, "where clients connect; the other ports move with it (default: as the first broker, or 1000 higher on a shared host)")
	flags.StringVar(&layout.DataDir, "data-dir", "", "its data directory (default: like the first broker's)")
	flags.StringSliceVar(&layout.ExtraHosts, "extra-host", nil, "a further name or address for the certificate")
	app.CommandLineOnly(c, "node-id", "rack", "port", "data-dir")
	return c
}

func addNode(a *app.App, dir security.Dir, b security.Broker) error {
	certificate, err := dir.AddNode(b)
	if err != nil {
		return explainCert(a, err, "choose another --node-id, or renew that broker's certificate with: millrace security cert renew "+
			app.ShellWords([]string{string(dir), filepath.Base(dir.Node(b.ID))}))
	}
	view := struct {
		initBrokerView
		Certificate security.Certificate `json:"certificate"`
	}{newInitBrokerView(dir, b), certificate}
	return a.Print(view, func(w io.Writer) {
		fmt.Fprintf(w, "wrote %s\n\n", dir.Node(b.ID))
		writeInitBrokers(w, view.initBrokerView)
		fmt.Fprintln(w)
		if finals, _ := fs.Glob(os.DirFS(string(dir)), "*/"+filepath.Base(dir.FinalConfigFile(b.ID))); len(finals) > 0 {
			fmt.Fprintf(w, "It has the settings of %s, and serves no client of the old listeners:\nfinish the migration before you start it.\n\n", finals[0])
		}
		writeStarts(w, "", dir, []security.Broker{b})
	})
}

func newCertClientCmd(a *app.App) *cobra.Command {
	return &cobra.Command{
		Use:   "client DIR NAME",
		Short: "Write a client's certificate, with ready files for its programs",
		Long: `Write a client's certificate, with ready files for its programs.

The client shows it in place of a password, at the listener of "millrace security init --client-certs", and is User:NAME there. It may do nothing until an ACL allows it. For a password, use "millrace user create".`,
		Example:           "  millrace security cert client secure reports\n  millrace security cert client secure reports --format json",
		Args:              app.Exactly(2, "the directory of security init, and a name"),
		ValidArgsFunction: completeFirstDir,
		RunE: func(_ *cobra.Command, args []string) error {
			dir, name := security.Dir(args[0]), args[1]
			c, err := dir.AddClient(name)
			if err != nil {
				return explainCert(a, err, "choose another name, or renew that certificate with: millrace security cert renew "+app.ShellWords(args))
			}
			return a.Print(c, func(w io.Writer) { writeNewClient(w, name, c) })
		},
	}
}

func writeNewClient(w io.Writer, name string, c security.Client) {
	fmt.Fprintf(w, "wrote %s: the certificate of User:%s, valid until %s\n\n", filepath.Dir(c.Files.CLI), name, c.Certificate.Expires.Format(time.DateOnly))
	if c.Missing != nil {
		fmt.Fprint(w, "No broker has a listener for certificates yet. In the first broker's --config file, remove\n",
			"kafka-addr and advertise, and put this under broker-config. Do the same for the others, with\n",
			"their own addresses, and restart them one at a time:\n\n")
		for _, key := range slices.Sorted(maps.Keys(c.Missing)) {
			fmt.Fprintf(w, "  %s: %s\n", key, c.Missing[key])
		}
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "Give it its rights:\n\n   millrace acl add %s --consumer --topic orders --group %[1]s\n\n", name)
	fmt.Fprintf(w, "Copy the directory to the client, which connects like one of these:\n\n   millrace --config %s topic list\n   kcat -F %s -L\n",
		app.ShellWord(c.Files.CLI), app.ShellWord(c.Files.Librdkafka))
	fmt.Fprintf(w, "   kafka-topics.sh --bootstrap-server %s --command-config %s --list\n", app.ShellWord(c.Brokers[0]), app.ShellWord(c.Files.Java))
}

func newCertRenewCmd(a *app.App) *cobra.Command {
	var extraHosts []string
	c := &cobra.Command{
		Use:   "renew DIR [node-ID|CLIENT...]",
		Short: "Replace keys and certificates, by default those of all brokers",
		Long: `Replace keys and certificates, by default those of all brokers.

The new files take the place of the old ones in DIR. A running broker loads them within ten seconds of their arrival, and closes no connection. The old certificates stay valid until they expire or are revoked.

In a directory of "security init --kubernetes" it rewrites secrets.yaml, which you then apply again.`,
		Example: `  millrace security cert renew secure
  millrace security cert renew secure node-2 --extra-host kafka.example.com
  millrace security cert renew secure reports`,
		Args:              app.AtLeastOne("the directory of security init"),
		ValidArgsFunction: completeFirstDir,
		RunE: func(_ *cobra.Command, args []string) error {
			var names []string
			for _, path := range args[1:] { // as a shell completes them: secure/node-1/
				names = append(names, filepath.Base(path))
			}
			dir := security.Dir(args[0])
			renewed, err := dir.Renew(extraHosts, names...)
			if err != nil {
				return explainCert(a, err, "remove what is in the way, and run the command again")
			}
			view := struct {
				Renewed []security.Certificate `json:"renewed"`
			}{renewed}
			return a.Print(view, func(w io.Writer) { writeRenewed(w, dir, renewed) })
		},
	}
	c.Flags().StringSliceVar(&extraHosts, "extra-host", nil, "a name or address to add to the brokers' certificates")
	return c
}

func writeRenewed(w io.Writer, dir security.Dir, renewed []security.Certificate) {
	t, kinds := app.NewTable("FILE", "EXPIRES", "OLD-SERIAL", "HOSTS"), map[security.Kind]bool{}
	for _, c := range renewed {
		t.Add(c.File, c.Expires.Format(time.DateOnly), c.Replaces, app.Join(c.Hosts))
		kinds[c.Kind] = true
	}
	t.Write(w)
	fmt.Fprintf(w, "renewed %s\n\n", app.Count(len(renewed), "certificate"))

	if dir.ForKubernetes() {
		fmt.Fprintf(w, "Run: kubectl apply -f %s\n", app.ShellWord(dir.SecretsFile()))
		fmt.Fprintln(w, "The brokers load it without a restart, once Kubernetes has updated their volumes.")
		fmt.Fprintln(w, "If the old key was stolen, wait until all have, and then run: millrace security revoke OLD-SERIAL")
		return
	}

	if kinds[security.KindBroker] {
		fmt.Fprintln(w, "Copy node.crt and node.key to each broker that runs elsewhere. It loads them within ten seconds.")
	}
	if kinds[security.KindClient] {
		fmt.Fprintln(w, "Copy each client's directory to it again, and restart it.")
	}
	fmt.Fprintln(w, "If an old key was stolen, then run: millrace security revoke OLD-SERIAL")
}
