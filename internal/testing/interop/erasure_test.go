//go:build external

package interop

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
	"github.com/millrace/millrace/internal/testing/testlake"
)

const (
	erasedTopic = "orders"
	erasureKcat = "kcat-1.7.1"
	// unpackingClient has the codecs that the script needs.
	unpackingClient = "kafka-python-3.0.13-codecs"
)

// erasureReaders are the clients that read the erased topic.
var erasureReaders = []string{erasureKcat, franz.name, "java-4.4.0", unpackingClient}

// erasureScene is three brokers with their default settings, and a topic in which one customer has a marker.
type erasureScene struct {
	*stage
	t *testing.T
	// marker is that customer's key. It is in the values and the headers too.
	marker string
	// others counts the records of other customers.
	others int
}

// TestExternalErasure judges an erasure by the files, and by what the clients of others read afterwards.
func TestExternalErasure(t *testing.T) {
	for _, name := range erasureReaders {
		install(t, name)
	}

	s := newErasureScene(t)
	s.plantInEachCodec()
	s.plantInTransactions()
	s.plantInJournals()
	s.plantAtTheEnd()

	all := s.withoutMarker(s.stored(t, erasedTopic))
	committed := s.withoutMarker(s.stored(t, erasedTopic, kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	for node := 1; node <= 3; node++ {
		s.awaitMarkerInEachCodec(node)
	}

	// Broker 3 is away when the erasure is ordered.
	check(t, s.nodes.Kill(3))
	oldDisk := filepath.Join(t.TempDir(), "old")
	copyFolder(t, s.nodes.DataDir(3), oldDisk)
	number := s.order()
	check(t, s.nodes.Start(t.Context()))
	s.wantGone(number)

	// It comes back once more, with a copy of its disk from before the erasure.
	check(t, s.nodes.Kill(3))
	check(t, os.RemoveAll(s.nodes.DataDir(3)))
	copyFolder(t, oldDisk, s.nodes.DataDir(3))
	s.awaitMarkerInEachCodec(3)
	check(t, s.nodes.Start(t.Context()))
	s.removeLeftovers(number, 3)
	s.wantGone(number)

	check(t, judge(all, recordsOf(s.stored(t, erasedTopic)), whole))
	s.kcatReachesTheEnd(len(committed))
	s.clientsRead(committed)
	s.wantSoundFiles()
}

func TestExternalUnpackerPassesLinters(t *testing.T) {
	install(t, unpackingClient)
	check(t, testlake.LintPython(absolute(t, "unpack"), absolute(t, installed, unpackingClient, "lib")))
}

func absolute(t *testing.T, parts ...string) string {
	path, err := filepath.Abs(filepath.Join(parts...))
	check(t, err)
	return path
}

// copyFolder keeps the files' permissions, unlike os.CopyFS.
func copyFolder(t *testing.T, from, to string) {
	if out, err := exec.CommandContext(t.Context(), "cp", "-Rp", from, to).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// newErasureScene takes further arguments of the brokers.
func newErasureScene(t *testing.T, args ...string) *erasureScene {
	config := localcluster.Config{Binary: testbinary.Build(t), Ports: freePorts(t, 3), Args: args}
	s := &erasureScene{stage: newDefaultStage(t, config), t: t, marker: rand.Text()}
	s.create(t, erasedTopic)
	return s
}

// batches returns the same batch for each partition. In the pattern, m is a record with the marker, and o another.
func (s *erasureScene) batches(pattern string) (all []*kgo.Record) {
	for partition := range int32(partitions) {
		for _, kind := range pattern {
			customer := s.marker
			if kind == 'o' {
				s.others++
				customer = fmt.Sprint("customer-", s.others)
			}

			// A producer sends a batch without compression unless that makes it smaller.
			value := customer + strings.Repeat(" has ordered", 20)
			all = append(all, &kgo.Record{
				Topic: erasedTopic, Partition: partition, Key: []byte(customer), Value: []byte(value),
				Headers: []kgo.RecordHeader{{Key: "customer", Value: []byte(customer)}},
			})
		}
	}
	return all
}

// plantInEachCodec writes batches that lose all their records, their first, their last, and none.
func (s *erasureScene) plantInEachCodec() {
	for _, in := range codecs {
		for _, pattern := range []string{"mm", "momo", "oom", "oo"} {
			s.write(s.t, erasedTopic, in, s.batches(pattern))
		}
	}

	// The broker compresses all batches but those that would not become smaller.
	s.write(s.t, erasedTopic, plain, []*kgo.Record{{Key: []byte(s.marker)}})
}

// plantInTransactions commits and aborts transactions that lose some of their records, and all.
func (s *erasureScene) plantInTransactions() {
	producer := s.witness(s.t, kgo.TransactionalID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()

	for _, pattern := range []string{"m", "omo"} {
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			check(s.t, producer.BeginTransaction())
			check(s.t, producer.ProduceSync(s.t.Context(), s.batches(pattern)...).FirstErr())
			check(s.t, producer.EndTransaction(s.t.Context(), end))
		}
	}
}

// plantInJournals writes small batches to so many partitions that each broker uses its journal.
func (s *erasureScene) plantInJournals() {
	busy := s.create(s.t, "busy")
	producer := s.witness(s.t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()

	for node := 1; node <= 3; node++ {
		eventually(s.t, func() error {
			for range 10 {
				records := s.batches("mo")
				for partition := range int32(partitions) {
					records = append(records, &kgo.Record{Topic: busy, Partition: partition})
				}
				check(s.t, producer.ProduceSync(s.t.Context(), records...).FirstErr())
			}

			isJournal := func(find string) bool { return strings.HasPrefix(find, "journal\t") }
			if !slices.ContainsFunc(s.find(s.nodes.DataDir(node)), isJournal) {
				return fmt.Errorf("the journal of broker %d lacks the marker", node)
			}
			return nil
		})
	}
}

// plantAtTheEnd lets each partition end with two batches that lose all their records.
func (s *erasureScene) plantAtTheEnd() {
	s.write(s.t, erasedTopic, zstd, s.batches("mm"))
	s.write(s.t, erasedTopic, plain, s.batches("m"))
}

func (s *erasureScene) withoutMarker(all []*kgo.Record) []record {
	return recordsOf(slices.DeleteFunc(all, func(r *kgo.Record) bool { return string(r.Key) == s.marker }))
}

// find returns the lines that the script prints for a folder.
func (s *erasureScene) find(folder string) []string { return s.findText(s.marker, folder) }

// findText is find for another text than the marker.
func (s *erasureScene) findText(text, folder string) []string {
	script := exec.CommandContext(s.t.Context(), "python3", "-S", "-B", "unpack/find_marker.py", text, folder)
	script.Env = append(os.Environ(), "PYTHONPATH="+absolute(s.t, installed, unpackingClient, "lib"))
	script.Stderr = s.t.Output()

	out, err := script.Output()
	check(s.t, err)
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
}

// awaitMarkerInEachCodec shows that the script would find the marker in a broker's segments.
func (s *erasureScene) awaitMarkerInEachCodec(node int) {
	eventually(s.t, func() error {
		finds := s.find(s.nodes.DataDir(node))
		for _, in := range codecs {
			hasCodec := func(find string) bool { return strings.HasSuffix(find, ".log\t"+in.name) }
			if !slices.ContainsFunc(finds, hasCodec) {
				return fmt.Errorf("broker %d has the marker in no batch with codec %s, only in %q", node, in.name, finds)
			}
		}
		return nil
	})
}

// order begins the erasure, once the partitions have leaders again.
func (s *erasureScene) order() (number uint64) {
	eventually(s.t, func() (err error) {
		number, err = erasetest.Order(s.t.Context(), s.client, erasedTopic, s.marker)
		return err
	})
	return number
}

// removeLeftovers does what the status asks of an operator. A broker puts the replicas of an old disk into its quarantine.
func (s *erasureScene) removeLeftovers(number uint64, node int) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	check(s.t, erasetest.Await(ctx, s.client, number, int32(node)))

	leftovers, err := erasetest.Leftovers(ctx, s.client, number, int32(node))
	check(s.t, err)
	for _, path := range leftovers {
		if !strings.HasPrefix(path, s.nodes.DataDir(node)) {
			s.t.Fatalf("the status names %s, which is not in the data directory", path)
		}
		check(s.t, os.RemoveAll(path))
	}
}

// wantGone looks at each broker's files as soon as it says that it is clean, and then at the brokers' logs too.
func (s *erasureScene) wantGone(number uint64) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()

	for _, node := range []int{3, 2, 1} {
		check(s.t, erasetest.Await(ctx, s.client, number, int32(node)))
		if finds := s.find(s.nodes.DataDir(node)); len(finds) > 0 {
			s.t.Fatalf("broker %d says that it is clean, and has the marker in %q", node, finds)
		}
	}

	if finds := s.find(filepath.Dir(s.nodes.LogFile(1))); len(finds) > 0 {
		s.t.Fatalf("the marker is in %q", finds)
	}
}

// kcatReachesTheEnd reads with -e, which ends only if librdkafka gets past the erased records to each partition's end.
func (s *erasureScene) kcatReachesTheEnd(want int) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()

	home := absolute(s.t, installed, erasureKcat)
	for _, fetchBytes := range []string{"1048576", "1"} {
		command := exec.CommandContext(ctx, filepath.Join(home, "usr/bin/kcat"), "-b", s.brokers, "-C", "-t", erasedTopic, "-e", "-q",
			"-f", `%o\n`, "-X", "fetch.message.max.bytes="+fetchBytes, "-X", "fetch.wait.max.ms=10")
		command.Env = append(os.Environ(), "LD_LIBRARY_PATH="+filepath.Join(home, "libraries"))

		out, err := command.Output()
		if got := strings.Count(string(out), "\n"); err != nil || got != want {
			s.t.Fatalf("with fetches of %s bytes, kcat has read %d of %d records: %v", fetchBytes, got, want, err)
		}
	}
}

// clientsRead has each client read the records that are left, and then new ones behind the erased end.
func (s *erasureScene) clientsRead(want []record) {
	for _, c := range clients {
		if !slices.Contains(erasureReaders, c.name) {
			continue
		}

		// The first record of each partition is erased.
		reader := c.with(readCommitted).start(s.t, "offset", s.brokers, erasedTopic, 0)
		await(s.t, want, reader)

		want = append(want, s.write(s.t, erasedTopic, zstd, s.batches("o"))...)
		await(s.t, want, reader)
		c.hasRead(s.t, want, reader.finish(s.t))

		// The next client also finds the end erased.
		s.plantAtTheEnd()
		s.wantGone(s.order())
	}
}

// wantSoundFiles fails if the broker's own check takes a rewritten segment for damage.
func (s *erasureScene) wantSoundFiles() {
	for node := 1; node <= 3; node++ {
		out, err := exec.CommandContext(s.t.Context(), s.binary, "debug", "verify", s.nodes.DataDir(node)).CombinedOutput()
		if err != nil {
			s.t.Errorf("debug verify on broker %d: %v\n%s", node, err, out)
		}
	}
}
