package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/localcluster"
)

// commandTimeout only keeps a command that hangs from stalling the whole run.
const commandTimeout = 2 * time.Minute

// terminal is a reader's shell: an empty directory, millrace on the PATH, and brokers on free
// ports that appear to have the addresses in the manual.
type terminal struct {
	dir      string
	bin      string
	ports    []localcluster.Ports
	toReal   *strings.Replacer
	toManual *strings.Replacer

	ownBroker   bool     // the page starts it
	brokerFlags []string // further flags of the brokers that the test starts
}

func newTerminal(t *testing.T, brokers int) *terminal {
	t.Helper()
	self, err := os.Executable()
	check(t, err)
	ports, err := localcluster.FreePorts(brokers)
	check(t, err)
	term := &terminal{dir: t.TempDir(), bin: t.TempDir(), ports: ports}
	check(t, os.Symlink(self, filepath.Join(term.bin, "millrace")))

	var toReal, toManual []string
	standard := localcluster.StandardPorts()
	for i, p := range ports {
		// The ports as "make cluster" has them, as each of three machines has them, and as they are.
		for _, port := range [][3]int{
			{standard[i].Kafka, standard[0].Kafka, p.Kafka},
			{standard[i].RPC, standard[0].RPC, p.RPC},
			{standard[i].HTTP, standard[0].HTTP, p.HTTP},
		} {
			toReal = append(toReal,
				loopback(port[0]), loopback(port[2]),
				fmt.Sprintf("localhost:%d", port[0]), loopback(port[2]),
				fmt.Sprintf("10.0.0.%d:%d", i+1, port[1]), loopback(port[2]))
			toManual = append(toManual, loopback(port[2]), loopback(port[0]))
		}
	}
	term.toReal, term.toManual = strings.NewReplacer(toReal...), strings.NewReplacer(toManual...)
	return term
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// newCluster prepares brokers on the terminal's ports; wrap may replace their command lines. The
// first broker's data appears as ./millrace-data.
func (term *terminal) newCluster(t *testing.T, wrap func(n int, command []string) []string) *localcluster.Cluster {
	t.Helper()
	cluster, err := localcluster.New(localcluster.Config{
		Binary: filepath.Join(term.bin, "millrace"), Dir: t.TempDir(), Ports: term.ports, Wrap: wrap,
		Args: append([]string{"-c", "group.initial.rebalance.delay.ms=0"}, term.brokerFlags...),
	})
	check(t, err)
	t.Cleanup(func() {
		for n := 1; n <= cluster.Nodes(); n++ {
			_ = cluster.Kill(n) // fails only for a broker that a failed test did not start
		}
	})
	check(t, os.Symlink(cluster.DataDir(1), filepath.Join(term.dir, "millrace-data")))
	return cluster
}

// serve starts a broker with a page's own command line, and waits until it is ready. Only its port
// for clients is that of the page's files.
func (term *terminal) serve(t *testing.T, line string) {
	t.Helper()
	cluster := term.newCluster(t, func(int, []string) []string {
		return []string{
			"env", "PATH=" + term.bin + string(os.PathListSeparator) + os.Getenv("PATH"),
			"MILLRACE_RPC_ADDR=" + loopback(term.ports[0].RPC), "MILLRACE_HTTP_ADDR=" + loopback(term.ports[0].HTTP),
			"sh", "-c", `cd "$0" && exec ` + strings.TrimSuffix(line, "&"), term.dir,
		}
	})
	check(t, cluster.Start(t.Context()))
}

// run runs a shell line that has to succeed, and returns its standard output and error.
func (term *terminal) run(t *testing.T, where, line string) string {
	t.Helper()
	switch {
	case term.ownBroker && strings.HasPrefix(line, "millrace security init "):
		line += fmt.Sprintf(" --port %d", term.ports[0].Kafka)
	case term.ownBroker && strings.HasPrefix(line, "millrace server "):
		term.serve(t, line)
		return ""
	}
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", term.toReal.Replace(line))
	cmd.Dir = term.dir
	cmd.WaitDelay = time.Second
	cmd.Env = append(
		slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MILLRACE_") }),
		"PATH="+term.bin+string(os.PathListSeparator)+os.Getenv("PATH"),
		"XDG_CONFIG_HOME="+filepath.Join(term.dir, ".config"), "COLUMNS=80", "TZ=UTC", "LC_ALL=C",
		"MILLRACE_TIMEOUT="+commandTimeout.String()) // a busy machine must not fail a page
	if !term.ownBroker && !strings.HasPrefix(line, "millrace profile ") { // these connect to nothing, and would note the variable
		cmd.Env = append(cmd.Env, "MILLRACE_BROKERS="+loopback(term.ports[0].Kafka))
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %s: %v\n%s", where, line, err, out)
	}
	return term.toManual.Replace(string(out))
}
