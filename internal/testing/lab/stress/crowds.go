package stress

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// budgetMiB is the default of millrace.request.memory.bytes. The whole process may grow by
	// that much: connections and garbage count too.
	budgetMiB = 256
	// tlsKiB is what TLS may add to that for each connection (docs/limits.md#memory).
	tlsKiB = 32
	// calmFor and crowdedFor are how long the probe measures without and with a crowd. The latter spans
	// one cycle of the broker's garbage collector. Half of that would count a collection twice or not at all.
	calmFor, crowdedFor = 3 * time.Second, 14 * time.Second
	// strangersFor replaces crowdedFor for clients that the broker closes since they do not log in.
	strangersFor = 7 * time.Second
	// loginLimit is the 10 s that a broker gives for a login, and a margin.
	loginLimit      = 12 * time.Second
	requests        = 64 // that a client sends at once
	widePartitions  = 500
	smallPartitions = 32
)

// behavior is what each client of a crowd does. None ever reads.
type behavior struct {
	name    string
	reaches stage
	sends   []byte
	repeats []byte // once a second after that
}

// stage is how far a client goes before it sends. On a plaintext cluster all are the same.
type stage int

const (
	connected stage = iota
	encrypted
	loggedIn
)

func behaviors(secure bool) []behavior {
	begin := func(size uint32, sent int) []byte {
		return append(binary.BigEndian.AppendUint32(nil, size), make([]byte, sent)...)
	}
	often := func(req kmsg.Request, version int16) []byte {
		req.SetVersion(version)
		return bytes.Repeat(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1), requests)
	}
	fetch := func(topic string, partitions int32) []byte {
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic}}
		for number := range partitions {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.PartitionMaxBytes = number, 1<<20
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
		}
		return often(req, 11)
	}
	inflated := fetch("packed", 1)
	all := []behavior{
		{"a byte a second", loggedIn, begin(1<<20, 0), []byte{0}},
		{"announce 100 MiB", loggedIn, begin(100<<20, 5000), nil},
		{"stop half way", loggedIn, begin(140_000, 70_000), nil},
		{"unread: sendfile", loggedIn, fetch("file", 1), nil},
		{"unread: from memory", loggedIn, fetch("wide", smallPartitions), nil},
		{"unread: inflated", loggedIn, inflated, nil},
		{"unread: one inflated", loggedIn, inflated[:len(inflated)/requests], nil},
		{"unread: metadata", loggedIn, often(kmsg.NewPtrMetadataRequest(), 8), nil},
	}
	if !secure {
		return all
	}
	// S5: strangers never log in.
	helloOf16000Bytes := []byte{0x16, 3, 1, 0x3e, 0x80}
	// Only a version that the broker lacks may be repeated.
	versions := kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ApiVersionsRequest{Version: 99}, 1)
	return append(all,
		behavior{"strangers: handshake", connected, helloOf16000Bytes, []byte{0}},
		behavior{"strangers: request", encrypted, append(begin(60_000, 0), versions[4:]...), []byte{0}},
		behavior{"strangers: versions", encrypted, versions, versions},
	)
}

// crowds runs one crowd after the other, each against a fresh process.
func crowds(ctx context.Context, o options, c *localcluster.Cluster) error {
	if err := createTopics(ctx, c); err != nil {
		return err
	}
	user, err := c.AddUser(ctx, "load")
	if err != nil {
		return err
	}
	fmt.Printf("From writing %d KiB to reading them, in ms, beside %d clients; growth of the broker's peak memory\n", probeBytes>>10, o.clients)
	fmt.Printf("%-20s %13s %21s %20s %10s %5s\n", "", "alone p50/p99", "they come: s, p50/p99", "there p50/p99/max", "new client", "MiB")
	var trials []*trial
	for _, h := range behaviors(o.secure) {
		if strings.Contains(h.name, o.only) {
			trials = append(trials, &trial{behavior: h})
		}
	}
	if len(trials) == 0 {
		return fmt.Errorf("no crowd has %q in its name", o.only)
	}
	return judge(trials, func(h behavior) (alone, there delays, err error) {
		if err := restart(ctx, c, 1); err != nil {
			return nil, nil, err
		}
		return measureCrowd(ctx, o, c, user, h)
	})
}

// trial is the runs of one crowd.
type trial struct {
	behavior
	runs []delays
	err  error
}

// doubled counts the runs whose median or p99 is more than twice the baseline's.
func (t *trial) doubled(baseline delays) (runs int) {
	for _, there := range t.runs {
		if there.at(50) > 2*baseline.at(50) || there.at(99) > 2*baseline.at(99) {
			runs++
		}
	}
	return runs
}

// judge runs each crowd twice, and a third time if the two disagree on the latency. The baseline is the
// calm periods of the first two rounds together, since the p99 of one can be twenty times that of another.
// Any other failure counts at once.
func judge(trials []*trial, measure func(behavior) (alone, there delays, err error)) (failures error) {
	run := func(t *trial) (alone delays) {
		if t.err == nil {
			var there delays
			alone, there, t.err = measure(t.behavior)
			t.runs = append(t.runs, there)
		}
		return alone
	}
	var baseline delays
	for _, t := range slices.Repeat(trials, 2) {
		baseline = append(baseline, run(t)...)
	}
	if slices.Sort(baseline); len(baseline) > 0 {
		fmt.Printf("%-20s %6.2f %6.2f\n", "baseline", baseline.at(50), baseline.at(99))
	}
	for _, t := range trials {
		if t.err == nil && t.doubled(baseline) == 1 {
			run(t)
		}
		if t.err == nil && t.doubled(baseline) > 1 {
			t.err = fmt.Errorf("%s: the delay has more than doubled", t.name)
		}
		failures = errors.Join(failures, t.err)
	}
	return failures
}

// createTopics creates the topics, with about a megabyte for each way in which a fetch sends
// records.
func createTopics(ctx context.Context, c *localcluster.Cluster) error {
	for name, partitions := range map[string]int32{probeTopic: 2, "file": 1, "packed": 1, "wide": widePartitions} {
		if err := createTopic(ctx, c, name, partitions, nil); err != nil {
			return err
		}
	}
	client, err := kgo.NewClient(c.Admin().Options(kgo.SeedBrokers(c.Addrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		return fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	records := []*kgo.Record{{Topic: "file", Value: noise(900_000)}, {Topic: "packed", Value: bytes.Repeat(noise(30_000), 30)}}
	for p := range int32(smallPartitions) {
		records = append(records, &kgo.Record{Topic: "wide", Partition: p, Value: noise(30_000)})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// measureCrowd measures one crowd and prints its row.
func measureCrowd(ctx context.Context, o options, c *localcluster.Cluster, user localcluster.Login, h behavior) (alone, there delays, err error) {
	address := c.Addrs()[0]
	good, err := newProbe(ctx, user, address, 0)
	if err != nil {
		return nil, nil, err
	}
	defer good.Close()
	var bad crowd
	defer bad.leave()
	var refused error
	alone, err1 := good.measureUndisturbed(ctx, func() { timeutil.Sleep(ctx, calmFor) })
	before, err2 := memory(c.Pid(1), "VmRSS")
	began := time.Now()
	coming, err3 := good.measure(ctx, func() {
		refused = errors.Join(bad.arrive(ctx, address, o.clients, h, user), accepted(ctx, address, user))
	})
	came := time.Since(began)
	stay := crowdedFor
	if h.reaches != loggedIn {
		stay = strangersFor
	}
	there, err4 := good.measureUndisturbed(ctx, func() { bad.stay(ctx, stay, h.repeats) })
	if err := errors.Join(err1, err2, err3, err4, refused); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", h.name, err)
	}
	began = time.Now()
	newcomer, err := newProbe(ctx, user, address, 1)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", h.name, err)
	}
	defer newcomer.Close()
	first := time.Since(began)
	peak, err := memory(c.Pid(1), "VmHWM")
	fmt.Printf("%-20s %6.2f %6.2f %7.1f %6.2f %6.1f %6.2f %6.2f %6.1f %10d %5d\n", h.name, alone.at(50), alone.at(99),
		came.Seconds(), coming.at(50), coming.at(99), there.at(50), there.at(99), there.at(100), first.Milliseconds(), peak-before)
	if first > maxGap {
		err = errors.Join(err, fmt.Errorf("%s: a new client needed %s", h.name, first))
	}
	limit := int64(budgetMiB)
	if o.secure && h.reaches == loggedIn {
		limit += int64(o.clients) * tlsKiB >> 10
	}
	if peak-before > limit {
		err = errors.Join(err, fmt.Errorf("%s: the broker has grown by more than %d MiB", h.name, limit))
	}
	if h.reaches != loggedIn {
		bad.stay(ctx, loginLimit-stay, h.repeats)
		if open := bad.open(); open > 0 {
			err = errors.Join(err, fmt.Errorf("%s: %d are still connected after %s", h.name, open, loginLimit))
		}
	}
	return alone, there, err
}

// memory is a figure of /proc/PID/status, in MiB.
func memory(pid int, name string) (int64, error) {
	var kib int64
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err == nil {
		_, behind, _ := strings.Cut(string(status), name+":")
		_, err = fmt.Sscan(behind, &kib)
	}
	if err != nil {
		return 0, fmt.Errorf("measure memory (this needs Linux): %w", err)
	}
	return kib >> 10, nil
}
