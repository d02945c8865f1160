//go:build linux

package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/lab/pipelining"
	"github.com/millrace/millrace/internal/testing/lab/proxy"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	topic      = "chaos"
	partitions = 6
	group      = "chaos"
	producers  = 3
	valueBytes = 200
	maxMessage = 256 << 10
	usualRate  = 1_500
	maxBrokers = 5
	// volumeBytes is the size of a broker's disk.
	volumeBytes = 512 << 20
	// healLimit bounds how long a healed cluster may take until all replicas are in sync, and
	// readLimit how long consumers may then take to read the rest.
	healLimit = time.Minute
	readLimit = time.Minute
	// clientTimeout is the timeout in the load's requests, and also how much longer a client waits
	// for the response.
	clientTimeout = time.Second
	// connectLimit is the load's dial timeout. A client with requests in flight to a silent broker
	// dials once for each of them before it refreshes its metadata.
	connectLimit = 250 * time.Millisecond
	// stopLimit bounds a graceful stop.
	stopLimit = 30 * time.Second
)

// proxyPort is the port of the first broker's proxy. It is below the ports that Linux gives to
// outgoing connections, such as the load's, since one of those would keep the proxy from listening.
const proxyPort = 23145

// testbed is the cluster of one scenario, with its load.
type testbed struct {
	scenario     scenario
	binary       string
	dir          string
	distances    distances
	network      *machines.Network
	volumes      []*machines.Volume
	proxies      []*proxy.Proxy
	cluster      *localcluster.Cluster
	user         localcluster.Login // of the loads
	faults       *durability.Faults
	ledger       *durability.Ledger
	load         *durability.Load
	crowd        *durability.Crowd
	transactions *txnload.Load
	rng          *rand.Rand
	admin        *kadm.Client
	client       *kgo.Client
	figures      []figure
	pipelined    int64 // requests, until the faults were healed
	// addedFlags are the flags that a scenario has given to single brokers, while none was starting.
	addedFlags map[int][]string

	watching sync.WaitGroup
	stop     context.CancelFunc
	// mu guards mayEnd, the brokers that may exit by themselves, and the maps after it.
	mu     sync.Mutex
	mayEnd map[int]bool
	paused map[int]bool
	// unplugged are the brokers whose network interface is down.
	unplugged map[int]bool
}

func (sc scenario) count() int {
	if sc.brokers == 0 {
		return 3
	}
	return sc.brokers
}

// factor is how many replicas each partition of the topic gets.
func (sc scenario) factor() int { return cmp.Or(sc.replicas, sc.count()) }

// newTestbed sets up the network and the disks; nothing runs yet.
func newTestbed(ctx context.Context, o options, sc scenario) (*testbed, error) {
	dir, err := machines.TempDir("chaos-" + sc.number)
	if err != nil {
		return nil, fmt.Errorf("temporary folder: %w", err)
	}
	faults := durability.NewFaults()
	s := &testbed{
		scenario: sc, binary: o.binary, dir: dir, faults: faults, ledger: durability.NewLedger(uint32(o.seed), faults),
		rng: rand.New(rand.NewPCG(uint64(o.seed), 1)), mayEnd: map[int]bool{}, paused: map[int]bool{}, unplugged: map[int]bool{}, stop: func() {},
		addedFlags: map[int][]string{},
	}
	if err := s.build(o); err != nil {
		return nil, errors.Join(err, s.close(false))
	}
	return s, nil
}

// build sets up the network, the proxies, the cluster's directory and the disks.
func (s *testbed) build(o options) (err error) {
	n := s.scenario.count()
	s.distances = s.scenario.distances(o.roundTrip)
	if s.network, err = machines.NewNetwork(n, s.distances.delays()); err != nil {
		return err
	}

	var ports []localcluster.Ports
	var hosts []string
	for i := 1; i <= n; i++ {
		ports = append(ports, localcluster.Ports{Kafka: 9092, RPC: 33145, HTTP: 9644})
		hosts = append(hosts, s.network.Address(i))
	}
	config := localcluster.Config{
		Binary: o.binary, Dir: s.dir, Ports: ports, Hosts: hosts, Secure: o.secure,
		Args: slices.Concat(txnload.BrokerArgs, s.scenario.args), Wrap: s.network.Wrap, NodeArgs: s.flagsOf,
	}
	if s.scenario.grown {
		config.Join = s.joinFirst
	}

	if s.scenario.proxied {
		for i, host := range hosts {
			listen := fmt.Sprintf("%s:%d", s.network.HostAddress(), proxyPort+i+1)
			p, err := proxy.New(listen, host+":33145")
			if err != nil {
				return err
			}

			p.Set(proxy.Impairment{Delay: s.distances.roundTrip / 2})
			s.proxies = append(s.proxies, p)
		}
		proxy.Route(&config, s.proxies)
	}

	if s.cluster, err = localcluster.New(config); err != nil {
		return err
	}
	if s.scenario.volumes {
		for i := 1; i <= n; i++ {
			v, err := machines.NewVolume(s.cluster.DataDir(i), volumeBytes)
			if err != nil {
				return err
			}
			s.volumes = append(s.volumes, v)
		}
	}
	return nil
}

// run starts the cluster and the load, plays the scenario, heals, and verifies.
func (s *testbed) run(ctx context.Context) error {
	if err := s.cluster.Start(ctx); err != nil {
		return err
	}
	if err := s.openClients(ctx); err != nil {
		return err
	}
	watched, stop := context.WithCancel(ctx)
	s.stop = stop
	s.watching.Go(func() { s.watchExits(watched) })
	if prelude := s.scenario.prelude; prelude != nil {
		if err := prelude(ctx, s); err != nil {
			return errors.Join(err, s.faults.Err())
		}
	}
	if err := s.startTransactions(ctx); err != nil {
		return errors.Join(err, s.faults.Err())
	}
	began := time.Now()
	if err := s.startLoad(); err != nil {
		return err
	}
	if took, quiet := s.load.Gaps().WaitResumed(ctx, began); len(quiet) > 0 {
		return fmt.Errorf("partitions %v took no record in %s", quiet, took)
	}
	if err := s.awaitReaders(ctx, began); err != nil {
		return err
	}

	counter := pipelining.Watch(s.cluster)
	defer counter.Close()
	if err := s.scenario.play(ctx, s); err != nil {
		return errors.Join(err, s.faults.Err())
	}
	if err := s.heal(ctx); err != nil {
		return errors.Join(fmt.Errorf("heal: %w", err), s.faults.Err())
	}
	s.note("longest gap of a partition's acknowledgements", s.load.Gaps().Longest())
	s.notePipelined(counter)

	if err := s.verify(ctx); err != nil {
		return errors.Join(err, s.faults.Err())
	}
	return s.faults.Err()
}

// notePipelined records the pipelined requests of a scenario with a delay. A far broker must have got some.
func (s *testbed) notePipelined(counter *pipelining.Counter) {
	if s.distances.roundTrip == 0 {
		return
	}

	s.pipelined = counter.Total()
	s.tell("pipelined requests", "%d", s.pipelined)

	far := s.distances.far
	if far == 0 {
		return
	}

	s.tell("pipelined requests to the far broker", "%d", counter.To(far))
	if counter.To(far) == 0 {
		s.faults.Add(durability.CE, "no request to the far broker %d was pipelined: nothing was shown", far)
	}
}

// openClients opens the scenario's own clients, and creates the topic and the user of the loads.
func (s *testbed) openClients(ctx context.Context) (err error) {
	if s.user, err = s.cluster.AddUser(ctx, "load"); err != nil {
		return err
	}
	s.client, err = kgo.NewClient(s.cluster.Admin().Options(kgo.SeedBrokers(s.cluster.Addrs()...), kgo.DialTimeout(requestLimit),
		kgo.RequestTimeoutOverhead(requestLimit), kgo.MetadataMinAge(10*time.Millisecond))...)
	if err != nil {
		return fmt.Errorf("open client: %w", err)
	}
	s.admin = kadm.NewClient(s.client)
	s.admin.SetTimeoutMillis(int32(2 * requestLimit.Milliseconds()))
	// Segments roll every few seconds, so that every fault overlaps a roll.
	segmentBytes, segmentAge, maxBytes := fmt.Sprint(4<<20), "2000", fmt.Sprint(maxMessage)
	configs := map[string]*string{"segment.bytes": &segmentBytes, "segment.ms": &segmentAge, "max.message.bytes": &maxBytes}
	resp, err := s.admin.CreateTopic(ctx, partitions, int16(s.scenario.factor()), configs, topic)
	if err = errors.Join(err, resp.Err); err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	return nil
}

func (s *testbed) startLoad() (err error) {
	rate := s.scenario.rate
	if rate == 0 {
		rate = usualRate
	}
	target := durability.Target{
		Seeds: s.cluster.Addrs(), Topic: topic, Partitions: partitions, ValueBytes: valueBytes, MaxMessageBytes: maxMessage, Rate: rate,
		CommitInterval: s.scenario.commitInterval, BothProtocols: true,
	}
	// With long timeouts, a client would measure its own wait for a silent broker, not the
	// failover.
	target.Dial = []kgo.Opt{kgo.ProduceRequestTimeout(clientTimeout), kgo.RequestTimeoutOverhead(clientTimeout)}
	dial := dialWithin(connectLimit)
	if s.scenario.flaky {
		dial = flakyDial
	}
	target.Dial = append(target.Dial, s.user.OptionsWithDialer(clientTimeout, dial)...)
	s.load = durability.NewLoad(target, s.ledger, s.faults)
	s.crowd, err = s.load.Crowd(group, producers)
	return err
}

// awaitReaders waits until each reader has had a record of each partition. A reader from the end
// may need a second to find that end. If a short scenario is over by then, it never gets a record.
func (s *testbed) awaitReaders(ctx context.Context, began time.Time) error {
	for _, reader := range s.crowd.Readers {
		took, quiet := reader.Given.WaitResumed(ctx, began)
		if len(quiet) > 0 {
			return fmt.Errorf("a reader got no record of partitions %v in %s", quiet, took)
		}
	}
	s.note("all readers have begun", time.Since(began))
	return nil
}

// watchExits records brokers that exit unexpectedly.
func (s *testbed) watchExits(ctx context.Context) {
	for {
		select {
		case e := <-s.cluster.Exits():
			s.mu.Lock()
			allowed := s.mayEnd[e.Node]
			s.mu.Unlock()
			if !allowed {
				s.faults.Add(durability.CE, "%v", e.Err)
			}
		case <-ctx.Done():
			return
		}
	}
}

// heal undoes all faults, and waits until all brokers are ready and all replicas are in sync.
func (s *testbed) heal(ctx context.Context) error {
	if err := s.repair(); err != nil {
		return err
	}
	since := time.Now()
	for n := 1; n <= s.cluster.Nodes(); n++ {
		if err := s.cluster.StartNode(n); err != nil {
			return err
		}
	}
	for n := 1; n <= s.cluster.Nodes(); n++ {
		if err := s.cluster.WaitReady(ctx, n); err != nil {
			return err
		}
	}
	s.resumed(ctx, since, "heal")
	waiting, cancel := context.WithTimeout(ctx, healLimit)
	defer cancel()
	if missing := s.waitInSync(waiting); missing != "" {
		return errors.New(missing)
	}
	s.note("all replicas in step after heal", time.Since(since))
	return nil
}

// repair undoes the faults of links, disks and processes.
func (s *testbed) repair() error {
	var faults []error
	for _, p := range s.proxies {
		p.Set(proxy.Impairment{})
	}
	if s.network != nil {
		faults = append(faults, s.network.HealAll())
	}
	for _, v := range s.volumes {
		if v.Mounted() {
			faults = append(faults, v.Thaw(), v.Empty())
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.unplugged)
	for n := range s.paused {
		faults = append(faults, s.signalLocked(n, false))
	}
	return errors.Join(faults...)
}

// verify ends the load, lets consumers read what is left, stops the brokers, and
// reads the segment files of all replicas.
func (s *testbed) verify(ctx context.Context) error {
	s.load.StopProducers()
	if err := s.verifyTransactions(ctx); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	ends, err := s.load.Ends(waiting)
	if err != nil {
		return err
	}
	s.load.WaitRead(waiting, ends, s.crowd.Readers, s.crowd.Group)
	if missing := s.waitReached(waiting, ends); missing != "" {
		return errors.New(missing)
	}
	st, err := s.describe(ctx, topic)
	if err != nil {
		return err
	}
	s.load.Close()
	stopping, stopped := context.WithTimeout(ctx, stopLimit)
	defer stopped()
	if err := s.cluster.Close(stopping); err != nil {
		return err
	}
	folders := map[int]string{}
	for _, n := range s.others() {
		if st.holds(n) {
			folders[n] = s.cluster.DataDir(n)
		}
	}
	_, _, err = s.ledger.CheckFolders(vfs.OS(), folders, topic, s.scenario.factor(), ends)
	return err
}

// close stops and removes everything; keep leaves the data and logs.
func (s *testbed) close(keep bool) error {
	faults := []error{s.repair()}
	if s.load != nil {
		s.load.Close()
	}
	if s.transactions != nil {
		s.transactions.Close()
	}
	if s.client != nil {
		s.client.Close()
	}
	s.stop()
	s.watching.Wait()
	if s.cluster != nil {
		ended, cancel := context.WithCancel(context.Background())
		cancel() // brokers that still run have had their time to stop
		s.cluster.Close(ended)
	}
	for _, p := range s.proxies {
		p.Close()
	}
	for _, v := range s.volumes {
		faults = append(faults, v.Close(keep))
	}
	if s.network != nil {
		faults = append(faults, s.network.Close())
	}
	if keep {
		fmt.Printf("       data and logs of the brokers are kept in %s\n", filepath.Clean(s.dir))
		return errors.Join(faults...)
	}
	return errors.Join(append(faults, os.RemoveAll(s.dir))...)
}
