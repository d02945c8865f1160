package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// TestRunUnderFaults kills brokers and members of a group while handlers fail, panic and stall at
// random. The seed chooses the faults; the interleaving is the scheduler's.
func TestRunUnderFaults(t *testing.T) {
	t.Parallel()
	seeds, rounds := uint64(1), 1
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		seeds, rounds = 6, 5
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { runUnderFaults(t, seed, rounds) })
	}
}

const (
	faultPartitions = 4
	faultKeys       = 23
	// Every poisonEvery-th record fails for good, and every lateEvery-th until its retry topic.
	poisonEvery, lateEvery = 97, 41
	attemptsInTopic        = 4
)

func runUnderFaults(t *testing.T, seed uint64, rounds int) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cluster := millracetest.Start(t, millracetest.Nodes(3), millracetest.Setting("group.min.session.timeout.ms", "1000"))
	c := cluster.Client(client.WithLogger(slog.New(slog.DiscardHandler)))
	for _, topic := range []string{"events", "dead"} {
		if err := c.Admin().Create(ctx, client.TopicSpec{Name: topic, Partitions: faultPartitions, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
	}
	o := &oracle{t: t, random: rand.New(rand.NewPCG(seed, 1)), handled: map[int]int{}, settled: map[int]bool{}, at: map[[2]int64]int{}}
	loading, stopLoad := context.WithCancel(ctx)
	var load sync.WaitGroup
	defer load.Wait()
	defer stopLoad()
	load.Go(func() { o.load(ctx, loading, c) })

	random := rand.New(rand.NewPCG(seed, 2))
	members := []*member{o.join(ctx, cluster), o.join(ctx, cluster)}
	progress := func() {
		t.Helper()
		for want := o.count() + 150; o.count() < want; time.Sleep(10 * time.Millisecond) {
			if o.checkCommits(ctx, c); ctx.Err() != nil || t.Failed() {
				t.Fatalf("no progress after %d records", o.count())
			}
		}
	}
	for range rounds {
		for _, fault := range random.Perm(3) {
			progress()
			switch i := random.IntN(len(members)); fault {
			case 0:
				broker := 1 + random.IntN(3)
				cluster.Kill(broker)
				progress()
				cluster.Restart(broker)
			case 1:
				members[i].kill()
				members[i] = o.join(ctx, cluster)
			case 2:
				members[i].stop()
				members[i] = o.join(ctx, cluster)
			}
		}
	}
	progress()
	stopLoad()
	load.Wait()
	for o.checkCommits(ctx, c) < int64(o.produced) || !o.complete() {
		if time.Sleep(10 * time.Millisecond); ctx.Err() != nil || t.Failed() {
			t.Fatalf("%d records were produced, %d handled, %d committed", o.produced, o.count(), o.checkCommits(t.Context(), c))
		}
	}
	for _, m := range members {
		m.stop()
	}
	o.checkDeadLetters(ctx, cluster.Client())
	t.Logf("%d records, %d repeats", o.produced, o.repeats)
}

// oracle knows what was produced and handled. Record n has the key n modulo faultKeys.
type oracle struct {
	t *testing.T

	mu        sync.Mutex
	random    *rand.Rand
	produced  int
	at        map[[2]int64]int // the records that a handler has seen, by partition and offset
	handled   map[int]int      // how often a handler has returned nil
	settled   map[int]bool     // handled, or about to be moved to another topic
	repeats   int
	committed [faultPartitions]int64 // as last seen
}

func (o *oracle) load(ctx, loading context.Context, c *client.Client) {
	for ; loading.Err() == nil; time.Sleep(5 * time.Millisecond) {
		if o.produced-o.count() > 400 {
			continue
		}
		records := make([]*client.Record, 20)
		for i := range records {
			n := o.produced + i
			records[i] = &client.Record{Topic: "events", Key: fmt.Append(nil, n%faultKeys), Value: fmt.Append(nil, n)}
		}
		if err := c.Produce(ctx, records...); err != nil {
			o.t.Errorf("produce: %v", err)
			return
		}
		o.produced += len(records)
	}
}

func (o *oracle) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.settled)
}

func (o *oracle) complete() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for n := range o.produced {
		if o.handled[n] == 0 && n%poisonEvery != 0 {
			return false
		}
	}
	return true
}

// checkCommits checks that no committed offset has gone back or passed an unfinished record, and
// returns their sum.
func (o *oracle) checkCommits(ctx context.Context, c *client.Client) (sum int64) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	offsets, _ := c.Admin().Kadm().FetchOffsets(ctx, "g") // the coordinator may be down
	o.mu.Lock()
	defer o.mu.Unlock()
	for p := range o.committed {
		if got, ok := offsets.Lookup("events", int32(p)); ok && got.Err == nil && got.At >= 0 {
			if got.At < o.committed[p] {
				o.t.Errorf("partition %d: the committed offset went from %d back to %d", p, o.committed[p], got.At)
			}
			for ; o.committed[p] < got.At; o.committed[p]++ {
				if n, seen := o.at[[2]int64{int64(p), o.committed[p]}]; !seen || !o.settled[n] {
					o.t.Errorf("partition %d is committed at %d, but %d is not finished", p, got.At, o.committed[p])
				}
			}
		}
		sum += o.committed[p]
	}
	return sum
}

func (o *oracle) checkDeadLetters(ctx context.Context, c *client.Client) {
	dead := map[int]bool{}
	err := c.Run(ctx, func(_ context.Context, r *client.Record) error {
		n, _ := strconv.Atoi(string(r.Value))
		if dead[n] = true; n%poisonEvery != 0 {
			o.t.Errorf("record %d is a dead letter: %s", n, r.Headers)
		}
		return nil
	}, client.Topics("dead"), client.Until(client.End()))
	if want := (o.produced + poisonEvery - 1) / poisonEvery; err != nil || len(dead) != want {
		o.t.Errorf("%d of %d dead letters: %v", len(dead), want, err)
	}
}

// member is a consumer that can be killed: its connections break, and what it still does counts for
// nothing.
type member struct {
	stop func()

	// The oracle's lock guards the rest.
	kill        func()
	killed      bool
	connections []net.Conn
	committed   [faultPartitions]int64 // before it started
	last        map[assignedKey]int
}

// assignedKey is a key during one assignment of its partition, which has a context of its own.
type assignedKey struct {
	assignment <-chan struct{}
	key        int
}

func (o *oracle) join(ctx context.Context, cluster *millracetest.Cluster) *member {
	o.mu.Lock()
	m := &member{committed: o.committed, last: map[assignedKey]int{}}
	o.mu.Unlock()
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		o.mu.Lock()
		defer o.mu.Unlock()
		if err == nil && m.killed {
			conn.Close()
			return nil, errors.New("killed")
		} else if err == nil {
			m.connections = append(m.connections, conn)
		}
		return conn, err
	}
	c := cluster.Client(client.WithLogger(slog.New(slog.DiscardHandler)), client.WithKgo(kgo.Dialer(dial), kgo.SessionTimeout(1500*time.Millisecond)))
	running, cancel := context.WithCancel(ctx)
	var run sync.WaitGroup
	run.Go(func() {
		err := c.Run(running, func(ctx context.Context, r *client.Record) error { return o.handle(ctx, m, r) },
			client.Topics("events"), client.Group("g"), client.ByKey(8), client.CommitEvery(100*time.Millisecond), client.MaxBufferedBytes(64<<10),
			client.Retry(client.Backoff{Attempts: attemptsInTopic, First: time.Millisecond}), client.RetryTopics(50*time.Millisecond), client.DeadLetter("dead"))
		o.mu.Lock()
		defer o.mu.Unlock()
		if running.Err() == nil && !m.killed { // a last commit may fail while a broker is away
			o.t.Errorf("Run ended by itself: %v", err)
		}
	})
	m.stop = func() { cancel(); run.Wait() }
	o.t.Cleanup(m.stop)
	m.kill = func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		m.killed = true
		for _, conn := range m.connections {
			conn.Close()
		}
		cancel()
	}
	return m
}

func (o *oracle) handle(ctx context.Context, m *member, r *client.Record) error {
	n, _ := strconv.Atoi(string(r.Value))
	attempt := client.Attempt(ctx)
	o.mu.Lock()
	dice := o.random.IntN(200)
	o.mu.Unlock()
	if dice < 2 {
		time.Sleep(time.Duration(20+60*dice) * time.Millisecond) // a stall
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if m.killed {
		return nil
	}
	o.at[[2]int64{int64(r.Partition), r.Offset}] = n
	if attempt <= attemptsInTopic { // not from the retry topic
		o.checkOrder(assignedKey{ctx.Done(), n % faultKeys}, m, r, n)
	}
	switch {
	case n%poisonEvery == 0:
		o.settled[n] = true
		return client.Permanent(errors.New("poison"))
	case n%lateEvery == 0 && attempt <= attemptsInTopic:
		if attempt == attemptsInTopic {
			o.settled[n] = true
		}
		return errors.New("later")
	case dice >= 198 && attempt < attemptsInTopic:
		panic("at random")
	case dice >= 180 && attempt < attemptsInTopic:
		return errors.New("at random")
	}
	if o.handled[n]++; o.handled[n] > 1 {
		o.repeats++
	}
	o.settled[n] = true
	return nil
}

func (o *oracle) checkOrder(key assignedKey, m *member, r *client.Record, n int) {
	if r.Offset < m.committed[r.Partition] {
		o.t.Errorf("partition %d offset %d is repeated, although %d was committed", r.Partition, r.Offset, m.committed[r.Partition])
	}
	if n >= faultKeys && !o.settled[n-faultKeys] {
		o.t.Errorf("record %d has overtaken %d", n, n-faultKeys)
	}
	if last, ok := m.last[key]; ok && n != last && n != last+faultKeys {
		o.t.Errorf("record %d follows %d of its key", n, last)
	}
	m.last[key] = n
}
