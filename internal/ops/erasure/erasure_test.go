package erasure_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	. "github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

func TestAKeyIsErasedInEachFormAndLaterRecordsStay(t *testing.T) {
	f := start(t)
	f.CreateTopic("shop.orders", 1)
	f.CreateTopic("shop.json", 1)
	f.CreateTopic("other", 1)
	f.put("shop.orders", "7", "text")
	f.put("shop.orders", "77", "stays")
	f.put("shop.orders", "\x00\x00\x00\x00\x00\x00\x00\x07", "long")
	f.put("shop.json", `{"b": 2, "a": 1}`, "json")
	f.put("other", "7", "stays")

	plan := f.plan(f.byKeys("shop.*", "7", `{"a":1,"b":2}`, "absent"))
	if missing := plan.KeysNotFound(); !slices.Equal(missing, []int{2}) {
		t.Errorf("the keys %v are not found, want only the last", missing)
	}
	f.put("shop.orders", "7", "later")
	f.carryOut(plan)

	f.wantStored("shop.orders", "1:77=stays", "3:7=later")
	f.wantStored("shop.json")
	f.wantStored("other", "0:7=stays")
	if end := f.endOf("shop.json"); end != 2 {
		t.Errorf("a log whose last record was erased ends at %d, want a marker after that", end)
	}

	all, err := f.eraser.List(f.ctx)
	f.check(err)
	if len(all) != 1 || !slices.Equal(all[0].Topics, []string{"shop.json", "shop.orders"}) {
		t.Errorf("the erasures are %+v, want one of both topics", all)
	}
}

func TestAbortedAndUncommittedRecordsAreErased(t *testing.T) {
	f := start(t, millracetest.Setting("transaction.state.log.num.partitions", "1"))
	f.CreateTopic("t", 1)
	f.transaction("t", "a", "secret aborted")()
	abort := f.transaction("t", "b", "secret open")
	f.put("t", "c", "secret behind it")
	f.put("t", "d", "stays")

	plan := f.plan(f.byText("t", "secret"))
	f.check(plan.Begin(f.ctx))

	status, err := f.eraser.Status(f.ctx, plan.Done.Erasure)
	f.check(err)
	if status.IsClean() {
		t.Error("the status is clean while a transaction is open")
	}

	abort()
	f.finish(plan)
	f.wantStored("t", "4:d=stays")
}

func TestATableLosesWholeKeysAndGetsTombstones(t *testing.T) {
	f := start(t)
	f.CreateTopic("t.compacted", 1, "cleanup.policy=compact")
	f.CreateTopic("t.keyed", 1, "millrace.keyed=true")
	for _, topic := range []string{"t.compacted", "t.keyed"} {
		f.put(topic, "a", "old")
		f.put(topic, "b", "stays")
		f.put(topic, "a", "secret")
		f.put(topic, "gone", "secret")
		f.put(topic, "gone", "")
	}

	request := f.byText("t.*", "secret")
	if _, err := f.eraser.Plan(f.ctx, request); !errors.As(err, new(*RefusedError)) {
		t.Fatalf("without WholeKeys the error is %v", err)
	}

	request.WholeKeys = true
	plan := f.plan(request)
	for _, part := range plan.Parts() {
		if part.Records != 4 || part.Tombstones != 2 {
			t.Errorf("the plan has %+v, want 4 records and 2 tombstones", part)
		}
	}
	f.carryOut(plan)

	for _, topic := range []string{"t.compacted", "t.keyed"} {
		got := f.stored(topic)
		if !slices.Equal(got, []string{"1:b=stays", "5:a=", "6:gone="}) && !slices.Equal(got, []string{"1:b=stays", "5:gone=", "6:a="}) {
			t.Errorf("%s has %q, want b and two tombstones", topic, got)
		}
	}
}

func TestAKeyThatHasChangedStopsTheErasure(t *testing.T) {
	f := start(t)
	for topic, config := range map[string]string{"compacted": "cleanup.policy=compact", "keyed": "millrace.keyed=true"} {
		f.CreateTopic(topic, 1, config)
		f.put(topic, "a", "shown")
		plan := f.plan(f.byKeys(topic, "a"))
		f.put(topic, "a", "later")

		if err := plan.Begin(f.ctx); !errors.Is(err, ErrChanged) {
			t.Errorf("%s: the error is %v", topic, err)
		}

		// This write comes after the last reading.
		plan = f.plan(f.byKeys(topic, "a"))
		f.put(topic, "a", "last")
		if err := plan.WriteTombstones(f.ctx); !errors.Is(err, ErrChanged) {
			t.Errorf("%s: the tombstone after a later write has the error %v", topic, err)
		}
		f.wantStored(topic, "0:a=shown", "1:a=later", "2:a=last")
	}
	f.wantNoErasure()
}

func TestLettersGoByTheirOrigin(t *testing.T) {
	f := start(t)
	retries := rules.RetryTopic("orders", "billing", 1)
	for _, topic := range []string{"orders", "other", "failures", "failures.again", retries} {
		f.CreateTopic(topic, 1)
	}

	chosen := f.put("orders", "", "secret")
	letter := letterOf(chosen, "failures")
	ofEarlierTopic := letterOf(chosen, "failures")
	ofEarlierTopic.Value = []byte("of an earlier topic")
	f.SendRecords(letter, ofEarlierTopic, letterOf(f.put("other", "", "secret"), "failures"), letterOf(chosen, retries))
	f.SendRecords(letterOf(letter, "failures.again"))

	f.erase(f.byRecord(chosen))

	f.wantStored("orders")
	f.wantStored("failures", "1:=of an earlier topic", "2:=secret")
	f.wantStored("failures.again")
	f.wantStored(retries)
}

func TestANamedTopicIsSearchedWholeForLetters(t *testing.T) {
	f := start(t)
	f.CreateTopic("orders", 1)
	f.CreateTopic("mixed", 1)

	others := slices.Repeat([]string{"other"}, SampleOffsets)
	chosen := f.put("orders", "a", "secret")
	f.Send("mixed", others...)
	f.SendRecords(letterOf(chosen, "mixed"))
	f.Send("mixed", others...)

	request := f.byRecord(chosen)
	request.Globs = []string{"orders", "mixed"}
	if parts := f.plan(request).Parts(); len(parts) != 2 || parts[1].Records != 1 {
		t.Errorf("the plan is %+v, want the record and its letter", parts)
	}
}

func TestLateLettersGetAFurtherOrder(t *testing.T) {
	f := start(t)
	f.CreateTopic("orders", 1)
	f.CreateTopic("other", 1)
	f.CreateTopic("dead", 1)

	chosen := f.put("orders", "a", "secret")
	expired := letterOf(&kgo.Record{Topic: "orders", Key: []byte("a"), Value: []byte("no longer in the log")}, "dead")
	f.SendRecords(expired, letterOf(f.put("other", "a", "stays"), "dead"))

	plan := f.plan(f.byKeys("orders", "a"))
	f.check(plan.Begin(f.ctx))

	f.CreateTopic("dead.new", 1)
	later := letterOf(f.put("orders", "a", "later"), "dead.new")
	later.Timestamp = plan.Began().Add(time.Second)
	f.SendRecords(letterOf(chosen, "dead.new"), later)
	f.finish(plan)

	f.wantStored("dead", "1:a=stays")
	f.wantStored("dead.new", "1:a=later")
	all, err := f.eraser.List(f.ctx)
	f.check(err)
	if len(all) != 1 {
		t.Errorf("the erasures are %+v, want one", all)
	}
}

func (f *fixture) createScheduled(topic string) {
	f.CreateTopic(topic, 1)
	f.CreateTopic(protocol.SchedulePrefix+topic, 1, "millrace.schedule=true")
}

// wantNowhere fails if a topic or its schedule has a text. Claims are searched too.
func (f *fixture) wantNowhere(topic, text string) {
	f.t.Helper()
	if parts := f.plan(f.byText(topic, text)).Parts(); len(parts) > 0 {
		f.t.Errorf("%q is still in %+v", text, parts)
	}
	if all := strings.Join(f.stored(protocol.SchedulePrefix+topic), " "); strings.Contains(all, text) {
		f.t.Errorf("the schedule has %q", all)
	}
}

func (f *fixture) wantPending(topic string, want ...string) {
	f.t.Helper()
	pending, _, err := keyed.NewSchedule(f.eraser.Cluster, topic).List(f.ctx, 10)
	f.check(err)

	var ids []string
	for _, p := range pending {
		ids = append(ids, p.ID)
	}
	if !slices.Equal(ids, want) {
		f.t.Errorf("%q are pending, want %q", ids, want)
	}
}

func TestScheduledRecordsAreCanceledAndErased(t *testing.T) {
	f := start(t)
	f.createScheduled("t")
	f.schedule("t", "delivered", "a", "secret 1", time.Millisecond)
	f.Read("t", 1)
	f.schedule("t", "pending", "a", "secret 2", time.Hour)
	f.schedule("t", "replaced", "a", "secret 3", time.Hour)
	f.schedule("t", "replaced", "b", "stays", time.Hour)

	plan := f.plan(f.byKeys("t", "a"))
	f.schedule("t", "later", "a", "stays", 2*time.Hour)
	f.carryOut(plan)

	if plan.Done.Canceled != 1 {
		t.Errorf("%d records were canceled, want 1", plan.Done.Canceled)
	}
	f.wantPending("t", "replaced", "later")
	f.wantNowhere("t", "secret")
}

func TestADeliveredRecordIsErasedFromItsSchedule(t *testing.T) {
	f := start(t)
	f.createScheduled("t")
	f.schedule("t", "id", "a", "secret", time.Millisecond)

	f.erase(f.byRecord(f.Read("t", 1)[0]))
	f.wantNowhere("t", "secret")
}

func TestARecordThatIsDeliveredAfterThePlanIsErased(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1)
	f.CreateTopic("__scheduled.t", 1, "millrace.schedule=true", "millrace.schedule.paused=true")
	f.schedule("t", "chosen", "a", "secret", time.Millisecond)
	f.schedule("t", "other", "b", "stays", time.Millisecond)

	plan := f.plan(f.byKeys("t", "a"))
	resume := []kadm.AlterConfig{{Name: protocol.SchedulePausedKey, Value: new("false")}}
	_, err := f.client.Admin().Kadm().AlterTopicConfigs(f.ctx, resume, "__scheduled.t")
	f.check(err)
	f.Read("t", 2)
	f.carryOut(plan)

	f.wantNowhere("t", "secret")
	f.Expect("t", "stays")
}

func TestAnOpenClaimIsAwaited(t *testing.T) {
	f := start(t)
	f.createScheduled("t")
	f.schedule("t", "id", "a", "secret", time.Millisecond)
	f.Read("t", 1)

	// The schedule has the record, its tombstone, the claim, and the claim's tombstone.
	records := f.Read("__scheduled.t", 4)
	plan := f.plan(f.byKeys("t", "a"))

	// The plan is put back to before that last tombstone, as if the claim had just been read.
	f.check(plan.ReadAgain("t", records[2]))
	ctx, cancel := context.WithTimeout(f.ctx, 5*Pause)
	defer cancel()

	if err := plan.Begin(ctx); err == nil {
		t.Error("the erasure has begun")
	}
	f.wantNoErasure()
}

func TestAProjectionsTableIsRefusedWhileItRuns(t *testing.T) {
	f := start(t)
	f.CreateTopic("words", 1)
	f.put("words", "a", `"a"`)

	source := client.NewTopic(f.client, "words", client.JSON[string](), nil)
	table := client.NewTopic(f.client, "counts", client.JSON[int](), nil)
	fold := func(_ context.Context, m *client.Message[string], rows *client.Rows[int]) error {
		rows.Put(m.Value, 1)
		return nil
	}

	f.CreateTopic("counts", 1, "cleanup.policy=compact")
	running, stop := context.WithCancel(f.ctx)
	stopped := make(chan error, 1)
	go func() { stopped <- client.Project(running, source, table, fold, client.Group("counter")) }()
	f.ExpectCommitted("counter", "words")

	_, err := f.eraser.Plan(f.ctx, f.byKeys("*", "a"))
	if !errors.As(err, new(*RefusedError)) || !strings.Contains(err.Error(), "running projection counter") {
		t.Errorf("the error is %v", err)
	}

	stop()
	<-stopped
	if parts := f.plan(f.byKeys("counts", "a")).Parts(); len(parts) != 1 || parts[0].Projection != "counter" {
		t.Errorf("the plan for a stopped projection's table is %+v", parts)
	}

	places := f.eraser.Unreached(f.ctx, Listed{Topics: []string{"words"}})
	if want := "the table counts, which the projection counter makes of words"; !slices.Contains(places, want) {
		t.Errorf("%q lacks %q", places, want)
	}
}

func TestConnectorsAreNamed(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1)
	f.CreateTopic(connectorstatus.ReportsTopic("lake"), 1)

	report := connectorstatus.Report{Connector: "lake", Copy: "a", Type: "webhook", State: connectorstatus.Running}
	report.Topics.Reads = "t"
	f.SendRecords(report.Record())

	places := f.eraser.Unreached(f.ctx, Listed{Topics: []string{"t"}})
	for _, want := range []string{"what the webhook connector lake has made of t"} {
		if !slices.Contains(places, want) {
			t.Errorf("%q lacks %q", places, want)
		}
	}
}

func may(topic string, operations ...kmsg.ACLOperation) (right millracetest.Right) {
	for _, operation := range operations {
		acl := millracetest.Produces(topic)[0]
		acl.Operation = operation
		right = append(right, acl)
	}
	return right
}

func TestOneDenialRefusesEverything(t *testing.T) {
	const read, alter, remove, write = kmsg.ACLOperationRead, kmsg.ACLOperationAlter, kmsg.ACLOperationDelete, kmsg.ACLOperationWrite
	const retries = "shop.orders.billing.retry.1"

	f := start(t, millracetest.Secure())
	f.CreateTopic(retries, 1)
	f.createScheduled("shop.orders")
	f.CreateTopic("shop.table", 1, "cleanup.policy=compact")
	f.CreateTopic("dead", 1)
	f.SendRecords(letterOf(f.put("shop.orders", "a", "secret"), "dead"))
	f.put("shop.table", "a", "secret")
	f.schedule("shop.orders", "id", "a", "secret", time.Hour)

	as := func(name string, rights ...millracetest.Right) *Eraser {
		return eraserOf(f.Client(f.CreateUser(name, rights...).Login()))
	}

	// but returns all rights on all topics, except on one.
	but := func(topic string, operations ...kmsg.ACLOperation) (rights []millracetest.Right) {
		for _, other := range []string{"shop.orders", "__scheduled.shop.orders", retries, "shop.table", "dead"} {
			if other != topic {
				rights = append(rights, may(other, read, alter, remove, write))
			}
		}
		return append(rights, may(topic, operations...))
	}

	for name, rights := range map[string][]millracetest.Right{
		"no-alter":   but("shop.table", read, remove, write),
		"no-delete":  but("shop.table", read, alter, write),
		"no-write":   but("shop.table", read, alter, remove),
		"no-cancel":  but("__scheduled.shop.orders", read, alter, remove),
		"no-letters": but("dead", read),
	} {
		if _, err := as(name, rights...).Plan(f.ctx, f.byKeys("shop.*", "a")); !errors.Is(client.Typed(err), client.ErrDenied) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}

	handler := kadm.OffsetsList{{Topic: "shop.orders", Metadata: rules.RunMark{DeadLetter: "dead"}.AddTo("")}}
	f.check(f.client.Admin().Kadm().CommitAllOffsets(f.ctx, "billing", handler.Offsets()))
	seesHandler := millracetest.Consumes("shop.orders", "billing")

	blind := as("blind", but("shop.table", write)...)
	for name, eraser := range map[string]*Eraser{
		"a topic that may not be read": blind,
		"a hidden schedule":            as("no-schedule", but("__scheduled.shop.orders")...),
		"a hidden dead-letter topic":   as("no-dead", append(but("dead"), seesHandler)...),
		"a hidden retry topic":         as("no-retries", but(retries)...),
	} {
		if _, err := eraser.Plan(f.ctx, f.byKeys("shop.*", "a")); !errors.As(err, new(*IncompleteError)) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
	f.wantNoErasure()

	f.eraser = as("officer", but("dead", read, alter, remove)...)
	f.erase(f.byKeys("shop.*", "a"))
	f.wantStored("dead")
	f.wantPending("shop.orders")

	if _, err := blind.Status(f.ctx, 1); !errors.Is(client.Typed(err), client.ErrDenied) {
		t.Errorf("the status without Read on all its topics: %v", err)
	}
}

func TestWhatCannotBeErasedIsRefused(t *testing.T) {
	f := start(t)
	f.createScheduled("t")
	f.CreateTopic("__connectors", 1)
	f.put("t", "a", "stays")

	for name, request := range map[string]Request{
		"no condition":         f.byKeys("t"),
		"an empty key":         f.byKeys("t", "a", ""),
		"no topic":             {Keys: []string{"a"}, Search: f.search("")},
		"keys and a condition": {Globs: []string{"t"}, Keys: []string{"a"}, Search: f.search("stays")},
		"a schedule":           f.byKeys("__scheduled.t", "a"),
		"the cluster's own":    f.byKeys("__connectors", "a"),
		"a missing offset":     f.byRecord(&kgo.Record{Topic: "t", Offset: 1}),
		"a missing partition":  f.byRecord(&kgo.Record{Topic: "t", Partition: 1}),
		"another topic":        {Globs: []string{"u"}, Search: f.search(""), Records: []Place{{"t", 0, 0}}},
	} {
		if _, err := f.eraser.Plan(f.ctx, request); !errors.As(err, new(*RefusedError)) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}

	if _, err := f.eraser.Status(f.ctx, 1); !errors.Is(err, ErrUnknownErasure) {
		t.Errorf("the status of no erasure: %v", err)
	}
}

func TestATopicOfTheSameNameIsSpared(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1)
	plan := f.plan(f.byRecord(f.put("t", "a", "chosen")))

	f.check(f.client.Admin().Delete(f.ctx, "t"))
	f.CreateTopic("t", 1)
	if err := plan.Begin(f.ctx); err == nil {
		t.Error("the erasure has begun")
	}
	f.wantNoErasure()
}

func TestABrokerThatIsAwayIsNotClean(t *testing.T) {
	f := start(t, millracetest.Nodes(3))
	f.CreateTopic("t", 3)
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		f.put("t", key, "secret")
	}

	// The rolls must find the new leaders.
	plan := f.plan(f.byText("t", "secret"))
	away := f.Leader("t", 0)
	f.Stop(away)
	f.check(plan.Begin(f.ctx))

	status, err := f.eraser.Status(f.ctx, plan.Done.Erasure)
	f.check(err)
	if want := []UnknownBroker{{int32(away), "is away"}}; status.IsClean() || !slices.Equal(status.Unknown, want) {
		t.Errorf("the status is %+v", status)
	}

	f.Restart(away)
	f.finish(plan)
	f.wantStored("t")
}

func TestAPlanStaysWithinMaxRecords(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1)
	f.eraser.MaxRecords = 2
	f.Send("t", "secret", "secret", "other")
	f.plan(f.byText("t", "secret"))

	f.Send("t", "secret")
	if _, err := f.eraser.Plan(f.ctx, f.byText("t", "secret")); !errors.As(err, new(*IncompleteError)) {
		t.Errorf("the error is %v", err)
	}
}

func TestTheStatusHasALineForEachTableOfItsTopics(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1)
	f.put("t", "k", "v")
	f.erase(f.byKeys("t", "k"))

	for name, topic := range map[string]string{"lake": "t", "pond": "other"} {
		f.CreateTopic(connectorstatus.ReportsTopic(name), 1)
		report := connectorstatus.Report{Connector: name, Copy: "a", Type: connectorstatus.IcebergType, State: connectorstatus.Stopped}
		report.Topics.Reads = topic
		f.SendRecords(report.Record())
	}

	status, err := f.eraser.Status(f.ctx, 1)
	f.check(err)

	want := []Holder{{Name: "table lake", Progress: Pending, State: "not clean: its connector is stopped"}}
	if !slices.Equal(status.Holders, want) || status.IsSettled() {
		t.Errorf("the holders are %+v, want %+v", status.Holders, want)
	}
}

func TestALetterThatHasOutlastedItsRecordIsSearched(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1)
	f.CreateTopic("other", 1)
	f.CreateTopic("dead", 1)
	f.SendRecords(letterOf(f.put("t", "a", "secret"), "dead"))
	f.SendRecords(letterOf(f.put("t", "b", "stays"), "dead"))
	f.SendRecords(letterOf(f.put("other", "c", "secret"), "dead"))

	trimmed, err := f.client.Admin().Kadm().DeleteRecords(f.ctx, kadm.OffsetsList{{Topic: "t", At: 2}, {Topic: "other", At: 1}}.Offsets())
	f.check(errors.Join(err, trimmed.Error()))

	f.erase(f.byText("t", "secret"))
	f.wantStored("dead", "1:b=stays", "2:c=secret")
}
