//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	// requestLimit bounds one request of the scenario's own client.
	requestLimit = time.Second
	// leaderLimit bounds the wait for a leader to appear in the metadata.
	leaderLimit = 30 * time.Second
	// resumeLimit bounds the wait for writes. The tighter, promised limit is checked afterward.
	resumeLimit = time.Minute
)

// figure is a named measurement with one or more samples.
type figure struct {
	name  string
	times []time.Duration
	text  string // instead of times
}

// String returns the figure's row.
func (f figure) String() string {
	if f.text != "" {
		return fmt.Sprintf("%-58s %s", f.name, f.text)
	}
	sorted := slices.Sorted(slices.Values(f.times))
	if len(sorted) == 1 {
		return fmt.Sprintf("%-58s %6d ms", f.name, sorted[0].Milliseconds())
	}
	return fmt.Sprintf("%-58s %6d ms median, %6d ms longest of %d", f.name,
		sorted[len(sorted)/2].Milliseconds(), sorted[len(sorted)-1].Milliseconds(), len(sorted))
}

// note adds a sample to the named figure.
func (s *testbed) note(name string, took time.Duration) {
	i := slices.IndexFunc(s.figures, func(f figure) bool { return f.name == name })
	if i < 0 {
		s.figures = append(s.figures, figure{name: name, times: []time.Duration{took}})
		return
	}
	s.figures[i].times = append(s.figures[i].times, took)
}

// tell adds a figure that is not a duration.
func (s *testbed) tell(name, format string, args ...any) {
	s.figures = append(s.figures, figure{name: name, text: fmt.Sprintf(format, args...)})
}

// resumed checks that writes resume in time, and records how long that took.
func (s *testbed) resumed(ctx context.Context, since time.Time, after string) {
	waiting, cancel := context.WithTimeout(ctx, resumeLimit)
	defer cancel()
	s.note("writes go on after "+after, s.load.MustResume(waiting, since, after))
}

// silentLimit is how soon writes must resume when a broker stops responding. A client can only
// detect that by timeouts: for responses, for connections, and once more if it asks the same broker
// for metadata.
const silentLimit = 10 * time.Second

// resumedAfterSilence is like resumed, for a broker that stopped responding.
func (s *testbed) resumedAfterSilence(ctx context.Context, since time.Time, after string) {
	waiting, cancel := context.WithTimeout(ctx, resumeLimit)
	defer cancel()
	took, quiet := s.load.Gaps().WaitResumed(waiting, since)
	if ctx.Err() == nil && (took > silentLimit || len(quiet) > 0) {
		s.faults.Add(durability.LV, "%s: writes to partitions %v (none: to all) went on after %s", after, quiet, took.Round(time.Millisecond))
	}
	s.note("writes go on after "+after, took)
}

// state is a topic's metadata. For each partition it has the leader (0 for none), the leader epoch,
// and the brokers with a replica.
type state struct {
	leaders  []int
	epochs   []int
	replicas [][]int32
}

// holds reports whether a broker has a replica of any partition.
func (st state) holds(n int) bool {
	return slices.ContainsFunc(st.replicas, func(brokers []int32) bool { return slices.Contains(brokers, int32(n)) })
}

// describe asks each responsive broker in turn for a topic's metadata, except the given ones. That
// keeps a client's timeout on a silent broker out of the measurements.
func (s *testbed) describe(ctx context.Context, name string, not ...int) (state, error) {
	var faults []error
	for _, n := range s.others(append(s.unresponsive(), not...)...) {
		st, err := s.describeAt(ctx, n, name)
		if err == nil {
			return st, nil
		}
		faults = append(faults, fmt.Errorf("metadata from broker %d: %w", n, err))
	}
	return state{}, errors.Join(faults...)
}

// describeAt asks one broker.
func (s *testbed) describeAt(ctx context.Context, n int, name string) (state, error) {
	asking, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	wanted := kmsg.NewMetadataRequestTopic()
	wanted.Topic = kmsg.StringPtr(name)
	req.Topics = append(req.Topics, wanted)
	resp, err := req.RequestWith(asking, s.client.Broker(n))
	if err != nil {
		return state{}, err
	}
	if len(resp.Topics) != 1 {
		return state{}, fmt.Errorf("%d topics instead of one", len(resp.Topics))
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return state{}, err
	}
	count := len(resp.Topics[0].Partitions)
	st := state{leaders: make([]int, count), epochs: make([]int, count), replicas: make([][]int32, count)}
	for _, p := range resp.Topics[0].Partitions {
		if p.Partition < 0 || int(p.Partition) >= count {
			return state{}, fmt.Errorf("partition %d of %d", p.Partition, count)
		}
		st.epochs[p.Partition], st.replicas[p.Partition] = int(p.LeaderEpoch), p.Replicas
		if p.ErrorCode == 0 && p.Leader >= 1 && int(p.Leader) <= s.cluster.Nodes() {
			st.leaders[p.Partition] = int(p.Leader)
		}
	}
	return st, nil
}

// unresponsive returns the brokers that cannot respond.
func (s *testbed) unresponsive() (ns []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := 1; n <= s.cluster.Nodes(); n++ {
		if s.paused[n] || s.unplugged[n] || !s.cluster.Running(n) {
			ns = append(ns, n)
		}
	}
	return ns
}

// plug connects or disconnects a broker's network interface.
func (s *testbed) plug(n int, in bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unplugged[n] = !in
	return s.network.Plug(n, in)
}

// leader polls the metadata until the partition has a leader that is not one of the given brokers.
// It does not ask those, because an isolated leader still believes that it leads.
func (s *testbed) leader(ctx context.Context, name string, partition int, not ...int) (int, error) {
	waiting, cancel := context.WithTimeout(ctx, leaderLimit)
	defer cancel()
	for {
		st, err := s.describe(waiting, name, not...)
		if err == nil && partition < len(st.leaders) && st.leaders[partition] != 0 && !slices.Contains(not, st.leaders[partition]) {
			return st.leaders[partition], nil
		}
		if !timeutil.Sleep(waiting, 20*time.Millisecond) {
			return 0, errors.Join(fmt.Errorf("%s partition %d has no leader but %v: %w", name, partition, not, waiting.Err()), err)
		}
	}
}

// elections returns how many terms have begun in the topic's partitions. It asks every broker,
// because one that cannot reach a leader reports none.
func (s *testbed) elections(ctx context.Context) (int, error) {
	waiting, cancel := context.WithTimeout(ctx, leaderLimit)
	defer cancel()
	for {
		var faults []error
		epochs := make([]int, partitions) // 0 without a leader
		for _, n := range s.others(s.unresponsive()...) {
			st, err := s.describeAt(waiting, n, topic)
			faults = append(faults, err)
			for p, leader := range st.leaders {
				if leader != 0 {
					epochs[p] = max(epochs[p], st.epochs[p])
				}
			}
		}
		if !slices.Contains(epochs, 0) {
			sum := 0
			for _, epoch := range epochs {
				sum += epoch
			}
			return sum, nil
		}
		if !timeutil.Sleep(waiting, 50*time.Millisecond) {
			return 0, fmt.Errorf("not every partition has a leader, their epochs are %v: %w", epochs, errors.Join(append(faults, waiting.Err())...))
		}
	}
}

// waitInSync waits until every replica's files hold what is committed now. If ctx ends first, it
// returns what is missing. The metadata's ISR would not do: a replica stays in it for a while after
// it starts to lag.
func (s *testbed) waitInSync(ctx context.Context) string {
	ends, err := s.load.Ends(ctx)
	if err != nil {
		return err.Error()
	}
	return s.waitReached(ctx, ends)
}

// waitReached waits until every replica's files reach the log ends.
func (s *testbed) waitReached(ctx context.Context, ends []int64) string {
	for {
		missing := s.lagging(ctx, ends)
		if missing == "" || !timeutil.Sleep(ctx, 50*time.Millisecond) {
			return missing
		}
	}
}

// lagging describes a replica that does not reach the log ends, or that should not exist.
func (s *testbed) lagging(ctx context.Context, ends []int64) string {
	st, err := s.describe(ctx, topic)
	if err != nil {
		return err.Error()
	}
	wanted, found := 0, 0
	for _, brokers := range st.replicas {
		wanted += len(brokers)
	}
	for _, n := range s.others() {
		replicas, err := durability.FindReplicas(vfs.OS(), s.cluster.DataDir(n), n, topic)
		if err != nil && (st.holds(n) || !errors.Is(err, fs.ErrNotExist)) {
			return err.Error()
		}
		for _, r := range replicas {
			switch {
			case !slices.Contains(st.replicas[r.Partition], int32(n)):
				return fmt.Sprintf("%s is left over", r)
			case !r.Reaches(ends[r.Partition]):
				return fmt.Sprintf("%s does not reach offset %d", r, ends[r.Partition])
			}
		}
		found += len(replicas)
	}
	if found != wanted {
		return fmt.Sprintf("there are %d replicas, not %d", found, wanted)
	}
	return ""
}

// others returns all brokers but the given ones, in order.
func (s *testbed) others(not ...int) []int {
	var ns []int
	for n := 1; n <= s.cluster.Nodes(); n++ {
		if !slices.Contains(not, n) {
			ns = append(ns, n)
		}
	}
	return ns
}

// pause suspends a broker's process with SIGSTOP; resume continues it.
func (s *testbed) pause(n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.signalLocked(n, true)
}

func (s *testbed) resume(n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.signalLocked(n, false)
}

func (s *testbed) signalLocked(n int, pause bool) error {
	how := syscall.SIGCONT
	if pause {
		how = syscall.SIGSTOP
	}
	pid := s.cluster.Pid(n)
	if pid == 0 {
		delete(s.paused, n)
		return nil
	}
	if err := syscall.Kill(pid, how); err != nil {
		return fmt.Errorf("%v for broker %d: %w", how, n, err)
	}
	if pause {
		s.paused[n] = true
	} else {
		delete(s.paused, n)
	}
	return nil
}

// restart starts a broker and waits until it is ready.
func (s *testbed) restart(ctx context.Context, n int) error {
	if err := s.cluster.StartNode(n); err != nil {
		return err
	}
	return s.cluster.WaitReady(ctx, n)
}

// link is one direction between two brokers.
type link = machines.Link

// apart returns the links between two sets of brokers, in both directions.
func apart(some, others []int) (links []link) {
	for _, a := range some {
		for _, b := range others {
			links = append(links, machines.Both(a, b)...)
		}
	}
	return links
}

// mustStayUp records a violation if a broker that must survive a fault has exited.
func (s *testbed) mustStayUp(n int, during string) {
	if !s.cluster.Running(n) {
		s.faults.Add(durability.CE, "broker %d ended: %s", n, during)
	}
}

// dialWithin returns a dialer whose limit, unlike that of franz-go, leaves out the TLS handshake.
func dialWithin(limit time.Duration) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{Timeout: limit}).DialContext(ctx, "tcp", addr)
	}
}

// flakyConn is a connection that sometimes breaks after a request is written and before its
// response is read.
type flakyConn struct{ net.Conn }

// brokenReads is how many of a thousand reads break.
const brokenReads = 3

func flakyDial(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return flakyConn{c}, nil
}

// flakyLogin is flakyDial, and the login of the loads.
func (s *testbed) flakyLogin(ctx context.Context, addr string) (net.Conn, error) {
	c, err := flakyDial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return s.user.Over(ctx, c, addr)
}

// Read sometimes breaks the connection instead of reading.
func (c flakyConn) Read(b []byte) (int, error) {
	if rand.IntN(1000) < brokenReads {
		c.Close()
	}
	return c.Conn.Read(b)
}
