//go:build compat

package compat

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/localcluster"
	"github.com/millrace/millrace/cmd/internal/testbinary"
)

const (
	module = "github.com/millrace/millrace"
	// releaseCommit is version 0.1.0.
	releaseCommit = "034f00b313ada01bada13dbf7d2ae5f1e30e8b56"
	// patience bounds every wait. It is far above what an overloaded machine needs.
	patience = 2 * time.Minute
)

// build is a source tree and the binary built from it.
type build struct {
	source, binary string
	environ        []string // for a broker, as KEY=VALUE
}

// released and current are set before the tests run.
var released, current build

func TestMain(m *testing.M) {
	testbinary.HideProfiles()
	dir, err := os.MkdirTemp("", "millrace-compat-")
	if err == nil {
		defer os.RemoveAll(dir)
		err = buildBoth(dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.RemoveAll(dir)
		os.Exit(1)
	}
	m.Run()
}

func buildBoth(dir string) error {
	released = build{source: filepath.Join(dir, "source"), binary: filepath.Join(dir, "released", "millrace")}
	current = build{source: "../../..", binary: filepath.Join(dir, "current", "millrace")}
	if _, err := output(current.source, "git", "cat-file", "-e", releaseCommit+"^{commit}"); err != nil {
		return fmt.Errorf("these tests build release 0.1.0 from commit %.7s, which this checkout lacks: "+
			"use a full clone, or run \"git fetch --unshallow\" in a shallow one\n%w", releaseCommit, err)
	}
	archive := filepath.Join(dir, "source.tar")
	for _, step := range []struct {
		dir  string
		line []string
	}{
		{current.source, []string{"git", "archive", "--prefix", "source/", "-o", archive, releaseCommit}},
		{dir, []string{"tar", "-xf", archive}},
		{released.source, []string{"go", "build", "-o", released.binary, "./cmd/millrace"}},
		{current.source, []string{"go", "build", "-o", current.binary, "./cmd/millrace"}},
	} {
		if _, err := output(step.dir, step.line...); err != nil {
			return err
		}
	}
	return nil
}

// command prepares a command without the user's MILLRACE_ settings. The go command gets -trimpath,
// so the build cache serves the release although it is unpacked to a new directory each time.
func command(dir string, line ...string) *exec.Cmd {
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MILLRACE_") })
	cmd.Env = append(cmd.Env, "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false", "GOWORK=off")
	return cmd
}

// output returns a command's standard output. The error quotes both of its streams.
func output(dir string, line ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := command(dir, line...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", strings.Join(line, " "), err, out, &stderr)
	}
	return string(out), nil
}

func run(t *testing.T, dir string, line ...string) string {
	t.Helper()
	out, err := output(dir, line...)
	must(t, err)
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually polls until check returns nil.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(patience); ; <-tick.C {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// cluster is a set of broker processes, each of which can be restarted with another build.
type cluster struct {
	*localcluster.Cluster
	t      *testing.T
	builds map[int]build // by node id
}

// startCluster starts brokers of one build.
func startCluster(t *testing.T, b build, brokers int) *cluster {
	t.Helper()
	return startMixed(t, slices.Repeat([]build{b}, brokers)...)
}

// startMixed starts one broker of each build. They compact within a fraction of a second.
func startMixed(t *testing.T, builds ...build) *cluster {
	t.Helper()
	ports, err := localcluster.FreePorts(len(builds))
	must(t, err)
	c := &cluster{t: t, builds: map[int]build{}}
	c.Cluster, err = localcluster.New(localcluster.Config{
		Dir: t.TempDir(), Ports: ports,
		Args: []string{"--rack", "a", "-c", "group.initial.rebalance.delay.ms=0",
			"-c", "offsets.topic.num.partitions=2", "-c", "log.cleaner.backoff.ms=50",
			"-c", "millrace.cleaner.horizon.interval.ms=50", "-c", "log.retention.check.interval.ms=100"},
		Wrap: func(n int, line []string) []string {
			return slices.Concat([]string{"env"}, c.builds[n].environ, []string{c.builds[n].binary}, line[1:])
		},
	})
	must(t, err)
	for n := 1; n <= len(builds); n++ {
		c.builds[n] = builds[n-1]
		t.Cleanup(func() { must(t, c.Kill(n)) })
	}
	must(t, c.Start(t.Context()))
	return c
}

// startWith starts a broker that is down with another build, on the same data directory.
func (c *cluster) startWith(n int, b build) {
	c.t.Helper()
	c.builds[n] = b
	must(c.t, c.Start(c.t.Context()))
}

// context bounds one exchange with the brokers.
func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	c.t.Cleanup(cancel)
	return ctx
}

// client returns a franz-go client, so that no code under test is on the client's side.
func (c *cluster) client(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Addrs()...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))...)
	must(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *cluster) admin() *kadm.Client { return kadm.NewClient(c.client()) }
