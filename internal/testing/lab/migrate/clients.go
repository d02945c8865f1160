package migrate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	oldTopic, newTopic = "old", "new"
	partitions         = 3
	maxMessage         = 64 << 10
)

// clients are all loads of a migration.
type clients struct {
	loads        []*load
	transactions *txnload.Load
	route        route
	logins       map[string]localcluster.Login
	newAddrs     []string
}

// load is a crowd with a topic and a group of the same name.
type load struct {
	*durability.Load
	name  string
	crowd *durability.Crowd
	ends  []int64 // nil until it has finished
}

// route connects the transactional clients, and moves them to another listener while they run.
type route struct {
	mu       sync.Mutex
	login    localcluster.Login
	from, to []string
	old      []net.Conn
}

func (r *route) dial(ctx context.Context, address string) (net.Conn, error) {
	r.mu.Lock()
	login := r.login
	if i := slices.Index(r.from, address); i >= 0 {
		address = r.to[i]
	}
	r.mu.Unlock()
	conn, err := login.Dial(ctx, address)
	if err == nil && login.TLS == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.old = append(r.old, conn); r.from != nil { // it has moved meanwhile
			conn.Close()
		}
	}
	return conn, err
}

func (r *route) move(from, to []string, login localcluster.Login) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.from, r.to, r.login = from, to, login
	for _, conn := range r.old {
		conn.Close()
	}
}

// startOldClients creates all topics, and starts the clients of the plaintext listener.
func (m *migration) startOldClients(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(m.cluster.Addrs()...))
	if err != nil {
		return fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	created, err := admin.CreateTopics(ctx, partitions, brokers, map[string]*string{"max.message.bytes": new(strconv.Itoa(maxMessage))}, oldTopic, newTopic)
	config := txnload.Config{
		Seeds: m.cluster.Addrs(), Dial: m.route.dial, Seed: m.rng.Uint64(), Partitions: partitions, Writers: 1,
		Pause: 100 * time.Millisecond, Patience: 3 * time.Second, Timeout: 8 * time.Second,
	}
	if err = errors.Join(err, created.Error(), config.CreateTopics(ctx, admin, brokers)); err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	m.transactions = txnload.Start(config, m.faults)
	return m.startLoad(oldTopic, m.cluster.Addrs(), localcluster.Login{})
}

func (m *migration) startNewClients(addrs []string) error {
	m.newAddrs = addrs
	return m.startLoad(newTopic, addrs, m.logins[appUser])
}

func (m *migration) startLoad(name string, addrs []string, login localcluster.Login) (err error) {
	l := &load{name: name, Load: durability.NewLoad(durability.Target{
		Seeds: addrs, Dial: login.Options(), Topic: name, Partitions: partitions, ValueBytes: 200, MaxMessageBytes: maxMessage,
		Rate: 200, CommitInterval: 2 * time.Second, BothProtocols: true,
	}, durability.NewLedger(uint32(m.seed), m.faults), m.faults)}
	m.loads = append(m.loads, l)
	l.crowd, err = l.Crowd(name, 2)
	return err
}

// awaitClients waits until every kind of client has been served again in every partition.
func (m *migration) awaitClients(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	now := time.Now()
	for _, l := range m.loads {
		if l.ends != nil {
			continue
		}
		for kind, gaps := range map[string]*durability.Gaps{
			"producers": l.Gaps(), "reader": l.crowd.Readers[0].Given, "group": l.crowd.Group.Given, "commits": l.crowd.Group.Commits,
		} {
			if _, quiet := gaps.WaitResumed(ctx, now); len(quiet) > 0 {
				return fmt.Errorf("the %s of topic %s: nothing more of partitions %v", kind, l.name, quiet)
			}
		}
	}
	return m.transactions.AwaitCommits(ctx)
}

// moveClients leaves the old listener without clients.
func (m *migration) moveClients(ctx context.Context) error {
	m.route.move(m.cluster.Addrs(), m.newAddrs, m.logins[txnUser])
	return m.loads[0].finish(ctx)
}

// finish stops the producers, lets the consumers read the rest, and stops them too.
func (l *load) finish(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	l.StopProducers()
	if l.ends, err = l.Ends(ctx); err != nil {
		return err
	}
	l.WaitRead(ctx, l.ends, l.crowd.Readers, l.crowd.Group)
	l.Close()
	fmt.Printf("   topic %s: %d records acknowledged, the longest gap %s\n", l.name, l.Ledger().Counts().Acknowledged, l.Gaps().Longest().Round(time.Millisecond))
	return nil
}

// verify ends the loads, stops the brokers, and reads the segment files of all replicas.
func (m *migration) verify(ctx context.Context) error {
	if err := m.loads[1].finish(ctx); err != nil {
		return err
	}
	// Only runLimit bounds these: on a busy machine the copiers keep missing their rebalance timeout.
	for _, step := range []func(context.Context) error{m.transactions.Drain, m.transactions.Verify, m.awaitHealth} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	fmt.Printf("   transactions: %s\n", m.transactions)
	dirs := map[int]string{}
	for n := 1; n <= brokers; n++ {
		dirs[n] = m.cluster.DataDir(n)
	}

	for _, l := range m.loads {
		if err := durability.AwaitFolders(ctx, vfs.OS(), dirs, l.name, l.ends); err != nil {
			return err
		}
	}
	if err := m.cluster.Close(ctx); err != nil {
		return err
	}

	for _, l := range m.loads {
		if _, _, err := l.Ledger().CheckFolders(vfs.OS(), dirs, l.name, brokers, l.ends); err != nil {
			return err
		}
	}
	return nil
}

func (c *clients) acknowledged() (n int64) {
	for _, l := range c.loads {
		n += l.Ledger().Counts().Acknowledged
	}
	return n
}

func (c *clients) closeClients() {
	for _, l := range c.loads {
		l.Close()
	}
	if c.transactions != nil {
		c.transactions.Close()
	}
}
