//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaProperties takes the client port and the controller port. The time-outs are long so that a
// busy machine does not make the controller fence its only broker.
const kafkaProperties = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:%[1]d,CONTROLLER://127.0.0.1:%[2]d
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:%[2]d
broker.session.timeout.ms=600000
initial.broker.registration.timeout.ms=600000
log.dirs=data
log.cleaner.dedupe.buffer.size=2097152
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
`

// kafka is a broker of Apache Kafka, with a client that keeps each record's partition.
type kafka struct {
	address string
	client  *kgo.Client
	admin   *kadm.Client
}

func startKafka(t *testing.T) *kafka {
	t.Helper()
	dir, ports := t.TempDir(), freePorts(t, 1)[0]
	check(t, os.WriteFile(filepath.Join(dir, "kafka.properties"), fmt.Appendf(nil, kafkaProperties, ports.Kafka, ports.RPC), 0o644))
	launch(t, dir, "kafka.tools.StorageTool", "format", "-t", "bWlycm9ybWFrZXItdGVzdA", "-c", "kafka.properties").finish(t)
	broker := launch(t, dir, "kafka.Kafka", "kafka.properties")
	k := &kafka{address: fmt.Sprint("127.0.0.1:", ports.Kafka)}
	k.client = k.connect(t)
	k.admin = kadm.NewClient(k.client)
	broker.until(t, func() error { return k.client.Ping(t.Context()) })
	return k
}

func (k *kafka) connect(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(k.address), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

// commit sets a group's offsets behind the records.
func (k *kafka) commit(t *testing.T, group, topic string, read []record) {
	t.Helper()
	var at kadm.Offsets
	for p, offset := range ends(read) {
		at.AddOffset(topic, int32(p), offset, -1)
	}
	eventually(t, func() error { return k.admin.CommitAllOffsets(t.Context(), group, at) })
}

// mirrorMaker: MirrorMaker 2 copies from Kafka exactly once, while the broker is killed that
// coordinates its transactions. Aborted records and markers make the offsets of the two sides differ.
func mirrorMaker(t *testing.T, s *stage) string {
	const topic = "events"
	k := startKafka(t)
	settings := map[string]map[string]*string{
		topic:      {"retention.ms": new("123456789"), "max.message.bytes": new("2000000")},
		"profiles": {"cleanup.policy": new("compact"), "min.compaction.lag.ms": new("60000")},
	}
	for name, values := range settings {
		_, err := k.admin.CreateTopic(t.Context(), partitions, 1, values, name)
		check(t, err)
	}
	next := 0
	write := func(client *kgo.Client) []record {
		chunk := corpus(next, 15)
		next += len(chunk)
		for _, r := range chunk {
			r.Topic = topic
		}
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		check(t, client.ProduceSync(ctx, chunk...).FirstErr())
		return recordsOf(chunk)
	}
	var sent []record
	feed := func() int {
		sent = append(sent, write(k.client)...)
		return len(sent)
	}
	transactional := k.connect(t, kgo.TransactionalID("writer"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		check(t, transactional.BeginTransaction())
		if chunk := write(transactional); end == kgo.TryCommit {
			sent = chunk
		}
		check(t, transactional.EndTransaction(t.Context(), end))
	}
	feed()
	k.commit(t, "readers", topic, sent)

	// MirrorMaker does not wait for the topics that it creates, and copies changes of their settings
	// only once a refresh has found them.
	more := []string{"offset-syncs.topic.replication.factor=1",
		"refresh.topics.interval.seconds=2", "sync.topic.configs.interval.seconds=2",
		"emit.checkpoints.interval.seconds=2", "sync.group.offsets.interval.seconds=2"}
	for _, setting := range quickWorker {
		more = append(more, "millrace."+setting)
	}
	file, _ := s.properties(t, "MirrorMaker 2", k.address, more...)
	mirror := launch(t, filepath.Dir(file), "org.apache.kafka.connect.mirror.MirrorMaker", file)
	copied := func() error { return s.hasCommitted(t, topic, len(sent)) }
	mirror.until(t, copied)
	mirror.until(t, func() error { return s.hasSettings(t, settings) })
	mirror.until(t, func() error { return s.hasReadAll(t, "readers", topic) })
	node := s.coordinatorOf(t, "kafka-mm2-MirrorSourceConnector-")
	s.flow(t, mirror, topic, feed)
	check(t, s.nodes.Kill(node))
	s.flow(t, mirror, topic, feed)
	mirror.until(t, copied)

	k.commit(t, "readers", topic, sent)
	settings[topic]["retention.ms"] = new("987654321")
	_, err := k.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: settings[topic]["retention.ms"]}}, topic)
	check(t, err)
	mirror.until(t, func() error { return s.hasSettings(t, settings) })
	mirror.until(t, func() error { return s.hasReadAll(t, "readers", topic) })

	copies := s.readCommitted(t, topic)
	check(t, judge(sent, copies, placed, timed))
	byPartition := func(a, b record) int { return int(a.partition - b.partition) }
	slices.SortStableFunc(sent, byPartition)
	slices.SortStableFunc(copies, byPartition)
	if !slices.EqualFunc(sent, copies, func(a, b record) bool { return a.content == b.content }) {
		t.Error("the copies are in another order")
	}
	return fmt.Sprintf("%d records exactly once, topic settings, group offsets", len(sent))
}

// hasSettings is an error unless exactly these keys are set on the topics.
func (s *stage) hasSettings(t *testing.T, settings map[string]map[string]*string) error {
	for topic, values := range settings {
		described, err := s.admin.DescribeTopicConfigs(t.Context(), topic)
		if err != nil {
			return err
		}
		got, want := map[string]string{}, map[string]string{}
		for key, value := range values {
			want[key] = *value
		}
		for _, config := range described[0].Configs {
			if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
				got[config.Key] = config.MaybeValue()
			}
		}
		if !maps.Equal(got, want) {
			return errors.Join(fmt.Errorf("%s has the settings %v, want %v", topic, got, want), described[0].Err)
		}
	}
	return nil
}

// hasReadAll is an error unless a group's offsets are right behind the last committed records.
func (s *stage) hasReadAll(t *testing.T, group, topic string) error {
	all, err := s.committedNow(t, topic)
	fetched, fetchErr := s.admin.FetchOffsets(t.Context(), group)
	var at offsets
	for p := range at {
		at[p] = fetched[topic][int32(p)].At
	}
	if want := ends(recordsOf(all)); at != want {
		return errors.Join(fmt.Errorf("group %s stands at %v, want %v", group, at, want), err, fetchErr)
	}
	return errors.Join(err, fetchErr)
}
