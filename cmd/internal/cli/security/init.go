package security

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/profile"
	"github.com/millrace/millrace/server/security"
)

// codeSecurityDir names a failure to read or write the directory of security init.
const codeSecurityDir = "SECURITY_DIRECTORY"

func newSecurityInitCmd(a *app.App) *cobra.Command {
	var layout security.Layout
	var existing bool
	var release security.Release
	c := a.Declare(app.Traits{Local: true}, &cobra.Command{
		Use:   "init DIR HOST... | DIR --existing | DIR --kubernetes NAME -n NAMESPACE",
		Short: "Write everything for a secure cluster and its clients",
		Long: `Write everything for a secure cluster into the new directory DIR: a CA, a directory for the broker on each HOST, and the files with which clients log in as the superuser admin. The brokers use TLS on all ports, ask clients for a password, and enforce ACLs.

A HOST is the name or IP address that clients and other brokers dial. Repeat it for several brokers on one machine. The command works offline and overwrites nothing.

With --existing it asks a running cluster without TLS for its brokers, and writes settings with which they keep their data and all their clients. It changes nothing there, and prints the steps to take.

With --kubernetes it writes DIR/secrets.yaml, with the two Secrets that a release of the chart of "millrace generate helm" needs.`,
		Example: `  millrace security init secure localhost
  millrace security init secure localhost localhost localhost
  millrace security init secure m1.example.com m2.example.com m3.example.com
  millrace security init secure --existing -b m1.example.com:9092
  millrace security init secure --kubernetes log --namespace events`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("kubernetes") || cmd.Flags().Changed("namespace") {
				if err := checkKubernetesUsage(cmd, args); err != nil {
					return err
				}
				release.ExtraHosts = layout.ExtraHosts
				return initKubernetes(a, security.Dir(args[0]), release)
			}

			if err := checkPort(cmd, layout.Port); err != nil {
				return err
			}
			if existing {
				return initExisting(cmd.Context(), a, args, layout)
			}
			return initSecurity(a, args, layout)
		},
		ValidArgsFunction: completeFirstDir,
	})
	flags := c.Flags()
	flags.IntVar(&layout.Port, "port", 0, "where clients connect; the other ports move with it (default 9092; with --existing, the next free one)")
	flags.StringVar(&layout.DataDir, "data-dir", "", "the data directory of each broker (default ./millrace-data-ID)")
	flags.StringSliceVar(&layout.ExtraHosts, "extra-host", nil, "a further name or address for all certificates, such as a load balancer's")
	flags.BoolVar(&layout.ClientCertificates, "client-certs", false, "add a listener at the next port, for clients with a certificate")
	flags.BoolVar(&existing, "existing", false, "write settings for the running cluster of --brokers")
	flags.StringVar(&release.Name, "kubernetes", "", "write Secrets for the Helm release of this name")
	flags.StringVarP(&release.Namespace, "namespace", "n", "", "the namespace of that release")
	app.CommandLineOnly(c, "port", "data-dir", "existing", "kubernetes", "namespace")
	return c
}

// checkPort rejects a --port that security.Layout would take for the default.
func checkPort(cmd *cobra.Command, port int) error {
	if cmd.Flags().Changed("port") && port < 1 {
		return app.Usagef("--port %d: want 1 or more, since the files must name it", port)
	}
	return nil
}

func completeFirstDir(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return app.CompleteDirs(cmd, args, typed)
}

func initSecurity(a *app.App, args []string, layout security.Layout) error {
	const example = "such as: millrace security init secure localhost"
	switch {
	case len(args) < 2 || args[0] == "":
		return app.Usagef("%s needs a directory, then a host for each broker", a.Command).WithHint(example)
	case looksLikeHost(args[0], args[1:]):
		return app.Usagef("the directory comes first, and %s looks like a host", args[0]).
			WithHint("such as: millrace security init secure " + app.ShellWords(args) + "; for a directory of that name, write " + app.ShellWord("./"+args[0]))
	}
	brokers, err := security.Plan(args[1:], layout)
	if err != nil {
		return app.Usagef("%s", err)
	}
	dir := security.Dir(args[0])
	if err := dir.Init(brokers...); err != nil {
		return explainInit(dir, err)
	}
	view := newInitView(dir, brokers)
	return a.Print(view, func(w io.Writer) {
		view.writeSummary(w)
		writeStarts(w, "1. ", dir, brokers)
		fmt.Fprintf(w, "\n2. Log in as %s. The profile serves all later commands:\n\n", security.Admin)
		fmt.Fprintf(w, "   %s\n   millrace cluster health --exit-when-healthy\n", importCommand(dir, view.Admin))
		fmt.Fprint(w, "\n3. Give each application a user, its rights, and ", dir.CAFile(), ":\n\n",
			"   millrace user create billing\n   millrace acl add billing --producer --topic orders\n")
	})
}

// looksLikeHost reports whether dir is more likely the first host, with the directory left out.
// A path, such as ./NAME, never is.
func looksLikeHost(dir string, hosts []string) bool {
	if filepath.Base(dir) != dir {
		return false
	}
	_, domain, _ := strings.Cut(dir, ".")
	return dir == "localhost" || net.ParseIP(dir) != nil || slices.ContainsFunc(hosts, func(host string) bool {
		_, ofHost, _ := strings.Cut(host, ".")
		return host == dir || domain != "" && strings.EqualFold(domain, ofHost)
	})
}

// explainInit says what to do about a directory that was not written.
func explainInit(dir security.Dir, err error) error {
	_, statErr := os.Stat(dir.CAFile())
	hasCA := statErr == nil

	var hint string
	switch {
	case !errors.Is(err, fs.ErrExist):
		hint = "nothing was written; name a directory that you can write"
	case dir.ForKubernetes():
		hint = fmt.Sprintf("it has Secrets already: create them with: kubectl apply -f %s; for another cluster, name a new directory", app.ShellWord(dir.SecretsFile()))
	case hasCA:
		hint = fmt.Sprintf("it has a CA already: add a broker with: millrace security cert node %s HOST; for another cluster, name a new directory", app.ShellWord(string(dir)))
	default:
		hint = "name a directory that does not exist yet, such as: secure"
	}
	return app.Advise(err, hint).Named(codeSecurityDir)
}

// initView is what security init has written.
type initView struct {
	Directory string               `json:"directory"`
	CA        string               `json:"ca"`
	Brokers   []initBrokerView     `json:"brokers"`
	User      string               `json:"user"`
	Admin     security.ClientFiles `json:"client_files"`
}

type initBrokerView struct {
	Node    int32  `json:"node"`
	Kafka   string `json:"kafka"`
	RPC     string `json:"rpc"`
	DataDir string `json:"data_dir"`
	Config  string `json:"config"`
}

func newInitView(dir security.Dir, brokers []security.Broker) initView {
	view := initView{Directory: string(dir), CA: dir.CAFile(), User: security.Admin, Admin: dir.AdminFiles()}
	for _, b := range brokers {
		view.Brokers = append(view.Brokers, newInitBrokerView(dir, b))
	}
	return view
}

func newInitBrokerView(dir security.Dir, b security.Broker) initBrokerView {
	return initBrokerView{b.ID, b.Address("SASL_SSL"), cmp.Or(b.RPCAdvertise, b.RPCAddr), b.DataDir, dir.ConfigFile(b.ID)}
}

func (v initView) writeSummary(w io.Writer) {
	fmt.Fprintf(w, "wrote %s: a CA, %s and the superuser %s\n\n", v.Directory, app.Count(len(v.Brokers), "broker"), v.User)
	writeInitBrokers(w, v.Brokers...)
	fmt.Fprintf(w, "\nKeep %s (the CA's key) and %s (the password) to yourself; no broker needs them.\n\n",
		filepath.Join(v.Directory, "ca"), filepath.Dir(v.Admin.CLI))
}

func writeInitBrokers(w io.Writer, brokers ...initBrokerView) {
	t := app.NewTable(">NODE", "KAFKA", "RPC", "DATA-DIR")
	for _, b := range brokers {
		t.Add(b.Node, b.Kafka, b.RPC, b.DataDir)
	}
	t.Write(w)
}

// onThisMachine reports whether a broker is dialed at a loopback address.
func onThisMachine(b security.Broker) bool {
	return b.Hosts[0] == "localhost" || net.ParseIP(b.Hosts[0]).IsLoopback()
}

// writeStarts says how to start brokers.
func writeStarts(w io.Writer, step string, dir security.Dir, brokers []security.Broker) {
	waits := app.Plural(len(brokers), "", ". None is ready until all run")
	if onThisMachine(brokers[0]) {
		fmt.Fprintf(w, "%sStart %s%s:\n\n", step, app.Plural(len(brokers), "the broker", "each broker in a terminal of its own"), waits)
	} else {
		fmt.Fprintf(w, "%sCopy %s directory to its host, and start it there%s:\n\n", step, app.Plural(len(brokers), "the broker's", "each broker's"), waits)
		writeCopies(w, dir, brokers)
	}
	writeServerCommands(w, dir, brokers)
}

func writeServerCommands(w io.Writer, dir security.Dir, brokers []security.Broker) {
	for _, b := range brokers {
		if onThisMachine(b) {
			fmt.Fprintf(w, "   millrace server --config %s\n", app.ShellWord(dir.ConfigFile(b.ID)))
		} else {
			fmt.Fprintf(w, "   millrace server --config %s   # on %s\n", copiedConfig(dir, b), b.Hosts[0])
		}
	}
}

func writeCopies(w io.Writer, dir security.Dir, brokers []security.Broker) {
	for _, b := range brokers {
		fmt.Fprintf(w, "   scp -rp %s %s\n", app.ShellWord(dir.Node(b.ID)), app.ShellWord(net.JoinHostPort(b.Hosts[0], "")))
	}
}

// copiedConfig is the path of a broker's file in a copy of its directory.
func copiedConfig(dir security.Dir, b security.Broker) string {
	return filepath.Base(dir.Node(b.ID)) + "/" + filepath.Base(dir.ConfigFile(b.ID))
}

// importCommand makes a profile that is named after the directory.
func importCommand(dir security.Dir, files security.ClientFiles) string {
	name := filepath.Base(string(dir))
	if profile.CheckName(name) != nil {
		name = "secure"
	}
	return fmt.Sprintf("millrace profile import %s %s --use", name, app.ShellWord(files.CLI))
}
