//go:build linux

package chaos

// This file has what an operator does and sees in the scenarios about a broker's identity.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// noticeLimit is how soon a log or a command must tell of a mistake.
	noticeLimit = 30 * time.Second
	// holdTime is how long a broker is watched that must go on waiting.
	holdTime = 4 * time.Second
)

// millrace runs a command against the cluster. It returns both streams, also after a failure.
func (s *testbed) millrace(ctx context.Context, args ...string) (string, error) {
	line := slices.Concat(args, s.cluster.CommandArgs())
	command := exec.CommandContext(ctx, s.binary, line...)
	command.Env = []string{"MILLRACE_BROKERS=" + strings.Join(s.cluster.Addrs(), ","), "HOME=" + s.dir}

	out, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("millrace %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// awaitText polls until read returns a text that has want in it, and returns that text.
func awaitText(ctx context.Context, source, want string, read func() string) (string, error) {
	waiting, cancel := context.WithTimeout(ctx, noticeLimit)
	defer cancel()

	for {
		text := read()
		if strings.Contains(text, want) {
			return text, nil
		}
		if !timeutil.Sleep(waiting, 200*time.Millisecond) {
			return "", fmt.Errorf("%s does not say %q; it ends with: %s", source, want, text[max(0, len(text)-1500):])
		}
	}
}

// awaitHealth waits until "cluster health" says something, and returns all that it says.
func (s *testbed) awaitHealth(ctx context.Context, want string) (string, error) {
	return awaitText(ctx, "cluster health", want, func() string {
		out, _ := s.millrace(ctx, "cluster", "health") // it exits with 1 while the cluster is not healthy
		return out
	})
}

// logOf returns what a broker has logged since its last start.
func logOf(c *localcluster.Cluster, n int) string {
	text, _ := os.ReadFile(c.LogFile(n)) // a broker that was never started has said nothing
	return string(text)
}

// awaitLog waits until a broker has logged something since its last start.
func awaitLog(ctx context.Context, c *localcluster.Cluster, n int, want string) error {
	_, err := awaitText(ctx, c.LogFile(n), want, func() string { return logOf(c, n) })
	return err
}

// mustWait watches brokers for holdTime, and fails if one exits or becomes ready.
func mustWait(ctx context.Context, c *localcluster.Cluster, brokers ...int) error {
	timeutil.Sleep(ctx, holdTime)

	for _, n := range brokers {
		if !c.Running(n) {
			return fmt.Errorf("the broker has exited instead of waiting: see %s", c.LogFile(n))
		}
		if strings.Contains("\n"+logOf(c, n), "\nready") {
			return fmt.Errorf("the broker is ready instead of waiting: see %s", c.LogFile(n))
		}
	}
	return nil
}

// allowExit keeps a broker's exit from counting as a violation.
func (s *testbed) allowExit(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mayEnd[n] = true
}

// awaitExit waits until a broker has exited by itself, and has said why.
func (s *testbed) awaitExit(ctx context.Context, n int, why string) error {
	waiting, cancel := context.WithTimeout(ctx, noticeLimit)
	defer cancel()

	for s.cluster.Running(n) {
		if !timeutil.Sleep(waiting, 20*time.Millisecond) {
			return fmt.Errorf("broker %d still runs: see %s", n, s.cluster.LogFile(n))
		}
	}
	return awaitLog(ctx, s.cluster, n, why)
}

// addFlags gives a broker further flags, from its next start on.
func (s *testbed) addFlags(n int, flags ...string) {
	s.addedFlags[n] = append(s.addedFlags[n], flags...)
}

// flagsOf returns what addFlags has added for a broker.
func (s *testbed) flagsOf(n int) []string { return s.addedFlags[n] }

// joinFirst returns the --join of a cluster that has grown from broker 1.
func (s *testbed) joinFirst(n int) []string {
	if n == 1 {
		return nil
	}
	return []string{s.cluster.RPCAddr(1)}
}

// rpcAddresses returns the addresses of all brokers, as in --join.
func (s *testbed) rpcAddresses() (addresses []string) {
	for _, n := range s.others() {
		addresses = append(addresses, s.cluster.RPCAddr(n))
	}
	return addresses
}

// forEach takes one step for each broker in turn, and stops at the first error.
func forEach(brokers []int, step func(n int) error) error {
	for _, n := range brokers {
		if err := step(n); err != nil {
			return err
		}
	}
	return nil
}

// snapshot copies the data directory of a running broker as of one instant, as a volume's snapshot
// does.
func (s *testbed) snapshot(n int, to string) error {
	if err := s.pause(n); err != nil {
		return err
	}
	err := machines.Execute("", "cp", "-a", "--sparse=always", s.cluster.DataDir(n), to)
	return errors.Join(err, s.resume(n))
}

// asideDir is where a broker's snapshot, or its volume while that is not mounted, is kept.
func (s *testbed) asideDir(n int) string { return s.cluster.DataDir(n) + ".aside" }

// takeVolume kills a broker, and leaves it an empty directory.
func (s *testbed) takeVolume(n int) error {
	if err := s.cluster.Kill(n); err != nil {
		return err
	}
	if err := os.Rename(s.cluster.DataDir(n), s.asideDir(n)); err != nil {
		return err
	}
	return os.Mkdir(s.cluster.DataDir(n), 0o750)
}

// putBack kills a broker, and replaces its data directory with what is in asideDir.
func (s *testbed) putBack(n int) error {
	if err := s.cluster.Kill(n); err != nil {
		return err
	}
	if err := os.RemoveAll(s.cluster.DataDir(n)); err != nil {
		return err
	}
	return os.Rename(s.asideDir(n), s.cluster.DataDir(n))
}

// incarnations returns the identities of the brokers' disks.
func (s *testbed) incarnations() (all []string, err error) {
	for _, n := range s.others() {
		text, err := os.ReadFile(filepath.Join(s.cluster.DataDir(n), "node.json"))
		if err != nil {
			return nil, err
		}

		var node struct{ Incarnation string }
		if err := json.Unmarshal(text, &node); err != nil {
			return nil, fmt.Errorf("node.json of broker %d: %w", n, err)
		}
		all = append(all, node.Incarnation)
	}
	return all, nil
}

// keepingIdentities returns a scenario that also fails if a broker's disk loses its identity.
func keepingIdentities(play func(context.Context, *testbed) error) func(context.Context, *testbed) error {
	return func(ctx context.Context, s *testbed) error {
		before, err := s.incarnations()
		if err != nil {
			return err
		}
		if err := play(ctx, s); err != nil {
			return err
		}
		if err := s.cluster.Start(ctx); err != nil {
			return err
		}

		after, err := s.incarnations()
		if err != nil {
			return err
		}
		if !slices.Equal(before, after) {
			return fmt.Errorf("the disks had the incarnations %v, and now have %v", before, after)
		}
		return nil
	}
}

// secondBrokers prepares a second broker beside each one, with the same id and certificate, on other
// ports and another directory. They join the given addresses, or each other if there are none.
func (s *testbed) secondBrokers(join []string) (*localcluster.Cluster, error) {
	config := localcluster.Config{Binary: s.binary, Dir: filepath.Join(s.dir, "second"), Secure: s.cluster.Secure(), Wrap: s.network.Wrap}
	for _, n := range s.others() {
		config.Ports = append(config.Ports, localcluster.Ports{Kafka: 9192, RPC: 33245, HTTP: 9744})
		config.Hosts = append(config.Hosts, s.network.Address(n))
	}
	if join != nil {
		config.Join = func(int) []string { return join }
	}

	if err := os.Mkdir(config.Dir, 0o755); err != nil {
		return nil, err
	}
	if config.Secure {
		if err := machines.Execute("", "cp", "-a", string(s.cluster.SecurityDir()), config.Dir); err != nil {
			return nil, err
		}
	}
	return localcluster.New(config)
}

// killBrokers ends all brokers of a cluster with SIGKILL.
func killBrokers(c *localcluster.Cluster) (err error) {
	for n := 1; n <= c.Nodes(); n++ {
		err = errors.Join(err, c.Kill(n))
	}
	return err
}
