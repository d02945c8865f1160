package iceberg

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/connector/captured"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

func TestOnlyCommittedRecordsBecomeRows(t *testing.T) {
	r := newRig(t, 2)
	r.start()

	producer, err := kgo.NewClient(kgo.SeedBrokers(r.Addrs()...), kgo.TransactionalID("p"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	defer producer.Close()

	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(t.Context(), numbered(0, -1)...).FirstErr())
	r.produce(0, 2)
	r.produce(1, 1)
	r.expect(1)
	r.await("a lag behind the open transaction", func() bool {
		lag := r.env.Report().LagSeconds
		return lag != nil && *lag >= 1
	})

	must(t, producer.EndTransaction(t.Context(), kgo.TryAbort))
	r.expect(1, 2)

	r.stop()
	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(t.Context(), numbered(0, 3)...).FirstErr())
	must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))

	r.start()
	r.expect(1, 2, 3)
}

func TestAddedPartitionIsReadFromItsStart(t *testing.T) {
	r := newRig(t, 1)
	r.produce(0, 1)
	r.start()
	r.expect(1)

	_, err := r.client.Admin().Kadm().UpdatePartitions(t.Context(), 2, topic)
	must(t, err)
	r.client = r.Client(manualPartitions)
	r.produce(1, 2, 3)
	r.expect(1, 2, 3)
}

func (r *rig) deleteBefore(offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)

	deleted, err := r.client.Admin().Kadm().DeleteRecords(r.t.Context(), offsets)
	must(r.t, errors.Join(err, deleted.Error()))
}

func TestRetentionOvertakesTheConnector(t *testing.T) {
	r := newRig(t, 1)

	// Neither what is deleted before the table begins is a gap, nor what the table has.
	r.produce(0, 0, 1)
	r.deleteBefore(1)
	r.start()
	r.expect(1)
	r.stop()

	r.produce(0, 2)
	r.deleteBefore(2)
	r.start()
	r.expect(1, 2)
	r.stop()
	if r.warnings() != "" {
		t.Fatal(r.warnings())
	}

	r.produce(0, 3, 4, 5)
	r.deleteBefore(5)
	r.start()
	r.expect(1, 2, 5)
	r.awaitWarning("lacks 2 offsets")
	if skipped := r.env.Counter(skippedOffsetsCounter).Load(); skipped != 2 {
		t.Errorf("it has counted %d skipped offsets", skipped)
	}

	r.stop()
	r.declare("format: json")
	r.start()
	r.awaitWarning("lacks 2 offsets")
}

// replaceTopic creates the topic again, and declares it to be a copy.
func (r *rig) replaceTopic(numbers ...int64) {
	must(r.t, r.client.Admin().Delete(r.t.Context(), topic))
	r.CreateTopic(topic, 1)
	r.client = r.Client(manualPartitions)
	r.produce(0, numbers...)

	described, err := r.client.Admin().Describe(r.t.Context(), topic)
	must(r.t, err)

	expectError(r.t, r.check(), "the topic was created again; choose a new location, or set topic_id: "+described.ID)
	r.connector.topicID = described.ID
}

func (r *rig) check() error { return errors.Join(r.connector.Check(r.t.Context(), r.env)...) }

func TestTopicIDAcceptsOnlyATrueCopy(t *testing.T) {
	r := newRig(t, 1)
	r.produce(0, 1, 2)
	r.start()
	r.expect(1, 2)
	r.stop()

	r.replaceTopic(1)
	expectError(t, r.check(), "partition 0 ends at offset 1, and the table has it up to 2")

	// The topic has grown past the table's offset, as a restored one soon does.
	r.produce(0, 20, 30)
	r.start()
	r.awaitFailure("partition 0 has another record at offset 1 than the table")
	r.expect(1, 2)

	r.replaceTopic(1, 2, 3)
	r.start()
	r.expect(1, 2, 3)
	r.stop()

	r.connector.topicID = ""
	must(t, r.check())
}

func TestUnlistedPartitionIsAwaited(t *testing.T) {
	r := newRig(t, 2)
	r.produce(1, 1)
	r.start()
	r.expect(1)
	r.stop()

	r.replaceTopic(2)
	r.start()
	expectTransient(t, r.awaitFailure("partition 1, which the brokers do not list"))
}

func TestTransactionInPlaceOfTheLastRecord(t *testing.T) {
	r := newRig(t, 1)
	r.produce(0, 1, 2, 3)
	r.start()
	r.expect(1, 2, 3)
	r.stop()

	// At offset 2 lies a marker, or an aborted record.
	for end, numbers := range map[kgo.TransactionEndTry][]int64{kgo.TryCommit: {20}, kgo.TryAbort: {20, 30}} {
		r.replaceTopic(1)
		producer, err := kgo.NewClient(kgo.SeedBrokers(r.Addrs()...), kgo.TransactionalID("p"))
		must(t, err)
		defer producer.Close()

		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(t.Context(), numbered(0, numbers...)...).FirstErr())
		must(t, producer.EndTransaction(t.Context(), end))

		// The marker may follow a moment later.
		err = r.check()
		for tries := 0; tries < 1000 && strings.Contains(fmt.Sprint(err), "ends at offset"); tries++ {
			err = r.check()
		}
		expectError(t, err, "partition 0 has another record at offset 2")
	}
}

func TestTopicWithOtherSubjects(t *testing.T) {
	r := newRig(t, 1)
	r.declare("format: registry")
	expectError(t, r.check(), "the subject clicks-value does not exist")

	r.produce(0, 1)
	expectError(t, r.check(), "or use format: json")
	r.deleteBefore(1)

	click := schemas.Version{Subject: "Click", Schema: `{"type":"record","name":"Click","fields":[{"name":"n","type":"long"}]}`}
	click, err := r.env.Registry(r.client).Waiting(client.Retryable).Register(t.Context(), click)
	must(t, err)
	r.SendRecords(&kgo.Record{Topic: topic, Value: append(schemas.AppendID(nil, click.ID), 14)})

	r.start()
	r.expect(7)
}

func TestDeletedTopicEndsTheAttempt(t *testing.T) {
	r := newRig(t, 1)
	r.produce(0, 1)
	r.start()
	r.expect(1)

	must(t, r.client.Admin().Delete(t.Context(), topic))
	r.awaitFailure("the topic clicks does not exist")

	must(t, r.check())
	if !strings.Contains(r.warnings(), "does not exist") {
		t.Errorf("the check warns %q", r.warnings())
	}
}

func TestBrokerAwayIsRetried(t *testing.T) {
	r := newRig(t, 2, millracetest.Nodes(1))
	r.produce(0, 1)
	r.start()
	r.expect(1)

	r.Kill(1)
	r.await("retrying", func() bool { return r.env.Report().State == connectorstatus.Retrying })

	r.StartNode(1)
	r.produce(0, 2)
	r.expect(1, 2)
	r.await("running", func() bool { return r.env.Report().State == connectorstatus.Running })
}

// The default retention waits only for readers that a coordinator knows.
func TestTheGroupHasTheTablesPosition(t *testing.T) {
	r := newRig(t, 1)
	r.CreateTopic(connectorstatus.ReportsTopic(r.env.Name), 1)
	r.produce(0, 1, 2)

	ctx, cancel := context.WithCancel(t.Context())
	r.cancel, r.ended = cancel, make(chan struct{})
	go func() {
		defer close(r.ended)
		r.result = r.connector.Run(ctx, r.env)
	}()
	defer r.stop()

	r.await("a commit of the position", func() bool {
		committed, _ := r.client.Admin().Committed(t.Context(), r.env.Group)
		return committed[topic][0] == 2
	})
}

func TestATableIsNotRunningBeforeItKnowsTheCapturedColumns(t *testing.T) {
	r := newRig(t, 1)
	r.declare("format: json")
	r.connector.Follow(map[string]captured.Ref{topic: {Connector: "shop", Table: "public.items"}})

	r.start()
	r.awaitFailure("the columns of public.items are not known yet")

	if state := r.env.Report().State; state != connectorstatus.Starting {
		t.Errorf("the connector is %s", state)
	}
}
