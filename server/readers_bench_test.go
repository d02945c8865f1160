//go:build unix

package server

import (
	"flag"
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

var (
	readersPartitions = flag.Int("readers.partitions", 100, "partitions in BenchmarkWaitForReaders, each on three brokers")
	readersGroups     = flag.Int("readers.groups", 10, "groups in BenchmarkWaitForReaders")
	readersWindow     = flag.Duration("readers.window", 5*time.Second, "how long each measurement of BenchmarkWaitForReaders takes")
)

const (
	partitionsPerReadTopic = 100
	// checksPerWindow is far more than a broker makes, so that their cost stands out from the noise.
	checksPerWindow = 10
	// checkInterval is the default of log.retention.check.interval.ms.
	checkInterval = 5 * time.Minute
)

// BenchmarkWaitForReaders reports by how many percent the checks for readers add to the processor time
// of three idle brokers. Each partition has an expired record, which none of its topic's groups has read.
func BenchmarkWaitForReaders(b *testing.B) {
	brokers, addrs := openRacks(b, nil)
	topics := leaveGroupsBehind(b, addrs)
	check := func() {
		for _, broker := range brokers {
			expiries := expiriesOfLed(broker, topics)
			if limits := broker.readers.Disks().Limits(b.Context(), time.Now(), expiries); len(limits) != len(expiries) {
				b.Fatalf("broker %d knows the readers of %d of %d partitions", broker.host.Node(), len(limits), len(expiries))
			}
		}
	}

	// The first check reads the disks, and the partitions need some time to come to rest.
	check()
	time.Sleep(*readersWindow)

	var idle, checking time.Duration
	for b.Loop() {
		idle += processorTimeOfWindow(b, func() {})
		checking += processorTimeOfWindow(b, check)
	}

	idlePerInterval := idle.Seconds() * checkInterval.Seconds() / readersWindow.Seconds()
	oneCheck := (checking - idle).Seconds() / checksPerWindow
	b.ReportMetric(100*oneCheck/idlePerInterval, "%-of-idle")
	b.ReportMetric(1000*oneCheck/float64(b.N*len(brokers)), "ms/check")
}

// leaveGroupsBehind writes a record to each partition of some new topics, and has each group commit the
// start of one topic. It closes its clients, since those are not idle.
func leaveGroupsBehind(b *testing.B, addrs []string) (topics []string) {
	client := apitest.NewClient(b, addrs, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(int32(time.Minute.Milliseconds()))

	for n := range max(*readersPartitions/partitionsPerReadTopic, 1) {
		topic := fmt.Sprint("t", n)
		_, err := admin.CreateTopic(b.Context(), partitionsPerReadTopic, 3, nil, topic)
		apitest.Must(b, err)
		topics = append(topics, topic)

		var records []*kgo.Record
		for partition := range int32(partitionsPerReadTopic) {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition})
		}
		apitest.Must(b, client.ProduceSync(b.Context(), records...).FirstErr())
	}

	for n := range *readersGroups {
		var offsets kadm.Offsets
		for partition := range int32(partitionsPerReadTopic) {
			offsets.AddOffset(topics[n%len(topics)], partition, 0, -1)
		}
		apitest.Must(b, admin.CommitAllOffsets(b.Context(), fmt.Sprint("g", n), offsets))
	}
	return topics
}

// expiriesOfLed declares the record of each partition that a broker leads as expired.
func expiriesOfLed(broker *Broker, topics []string) (expiries []replication.Expiry) {
	for _, name := range topics {
		topic, _ := broker.host.Meta().View().TopicNamed(name)
		for partition := range int32(len(topic.Partitions)) {
			leader, known := broker.host.Leader(topic.ID, partition)
			if known && leader.Node == broker.host.Node() {
				expiries = append(expiries, replication.Expiry{ID: replication.GroupID{Topic: topic.ID, Partition: partition}, End: 1})
			}
		}
	}
	return expiries
}

// processorTimeOfWindow returns what this process uses in one window, over which it spreads the checks.
func processorTimeOfWindow(b *testing.B, check func()) time.Duration {
	used := func() time.Duration {
		var usage syscall.Rusage
		apitest.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}

	before := used()
	ticker := time.NewTicker(*readersWindow / checksPerWindow)
	defer ticker.Stop()
	for range checksPerWindow {
		check()
		<-ticker.C
	}

	// Go collects the garbage of an idle process every two minutes. This gives each window one such turn.
	runtime.GC()
	return used() - before
}
