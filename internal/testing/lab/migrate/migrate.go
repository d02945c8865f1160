// Package migrate secures a running plaintext cluster by the commands of docs/security/brokers.md.
// It is behind make migrate:
//
//	lab migrate -seed 7
//
// Three broker processes go through all steps under load, and one is killed in each. The clients of
// package durability work on the old listener until step 4 moves them, and others on the new one
// from step 3 on. The transactions of package txnload go on throughout. Nothing acknowledged may be
// lost, and no client may get an error that it cannot retry. No verdict depends on timing.
//
// The last line is "migrate: ok ..." or "migrate: FAILED ...". The data of a failed run is kept.
package migrate

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/server/security"
)

const (
	brokers = 3
	// runLimit bounds the run, and waitLimit each wait for the clients, in case they hang.
	runLimit, waitLimit = 30 * time.Minute, 2 * time.Minute
)

// Command is lab migrate.
var Command = command.Command{
	Name: "migrate", Summary: "secure a running cluster under load, with a kill in each step", Setup: setup,
}

func setup(flags *flag.FlagSet) command.Run {
	m := new(migration)
	command.BinaryFlag(flags, &m.binary)
	command.SeedFlag(flags, &m.seed)
	return func(ctx context.Context) error {
		return command.Campaign(ctx, os.Stdout, "migrate", &m.seed, func() (string, error) { return m.run(ctx) })
	}
}

// migration is one run.
type migration struct {
	binary string
	seed   int64
	rng    *rand.Rand
	dir    string
	files  security.Dir

	cluster *localcluster.Cluster
	// configs has the --config of each broker that no longer starts with its flags.
	configs map[int]string
	// operator runs the commands of the manual.
	operator shell
	kills    int

	faults *durability.Faults
	clients
}

func (m *migration) run(ctx context.Context) (line string, err error) {
	if m.dir, err = os.MkdirTemp("", "millrace-migrate-"); err != nil {
		return "", fmt.Errorf("temporary directory: %w", err)
	}
	m.rng, m.faults = rand.New(rand.NewPCG(uint64(m.seed), 0)), durability.NewFaults()
	m.files, m.configs = security.Dir(filepath.Join(m.dir, "secure")), map[int]string{}
	limited, cancel := context.WithTimeout(ctx, runLimit)
	defer cancel()
	if err = m.prepare(); err == nil {
		err = m.play(limited)
		m.closeClients()
		cancel() // brokers that still run have failed, and are killed
		_ = m.cluster.Close(limited)
	}
	if err = errors.Join(err, m.faults.Err()); err != nil && ctx.Err() == nil {
		return "", fmt.Errorf("%w\ndata and logs are kept in %s", err, m.dir)
	}
	return fmt.Sprintf("migrate: ok seed=%d kills=%d acknowledged=%d lost=0 errors=0", m.seed, m.kills, m.acknowledged()),
		errors.Join(err, os.RemoveAll(m.dir))
}

// prepare lays the cluster out. It reserves the ports of five brokers and uses the first nine, so
// that those which security init chooses for the new listeners are reserved too.
func (m *migration) prepare() error {
	ports, err := localcluster.FreePorts(5)
	if err != nil {
		return err
	}
	first := ports[0].Kafka
	for i := range brokers {
		ports[i].Kafka, ports[i].RPC, ports[i].HTTP = first+i, first+brokers+i, first+2*brokers+i
	}
	m.cluster, err = localcluster.New(localcluster.Config{
		Binary: m.binary, Dir: m.dir, Ports: ports[:brokers], Args: txnload.BrokerArgs,
		Wrap: func(n int, line []string) []string {
			if file := m.configs[n]; file != "" {
				return []string{m.binary, "server", "--config", file}
			}
			return line
		},
	})
	if err == nil {
		m.operator = m.anonymous("operator")
	}
	return err
}

func (m *migration) play(ctx context.Context) error {
	for _, step := range steps {
		fmt.Println(step.title)
		if err := step.play(m, ctx); err != nil {
			return fmt.Errorf("%s: %w", step.title, err)
		}
		if err := errors.Join(m.awaitClients(ctx), m.faults.Err()); err != nil {
			return fmt.Errorf("after %s: %w", step.title, err)
		}
		if err := m.expectNext(ctx, step.next); err != nil {
			return err
		}
		select {
		case exit := <-m.cluster.Exits():
			return exit.Err
		default:
		}
	}
	return m.verify(ctx)
}

// shell runs commands with a directory of profiles of its own.
type shell struct {
	binary, home string
	// args are added to every command.
	args []string
}

// anonymous returns a shell whose commands go to the old listeners.
func (m *migration) anonymous(name string) shell {
	return shell{m.binary, filepath.Join(m.dir, name), []string{"-b", strings.Join(m.cluster.Addrs(), ",")}}
}

// output runs a command, and returns all that it printed. It tries again if the cluster was
// unavailable, as it seems to be on a busy machine.
func (s shell) output(ctx context.Context, args ...string) (string, error) {
	const unavailable, tries = 3, 3
	for try := 1; ; try++ {
		out, err := s.once(ctx, args)
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != unavailable || try == tries {
			return out, err
		}
		fmt.Printf("   unavailable: %s\n", strings.TrimSpace(err.Error()))
	}
}

func (s shell) once(ctx context.Context, args []string) (string, error) {
	c := exec.CommandContext(ctx, s.binary, slices.Concat(args, s.args)...)
	c.Env = []string{"HOME=" + s.home, "XDG_CONFIG_HOME=" + s.home, "MILLRACE_TIMEOUT=" + waitLimit.String()}
	out, err := c.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("millrace %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// run shows a command, and runs it.
func (s shell) run(ctx context.Context, args ...string) error {
	fmt.Println("   millrace", strings.Join(args, " "))
	_, err := s.output(ctx, args...)
	return err
}

// expectNext checks the step that security status names.
func (m *migration) expectNext(ctx context.Context, want string) error {
	out, err := m.operator.output(ctx, "security", "status")
	_, next, _ := strings.Cut(out, "NEXT-STEP")
	if next, _, _ = strings.Cut(next, "\n"); err == nil && !strings.Contains(next, want) {
		return fmt.Errorf("security status does not name %q as the next step:\n%s", want, out)
	}
	return err
}

// start starts a broker, and waits for the cluster's health as the manual says.
func (m *migration) start(ctx context.Context, n int) error {
	if err := m.cluster.StartNode(n); err != nil {
		return err
	}
	if err := m.cluster.WaitReady(ctx, n); err != nil {
		return err
	}
	return m.awaitHealth(ctx)
}

func (m *migration) awaitHealth(ctx context.Context) error {
	_, err := m.operator.output(ctx, "cluster", "health", "--exit-when-healthy")
	return err
}

func (m *migration) kill(n int) error {
	fmt.Printf("   SIGKILL of broker %d\n", n)
	m.kills++
	return m.cluster.Kill(n)
}

// roll restarts the brokers one at a time with their files. While they differ, it kills one that
// has its new file and one that has not.
func (m *migration) roll(ctx context.Context, file func(id int32) string) error {
	killAfter := 1 + m.rng.IntN(brokers-1)
	for n := 1; n <= brokers; n++ {
		if err := m.cluster.Stop(ctx, n); err != nil {
			return err
		}
		m.configs[n] = file(int32(n))
		fmt.Println("   millrace server --config", m.configs[n])
		if err := errors.Join(m.start(ctx, n), m.awaitClients(ctx)); err != nil {
			return err
		}
		for victim := n; n == killAfter && victim <= n+1; victim++ {
			if err := errors.Join(m.kill(victim), m.awaitClients(ctx), m.start(ctx, victim)); err != nil {
				return err
			}
		}
	}
	return nil
}

// withKill runs a command, and kills a broker at about the time at which it takes effect. If the
// command fails, it is repeated once the broker is back, as an operator would.
func (m *migration) withKill(ctx context.Context, args ...string) error {
	began := time.Now()
	if _, err := m.operator.output(ctx, "security", "status"); err != nil {
		return err
	}
	usual, victim, ended := time.Since(began), 1+m.rng.IntN(brokers), make(chan error, 1)
	go func() { ended <- m.operator.run(ctx, args...) }()
	timeutil.Sleep(ctx, time.Duration((0.5+2*m.rng.Float64())*float64(usual)))
	err := errors.Join(m.kill(victim), m.awaitClients(ctx), m.start(ctx, victim))
	failed := <-ended
	if err != nil || failed == nil {
		return err
	}
	fmt.Printf("   failed: %s\n", strings.TrimSpace(failed.Error()))
	if err := m.operator.run(ctx, args...); err != nil && !strings.Contains(err.Error(), "exists already") {
		return err
	}
	return nil
}
