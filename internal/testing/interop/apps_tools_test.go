//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// scripts are the classes that Kafka's scripts run.
var scripts = map[string]string{
	"kafka-acls.sh":                   "org.apache.kafka.tools.AclCommand",
	"kafka-configs.sh":                "kafka.admin.ConfigCommand",
	"kafka-console-share-consumer.sh": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
	"kafka-consumer-groups.sh":        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"kafka-features.sh":               "org.apache.kafka.tools.FeatureCommand",
	"kafka-share-groups.sh":           "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
	"kafka-transactions.sh":           "org.apache.kafka.tools.TransactionsCommand",
}

// toolbox runs Kafka's tools, and knows which commands of the manual it has not run yet.
type toolbox struct {
	*stage
	untried []string
	ran     int
}

// newToolbox has the commands under a heading of the manual to try.
func newToolbox(t *testing.T, s *stage, heading string) *toolbox {
	t.Helper()
	b := &toolbox{stage: s}
	for _, block := range recipes(t, heading, "sh") {
		for line := range strings.Lines(block) {
			b.untried = append(b.untried, strings.Join(strings.Fields(strings.Replace(line, "--bootstrap-server $B", "", 1)), " "))
		}
	}
	return b
}

func (b *toolbox) verdict(t *testing.T) string {
	t.Helper()
	if len(b.untried) > 0 {
		t.Errorf("%s has commands that the test does not run: %q", manual, b.untried)
	}
	return fmt.Sprintf("%d commands print what they should", b.ran)
}

// start runs a command. On a secure cluster it has the superuser's ready file, unless it names one.
func (b *toolbox) start(t *testing.T, command string) *jvm {
	t.Helper()
	b.untried = slices.DeleteFunc(b.untried, func(line string) bool { return line == command })
	words := strings.Fields(command)
	args := []string{"--bootstrap-server", b.brokers}
	if b.nodes.Secure() && !slices.Contains(words, "--command-config") {
		args = append(args, "--command-config", b.nodes.SecurityDir().AdminFiles().Java)
	}
	return launch(t, t.TempDir(), scripts[words[0]], append(args, words[1:]...)...)
}

// prints runs a command, and demands exactly these lines in any order. Empty lines and the width
// of spaces do not count, and a * stands for any characters but spaces.
func (b *toolbox) prints(t *testing.T, command string, want ...string) {
	t.Helper()
	b.ran++
	hasLines(t, command, b.start(t, command).finish(t), want)
}

func hasLines(t *testing.T, command, out string, want []string) {
	t.Helper()
	missing, surplus := slices.Clone(want), 0
	for line := range strings.Lines(out) {
		line = strings.Join(strings.Fields(line), " ")
		if i := slices.IndexFunc(missing, func(pattern string) bool {
			return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, `\S+`) + "$").MatchString(line)
		}); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else if line != "" {
			surplus++
		}
	}
	if len(missing)+surplus > 0 {
		t.Errorf("%s printed:\n%s\nwant:\n%s", command, out, strings.Join(want, "\n"))
	}
}

// openTransaction is a producer that has written two records to a partition of the topic "ledger".
type openTransaction struct {
	client   *kgo.Client
	producer int64
	epoch    int16
}

func (s *stage) begin(t *testing.T, id string, partition int32) openTransaction {
	t.Helper()
	o := openTransaction{client: s.witness(t, kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute),
		kgo.DefaultProduceTopic("ledger"), kgo.RecordPartitioner(kgo.ManualPartitioner()))}
	t.Cleanup(o.client.Close)
	check(t, o.client.BeginTransaction())
	check(t, o.client.ProduceSync(t.Context(), &kgo.Record{Partition: partition}, &kgo.Record{Partition: partition}).FirstErr())
	var err error
	o.producer, o.epoch, err = o.client.ProducerID(t.Context())
	check(t, err)
	return o
}

// join makes a member that commits the first record of each partition of the topic "events".
func (s *stage) join(t *testing.T, group string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	member := s.witness(t, append(options, kgo.ConsumerGroup(group), kgo.ClientID("member"), kgo.ConsumeTopics("events"), kgo.DisableAutoCommit())...)
	t.Cleanup(member.Close)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var first []*kgo.Record
	for len(first) < partitions {
		fetches := member.PollFetches(ctx)
		check(t, fetches.Err())
		first = append(first, slices.DeleteFunc(fetches.Records(), func(r *kgo.Record) bool { return r.Offset > 0 })...)
	}
	check(t, member.CommitRecords(ctx, first...))
	return member
}

// tools: Kafka's tools describe two open transactions and a group of each kind, before and after
// the kill of a coordinator. Then they end the transactions and reset the groups' offsets.
func tools(t *testing.T, s *stage) string {
	b := newToolbox(t, s, "Command-line tools")
	s.write(t, s.create(t, "events"), plain, corpus(0, 5*partitions))
	s.create(t, "ledger")
	before := s.write(t, "ledger", plain, corpus(0, partitions))
	billing, audit := s.begin(t, "billing", 0), s.begin(t, "audit", 1)
	behind := s.write(t, "ledger", plain, corpus(partitions, partitions))
	members := []*kgo.Client{s.join(t, "old"), s.join(t, "new", kgo.ServerSideBalancer())}
	b.prints(t, "kafka-configs.sh --group new --alter --add-config consumer.session.timeout.ms=50000", "Completed updating config for group new.")

	b.describe(t, billing, audit)
	check(t, s.nodes.Kill(s.coordinatorOf(t, "billing")))
	s.coordinatorOf(t, "billing")
	b.describe(t, billing, audit)

	b.prints(t, "kafka-transactions.sh abort --topic ledger --partition 1 --start-offset 1")
	b.prints(t, "kafka-transactions.sh forceTerminateTransaction --transactionalId billing")
	check(t, judge(slices.Concat(before, behind), s.readCommitted(t, "ledger"), whole))
	if err := billing.client.EndTransaction(t.Context(), kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("the commit of a terminated transaction: %v", err)
	}
	for i, group := range []string{"old", "new"} {
		members[i].Close()
		b.prints(t, "kafka-consumer-groups.sh --reset-offsets --group "+group+" --topic events --to-offset 3 --execute",
			"GROUP TOPIC PARTITION NEW-OFFSET", group+" events 0 3", group+" events 1 3", group+" events 2 3")
		s.committed(t, group, "events", []record{{partition: 0, offset: 2}, {partition: 1, offset: 2}, {partition: 2, offset: 2}})
	}
	return b.verdict(t)
}

// describe runs the commands that change nothing.
func (b *toolbox) describe(t *testing.T, billing, audit openTransaction) {
	t.Helper()
	b.prints(t, "kafka-features.sh describe",
		"Feature: group.version SupportedMinVersion: 1 SupportedMaxVersion: 1 FinalizedVersionLevel: 1 Epoch: *",
		"Feature: millrace.version SupportedMinVersion: 1 SupportedMaxVersion: * FinalizedVersionLevel: * Epoch: *",
		"Feature: share.version SupportedMinVersion: 1 SupportedMaxVersion: 1 FinalizedVersionLevel: 1 Epoch: *",
		"Feature: transaction.version SupportedMinVersion: 2 SupportedMaxVersion: 2 FinalizedVersionLevel: 2 Epoch: *")

	b.prints(t, "kafka-transactions.sh list", "TransactionalId Coordinator ProducerId TransactionState",
		fmt.Sprintf("billing * %d Ongoing", billing.producer), fmt.Sprintf("audit * %d Ongoing", audit.producer))
	b.prints(t, "kafka-transactions.sh describe --transactional-id billing",
		"CoordinatorId TransactionalId ProducerId ProducerEpoch TransactionState TransactionTimeoutMs CurrentTransactionStartTimeMs TransactionDurationMs TopicPartitions",
		fmt.Sprintf("* billing %d %d Ongoing 900000 * * ledger-0", billing.producer, billing.epoch))
	b.prints(t, "kafka-transactions.sh describe-producers --topic ledger --partition 1",
		"ProducerId ProducerEpoch LatestCoordinatorEpoch LastSequence LastTimestamp CurrentTransactionStartOffset",
		fmt.Sprintf("%d %d -1 1 * 1", audit.producer, audit.epoch), "* 0 -1 0 * None", "* 0 -1 0 * None")
	// With a time-out of 0 the tool asks the coordinator about every open transaction.
	b.prints(t, "kafka-transactions.sh find-hanging --topic ledger --max-transaction-timeout 0",
		"Topic Partition ProducerId ProducerEpoch CoordinatorEpoch StartOffset LastTimestamp Duration(min)")

	b.prints(t, "kafka-consumer-groups.sh --list --type --state", "GROUP TYPE STATE", "old Classic Stable", "new Consumer Stable")
	for _, group := range []string{"old", "new"} {
		want := []string{"GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID"}
		for p := range partitions {
			want = append(want, fmt.Sprintf("%s events %d 1 5 4 * /127.0.0.1 member", group, p))
		}
		b.prints(t, "kafka-consumer-groups.sh --describe --group "+group, want...)
	}
	b.prints(t, "kafka-consumer-groups.sh --describe --group new --members --verbose",
		"GROUP CONSUMER-ID HOST CLIENT-ID #PARTITIONS CURRENT-EPOCH CURRENT-ASSIGNMENT TARGET-EPOCH TARGET-ASSIGNMENT",
		"new * /127.0.0.1 member 3 * events:0,1,2 * events:0,1,2")
	b.prints(t, "kafka-configs.sh --group new --describe", "Dynamic configs for group new are:",
		"consumer.session.timeout.ms=50000 sensitive=false synonyms={DYNAMIC_GROUP_CONFIG:consumer.session.timeout.ms=50000, DEFAULT_CONFIG:group.consumer.session.timeout.ms=45000}")
}
