package webhook

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/server/admin"
)

func TestFromEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.produce("a=0")

	// It stops before its first record, and the topic gains a partition meanwhile.
	c := r.start("from: end")
	c.await(connectorstatus.Running, "")
	c.stop()

	r.produce("a=1")
	must(t, r.client.Admin().Grow(t.Context(), r.topic, 3))
	must(t, r.Client(manualPartitions).Produce(t.Context(), &client.Record{Topic: r.topic, Partition: 2, Value: []byte("2")}))

	r.start("from: end")
	r.receiver.expect("1", "2")
}

func TestALostPositionSkipsNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	first := r.start("from: end")
	first.await(connectorstatus.Running, "")
	first.stop()

	r.produce("a=1")
	_, err := r.client.Admin().Kadm().DeleteGroup(t.Context(), group)
	must(t, err)

	second := r.prepare("from: end")
	second.env.NotePosition(first.env.Report().PositionIn)
	checked := errors.Join(second.declared.Check(t.Context(), second.env)...)

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, err := range []error{checked, second.declared.Run(ctx, second.env)} {
		if err == nil || !strings.Contains(err.Error(), "its position in topic orders has expired or was deleted") {
			t.Errorf("got %v", err)
		}
	}
}

func TestATopicThatDoesNotExistYet(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)

	c := r.start("from: end")
	c.await(connectorstatus.Retrying, "topic orders does not exist")

	r.CreateTopic(r.topic, 2)
	r.produce("a=1")
	r.receiver.expect("1")
	c.await(connectorstatus.Running, "")
}

func TestATopicThatIsCreatedAgain(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"at once", "later"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 1)
			c := r.start("from: end")
			c.await(connectorstatus.Running, "")
			r.produce("a=1", "a=2")
			r.receiver.expect("1", "2")

			must(t, r.client.Admin().Delete(t.Context(), r.topic))
			if when == "later" {
				c.await(connectorstatus.Retrying, "topic orders does not exist")
			}
			r.CreateTopic(r.topic, 1)
			r.produce("a=3", "a=4", "a=5")
			r.receiver.expect("1", "2", "3", "4", "5")

			accepted := r.receiver.accepted()
			if accepted[0].id() == accepted[2].id() {
				t.Error("offset 0 of both topics has the same id")
			}
		})
	}
}

func TestATopicThatGainsAPartition(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.start("from: end").awaitLog("partitions were assigned")

	must(t, r.client.Admin().Grow(t.Context(), r.topic, 2))
	must(t, r.Client(manualPartitions).Produce(t.Context(), &client.Record{Topic: r.topic, Partition: 1, Value: []byte("1")}))
	r.receiver.expect("1")
}

func TestAbortedRecordsAreNotSent(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	transactor, err := r.client.Transactor(t.Context(), "writer")
	must(t, err)

	abort := errors.New("abort")
	for value, outcome := range map[string]error{"1": abort, "2": nil} {
		err := transactor.Transact(t.Context(), func(ctx context.Context) error {
			must(t, r.client.Produce(ctx, &client.Record{Topic: r.topic, Key: []byte("a"), Value: []byte(value)}))
			return outcome
		})
		if !errors.Is(err, outcome) {
			t.Fatal(err)
		}
	}
	r.produce("a=3")

	r.start()
	r.receiver.expect("2", "3")
}

func TestRetentionOvertakesTheConnector(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)

	// It stops in an outage, before it has delivered anything.
	r.produce("a=0")
	r.receiver.use(always(http.StatusServiceUnavailable))
	c := r.start()
	c.await(connectorstatus.Retrying, "status 503")
	c.stop()

	r.produce("a=1", "a=2", "a=3")
	var before kadm.Offsets
	before.Add(kadm.Offset{Topic: r.topic, At: 3})
	_, err := r.client.Admin().Kadm().DeleteRecords(t.Context(), before)
	must(t, err)

	r.receiver.use(always(http.StatusOK))
	c = r.start()
	r.receiver.expect("3")
	c.awaitWarning("offsets 0 to 2 of topic orders partition 0 were deleted before they were sent")
}

func TestTheFileNamesAnotherTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.produce("a=1", "a=2")
	c := r.start()
	r.receiver.expect("1", "2")
	c.stop()
	r.produce("a=3")

	r.topic = "refunds"
	r.CreateTopic(r.topic, 1)
	r.produce("a=4")
	c = r.start()
	r.receiver.expect("1", "2", "4")
	c.awaitWarning("no longer reads orders")
	c.stop()

	// Its position in the first topic is still there.
	r.topic = "orders"
	r.start()
	r.receiver.expect("1", "2", "3", "4")
}

func TestADeletedLetterTopicIsCreatedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.receiver.use(always(http.StatusUnprocessableEntity))
	c := r.start()
	c.awaitLog("partitions were assigned")

	must(t, r.client.Admin().Delete(t.Context(), letterTopic))
	r.produce("a=1")
	waitUntil(t, "the letter", func() bool { return c.env.Report().Counters[deadLettersCounter] == 1 })
	r.expectLetter(1, "1", "status 422")
}

func TestItsRightsAreEnough(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, millracetest.Secure())

	var acls millracetest.Right
	for _, right := range r.prepare().declared.Rights() {
		for _, operation := range right.Operations {
			acls = append(acls, admin.ACL{Operation: operation, ResourceType: right.Resource, Resource: right.Name})
		}
	}
	r.login = []client.Option{r.CreateUser("hooks", acls).Login()}

	r.receiver.use(always(http.StatusUnprocessableEntity))
	c := r.start("from: end")
	c.await(connectorstatus.Running, "")
	r.produce("a=1")
	letter := r.expectLetter(1, "1", "status 422")

	r.receiver.use(always(http.StatusOK))
	r.redrive(letter)
	r.receiver.expect("1")
	waitUntil(t, "the lag", func() bool { return c.env.Report().LagSeconds != nil })
}

func TestCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)
	r.CreateTopic(letterTopic, 1, "cleanup.policy=compact")
	r.write("secret", private)

	c := r.prepare()
	err := errors.Join(c.declared.Check(t.Context(), c.env)...)
	for _, want := range []string{"secret_file must hold whsec_ and base64", "the dead-letter topic billing.dead is compacted"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	c.awaitWarning("topic orders does not exist")

	topics, err := r.client.Admin().List(t.Context(), false)
	if err != nil || len(topics) != 1 || len(r.receiver.all()) > 0 {
		t.Errorf("the topics are %v, after %d requests: %v", topics, len(r.receiver.all()), err)
	}
}
