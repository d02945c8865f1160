package interop

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

var only = flag.String("clients", "^(franz-go|sarama|kafka-go)-", "a regular expression for the clients to try; empty: all")

const (
	// minimumEach and minimumAll are how many scenarios must pass for one client and in a
	// run of all; transactions and KIP-848 each add minimumMore for a client that has them,
	// and each mode of a queue adds one. They are written out so that a lost row or column is noticed.
	minimumEach, minimumMore, minimumAll = 8, 3, 185
	// atOnce is how many scenarios run at a time; most of them wait for a client's timers.
	atOnce = 12
	// perStage is how many clients share a cluster and its kill.
	perStage = 6
)

// client is a library as installed, and what is expected of it.
type client struct {
	name       string      // for drivers/install
	codecs     []codec     // those that it has
	software   string      // what it calls itself in ApiVersions
	getsStored bool        // the broker knows that name, and does not inflate
	complaint  string      // what it says of batches that are not inflated; empty if it reads them
	idempotent bool        // its producer is: no duplicate is excused
	fenced     string      // what it says when another has taken its transactional id; empty: no transactions
	has848     bool        // it has the group protocol of KIP-848
	queues     []queueMode // how it can work in a share group

	setsNoTime   bool // its producer cannot be given timestamps
	emptyIsNull  bool // its consumer gives null for bytes of length 0
	sendsApart   bool // its driver keeps partitions apart, or it would lose records
	needsRefresh bool // its driver refreshes the metadata, or it would not find a new leader
	leaksAborts  bool // its consumer delivers aborted records where transactions overlap

	options []string // for its drivers; see with
}

func always(client) bool         { return true }
func (c client) transacts() bool { return c.fenced != "" }
func (c client) speaks848() bool { return c.has848 }

const (
	noExtras = "Libraries for zstd compression codec not found"
	// noLZ4 is what a client says that finds zstd in Python's own library.
	noLZ4 = "Libraries for lz4 compression codec not found"
	// oldFetch is about UNSUPPORTED_COMPRESSION_TYPE, the answer below Fetch version 10.
	oldFetch   = "Unknown error fetching data"
	javaFenced = "ProducerFencedException"
)

var (
	gzipOnly = codecs[:2]

	franz = client{name: "franz-go-1.22.6", codecs: codecs, software: "kgo", getsStored: true, idempotent: true, fenced: "PRODUCER_FENCED", has848: true,
		queues: []queueMode{explicit, renewing}}
	sarama = client{name: "sarama-1.63.0", codecs: codecs, software: "sarama", getsStored: true, fenced: "newer producer with the same transactionalId"}

	clients = []client{
		{name: "kcat-1.7.1", codecs: codecs, software: "librdkafka", setsNoTime: true},
		{name: "confluent-kafka-2.16.2", codecs: codecs, software: "confluent-kafka-python", getsStored: true, fenced: "_FENCED", has848: true,
			queues: []queueMode{explicit, implicit}},
		{name: "confluent-kafka-2.16.2-idempotent", codecs: codecs, software: "confluent-kafka-python", getsStored: true, idempotent: true},
		{name: "confluent-kafka-1.7.0-debian", codecs: codecs, software: "confluent-kafka-python", getsStored: true},
		{name: "kafka-python-3.0.13", codecs: gzipOnly, complaint: noExtras, software: "kafka-python", idempotent: true, fenced: "ProducerFencedError"},
		{name: "kafka-python-3.0.13-codecs", codecs: codecs, software: "kafka-python", idempotent: true},
		{name: "kafka-python-2.0.2", codecs: gzipOnly, complaint: oldFetch},
		{name: "kafka-python-2.0.2-codecs", codecs: codecs, complaint: oldFetch},
		{name: "aiokafka-0.15.0", codecs: gzipOnly, complaint: noLZ4},
		{name: "aiokafka-0.15.0-idempotent-codecs", codecs: codecs, idempotent: true},
		{name: "kafkajs-2.2.4", codecs: gzipOnly, complaint: "ZSTD compression not implemented", sendsApart: true, leaksAborts: true, fenced: "INVALID_PRODUCER_EPOCH"},
		{name: "java-4.4.0", codecs: codecs, software: "apache-kafka-java", getsStored: true, idempotent: true, fenced: javaFenced, has848: true,
			queues: queueModes},
		{name: "java-3.9.2", codecs: codecs, software: "apache-kafka-java", getsStored: true, idempotent: true, fenced: javaFenced},
		{name: "java-2.8.2", codecs: codecs, software: "apache-kafka-java", getsStored: true, fenced: javaFenced},
		franz,
		sarama,
		{name: "kafka-go-0.4.51", codecs: codecs, emptyIsNull: true},
		{name: "krafka-0.28.1", codecs: codecs, software: "krafka", getsStored: true, idempotent: true, needsRefresh: true},
	}
)

// successor is the client that takes over this one's positions.
func (c client) successor() client {
	if c.name == franz.name {
		return sarama
	}
	return franz
}

// scenarios are all but those of the kill, the longest first. Each gives its cell of the table.
var scenarios = []struct {
	name  string
	needs func(client) bool
	run   func(*testing.T, *stage, client) string
}{
	{"rebalance", always, rebalances},
	{"rebalance-848", client.speaks848, rebalances848},
	{"roll", client.speaks848, rolls},
	{"produce", always, produces},
	{"tombstones", always, tombstones},
	{"transactions", client.transacts, transactions},
	{"compacted", client.transacts, compactedTransactions},
	{"positions", always, positions},
	{"offset", always, byOffset},
	{"time", always, byTime},
	{"inflate", always, inflates},
}

// programNames are what else -clients can select, with the build tag interop: see TestPrograms.
var programNames []string

func TestClients(t *testing.T) {
	pattern, err := regexp.Compile(*only)
	check(t, err)
	chosen := slices.DeleteFunc(slices.Clone(clients), func(c client) bool { return !pattern.MatchString(c.name) })
	if len(chosen) == 0 {
		if slices.ContainsFunc(programNames, pattern.MatchString) {
			return
		}
		t.Fatalf("no client matches %q: their names are in clients_test.go and apps_programs_test.go", *only)
	}
	needed := map[string]bool{}
	for _, c := range chosen {
		needed[c.name], needed[c.successor().name] = true, true
	}
	for name := range needed {
		install(t, name)
	}
	binary, results := testbinary.Build(t), &table{cells: map[[2]string]string{}}
	for some := range slices.Chunk(chosen, perStage) {
		t.Run("cluster", func(t *testing.T) {
			s := newStage(t, localcluster.Config{Binary: binary, Ports: freePorts(t, 3)})
			var running sync.WaitGroup
			turns := make(chan struct{}, atOnce)
			for _, scenario := range scenarios {
				for _, c := range some {
					if !scenario.needs(c) {
						continue
					}
					turns <- struct{}{}
					running.Go(func() {
						results.run(t, c, scenario.name, func(t *testing.T) string { return scenario.run(t, s, c) })
						<-turns
					})
				}
			}
			running.Wait()
			killUnder(t, s, some, results)
			noFindings(t, s.listed(t), ofDefaults...)
		})
	}
	minimum := minimumEach * len(chosen)
	for _, c := range chosen {
		minimum += len(c.queues)
		if c.transacts() {
			minimum += minimumMore
		}
		if c.speaks848() {
			minimum += minimumMore
		}
	}
	if *only == "" {
		minimum = max(minimum, minimumAll)
	}
	if results.print(chosen, minimum); len(results.cells) < minimum {
		t.Errorf("%d scenarios passed, fewer than %d", len(results.cells), minimum)
	}
}

// table has a cell for each client and scenario that passed.
type table struct {
	mu    sync.Mutex
	cells map[[2]string]string
}

func (b *table) run(t *testing.T, c client, scenario string, try func(*testing.T) string) {
	cell := ""
	if t.Run(c.name+"/"+scenario, func(t *testing.T) { cell = try(t) }) && cell != "" {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.cells[[2]string{c.name, scenario}] = cell
	}
}

// printPart prints some columns, for the clients that have what those need.
func (b *table) printPart(chosen []client, needs func(client) bool, columns ...string) {
	if !slices.ContainsFunc(chosen, needs) {
		return
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "client\t%s\n", strings.Join(columns, "\t"))
	for _, c := range chosen {
		if !needs(c) {
			continue
		}
		fmt.Fprint(w, c.name)
		for _, column := range columns {
			fmt.Fprint(w, "\t", cmp.Or(b.cells[[2]string{c.name, column}], "FAILED"))
		}
		fmt.Fprintln(w)
	}
	w.Flush()
	fmt.Println()
}

func (b *table) print(chosen []client, minimum int) {
	b.printPart(chosen, always, "produce", "tombstones", "offset", "time", "rebalance", "positions", "kill", "inflate")
	b.printPart(chosen, client.transacts, "transactions", "compacted", "copy")
	b.printPart(chosen, client.speaks848, "rebalance-848", "roll", "copy-848")
	for _, mode := range queueModes {
		b.printPart(chosen, mode.suits, mode.name)
	}
	fmt.Print(`kill: no record may be lost. Duplicates in the log are excused, and counted, only where the producer is not idempotent;
  "reread" counts what a group's member read again from its last commit. kafka-python 2.0.2, sarama and kafka-go
  are given more retries than they have by default, and kcat -E.
inflate: what the client calls itself, and how it is sent compressed batches; "needed": it cannot read them otherwise.
copy: consume, produce and commit offsets in transactions, while the broker is killed that coordinates them.
queue: two workers of a share group, while its coordinator is killed; "unconfirmed" counts acknowledgments that failed.
`)
	for _, c := range chosen {
		for _, limit := range c.limits() {
			fmt.Printf("%s: %s\n", c.name, limit)
		}
	}
	fmt.Printf("%d scenarios passed with %d clients; the minimum is %d\n", len(b.cells), len(chosen), minimum)
}

// limits are the ways in which less is asked of this client than of the others.
func (c client) limits() (all []string) {
	if c.setsNoTime {
		all = append(all, "cannot set timestamps, so those that it produces are not compared")
	}
	if c.sendsApart {
		all = append(all, "is given one partition a send(): with several, its own retry drops records when a leader changes")
	}
	if c.needsRefresh {
		all = append(all, "is made to refresh its metadata: by itself, its consumer keeps trying a leader that is dead")
	}
	if c.leaksAborts {
		all = append(all, "is given no overlapping transactions: it takes one abort of a fetch's list for each record, and lets records through")
	}
	if c.emptyIsNull {
		all = append(all, "reads empty keys, values and headers as null, and is expected to; what it produces is compared exactly")
	}
	return all
}
