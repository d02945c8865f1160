//go:build compat

package compat

import (
	"bytes"
	"context"
	"flag"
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

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/released"
	"github.com/millrace/millrace/internal/testing/testbinary"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	module = "github.com/millrace/millrace"
	// patience bounds every wait. It is far above what an overloaded machine needs.
	patience = 2 * time.Minute
)

// build is a source tree and the binary built from it.
type build struct {
	name           string
	level          metadata.Level // the highest that it supports
	source, binary string
	environ        []string // for a broker, as KEY=VALUE
}

// releases are in the order of their age.
var releases = releaseBuilds()

func releaseBuilds() (all []build) {
	for _, r := range released.All {
		all = append(all, build{name: r.Name, level: r.Level})
	}
	return all
}

// TestMain adds the sources and the binaries of these.
var (
	current = build{name: "the working tree", level: metadata.NewestLevel, source: "../../.."}
	// last is the release whose programs must keep working, and from which a cluster rolls.
	last = releases[len(releases)-1]
	// writer is the release that writes fresh data for the working tree to take over.
	writer build
)

var onlyRelease = flag.String("release", "", "check only the data of this release, such as 0.3.0, and let it write fresh data too")

// place returns the index of a release in releases, or -1 for another name.
func place(name string) int {
	return slices.IndexFunc(releases, func(b build) bool { return b.name == name })
}

// isAtLeast reports whether a release is the named one or a later one.
func (b build) isAtLeast(name string) bool { return place(b.name) >= place(name) }

// isBelowFloor reports whether the working tree has to finalize a release's cluster before it serves.
func (b build) isBelowFloor() bool { return b.level < metadata.MinLevel }

// readersOf returns the builds that must read a release's data after the working tree has added to it.
// Only the last release is promised a way back.
func readersOf(released build) []build {
	if released.name == last.name {
		return []build{last, current}
	}
	return []build{current}
}

func TestMain(m *testing.M) {
	testbinary.HideProfiles()
	flag.Parse()

	dir, err := os.MkdirTemp("", "millrace-compat-")
	if err == nil {
		defer os.RemoveAll(dir)
		err = buildAll(dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.RemoveAll(dir)
		os.Exit(1)
	}
	m.Run()
}

// buildAll builds the last release, the writer and the working tree.
func buildAll(dir string) error {
	if *onlyRelease != "" && place(*onlyRelease) < 0 {
		return fmt.Errorf("-release %s: package released lists no such release", *onlyRelease)
	}

	if err := buildRelease(dir, &last); err != nil {
		return err
	}

	writer = last
	if *onlyRelease != "" && *onlyRelease != last.name {
		writer = releases[place(*onlyRelease)]
		if err := buildRelease(dir, &writer); err != nil {
			return err
		}
	}

	current.binary = filepath.Join(dir, "current", "millrace")
	_, err := output(current.source, "go", "build", "-ldflags=-w", "-o", current.binary, "./cmd/millrace")
	return err
}

func buildRelease(dir string, b *build) (err error) {
	b.source, err = released.All[place(b.name)].Unpack(current.source, dir)
	if err != nil {
		return err
	}

	b.binary = filepath.Join(b.source, "millrace")
	_, err = output(b.source, "go", "build", "-ldflags=-w", "-o", b.binary, "./cmd/millrace")
	return err
}

// command prepares a command without the user's MILLRACE_ settings. The go command gets -trimpath,
// so the build cache serves the release although it is unpacked to a new directory each time.
func command(dir string, line ...string) *exec.Cmd {
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MILLRACE_") })

	// With make's flags, these builds share compiled packages with the others.
	flags := os.Getenv("GOFLAGS") + " -trimpath -buildvcs=false -pgo=off"
	cmd.Env = append(cmd.Env, "CGO_ENABLED=0", "GOFLAGS="+flags, "GOWORK=off")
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
	t        *testing.T
	builds   map[int]build    // by node id
	nodeArgs map[int][]string // further arguments of single brokers, by node id
	released build            // the oldest of its first builds, which decides its first level
	archive  string           // the directory of --archive, if the brokers have one
	workDir  string           // the folder in which commands run
}

// startCluster starts brokers of one build.
func startCluster(t *testing.T, b build, brokers int) *cluster {
	t.Helper()
	return startMixed(t, slices.Repeat([]build{b}, brokers)...)
}

// startMixed starts one broker of each build.
func startMixed(t *testing.T, builds ...build) *cluster {
	t.Helper()
	c := newCluster(t, builds)
	must(t, c.Start(t.Context()))
	return c
}

// newCluster prepares brokers with further arguments, on free ports.
func newCluster(t *testing.T, builds []build, args ...string) *cluster {
	t.Helper()
	ports, err := localcluster.FreePorts(len(builds))
	must(t, err)
	return newClusterOn(t, ports, builds, args...)
}

// newClusterOn prepares brokers with further arguments. They compact within a fraction of a second.
// The first three found the cluster, and further ones can join it.
func newClusterOn(t *testing.T, ports []localcluster.Ports, builds []build, args ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, builds: map[int]build{}, nodeArgs: map[int][]string{}, workDir: t.TempDir()}
	c.released = oldest(builds)

	var err error
	c.Cluster, err = localcluster.New(localcluster.Config{
		Dir: t.TempDir(), Ports: ports,
		Join:     func(int) []string { return c.founderAddrs() },
		NodeArgs: func(n int) []string { return c.nodeArgs[n] },
		Args: append([]string{"--rack", "a", "-c", "group.initial.rebalance.delay.ms=0",
			"-c", "offsets.topic.num.partitions=2", "-c", "log.cleaner.backoff.ms=50",
			"-c", "millrace.cleaner.horizon.interval.ms=50", "-c", "log.retention.check.interval.ms=100"}, args...),
		Wrap: func(n int, line []string) []string {
			if i := slices.Index(line, "--kafka-addr"); slices.Contains(args, "--bootstrap-user-file") { // it wants logins
				line[i], line[i+1] = "-c", "listeners=SASL_PLAINTEXT://"+line[i+1]
			}
			return slices.Concat([]string{"env"}, c.builds[n].environ, []string{c.builds[n].binary}, line[1:])
		},
	})
	must(t, err)
	for n := 1; n <= len(builds); n++ {
		c.builds[n] = builds[n-1]
		t.Cleanup(func() { must(t, c.Kill(n)) })
	}
	return c
}

// founderAddrs returns the RPC addresses of the first three brokers.
func (c *cluster) founderAddrs() (addrs []string) {
	for n := 1; n <= min(c.Nodes(), 3); n++ {
		addrs = append(addrs, c.RPCAddr(n))
	}
	return addrs
}

// newArchivingCluster prepares brokers with further arguments, and with an empty archive.
func newArchivingCluster(t *testing.T, builds []build, args ...string) *cluster {
	t.Helper()
	archive := filepath.Join(t.TempDir(), "archive")
	must(t, os.Mkdir(archive, 0o700))

	c := newCluster(t, builds, append([]string{"--archive", archive}, args...)...)
	c.archive = archive
	return c
}

// oldest returns the release that is among the builds, or else the working tree.
func oldest(builds []build) build {
	for _, b := range builds {
		if b.name != current.name {
			return b
		}
	}
	return builds[0]
}

// startWith starts a broker that is down with another build, on the same data directory.
func (c *cluster) startWith(n int, b build) {
	c.t.Helper()
	c.builds[n] = b
	must(c.t, c.Start(c.t.Context()))
}

// startOnly starts some brokers together, and waits until they are ready.
func (c *cluster) startOnly(nodes ...int) {
	c.t.Helper()
	for _, n := range nodes {
		must(c.t, c.StartNode(n))
	}
	for _, n := range nodes {
		must(c.t, c.WaitReady(c.context(), n))
	}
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
