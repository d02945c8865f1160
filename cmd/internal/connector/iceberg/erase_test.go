package iceberg

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile/datafiletest"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/erasetest"
)

const secret = "zz-secret"

// produceWithKey writes numbers to the first partition.
func (r *rig) produceWithKey(key string, numbers ...int64) {
	r.t.Helper()
	records := numbered(0, numbers...)
	for _, record := range records {
		record.Key = []byte(key)
	}
	must(r.t, r.client.Produce(r.t.Context(), records...))
}

func (r *rig) eraseSecret() {
	r.t.Helper()
	must(r.t, erasetest.Erase(r.t.Context(), r.client.Kgo(), topic, secret))
}

// orderWithoutRoll gives an order for the secret that no replica can carry out yet.
func (r *rig) orderWithoutRoll(id uint64, end int64, term int32) {
	r.t.Helper()
	order := &tags.ErasureOrder{ID: id}
	hash := tags.ErasureKeyHash(order.Salt, []byte(secret))
	order.Keys = hash[:]

	r.give(order, tags.ErasurePartition{End: end, Term: term})
}

// give gives an order for the first partition, without a roll.
func (r *rig) give(order *tags.ErasureOrder, part tags.ErasurePartition) {
	r.t.Helper()
	described, err := ops.MetadataQuery{Topics: []string{topic}}.Ask(r.t.Context(), r.client.Kgo())
	must(r.t, err)
	order.Topics = []tags.ErasureTopic{{ID: described.Topics[0].TopicID, Partitions: []tags.ErasurePartition{part}}}

	answer, err := ops.CallErasure(r.t.Context(), ops.KgoTransport(r.client.Kgo()), described.Brokers[0].NodeID, tags.ErasureRequest{Order: order})
	must(r.t, err)
	if answer.Code != 0 {
		r.t.Fatal(answer.Message)
	}
}

// presentTerm returns the leader epoch of the first partition.
func (r *rig) presentTerm() int32 {
	described, err := ops.MetadataQuery{Topics: []string{topic}}.Ask(r.t.Context(), r.client.Kgo())
	must(r.t, err)
	return described.Topics[0].Partitions[0].LeaderEpoch
}

func (r *rig) erased() connectorstatus.Erased { return r.env.Report().Erased }

// awaitRowCount waits for rows by the gauge, since files may be deleted while a test reads them.
func (r *rig) awaitRowCount(rows int64) {
	r.t.Helper()
	r.await(fmt.Sprint(rows, " rows"), func() bool { return r.env.Report().Gauges[connectorstatus.TableRows] == rows })
}

// awaitClean waits until the connector says that no file has the secret, which must then be so.
func (r *rig) awaitClean() {
	r.t.Helper()
	r.await("a clean table", func() bool { return r.erased().Clean != 0 && !r.erased().HasOldFiles })
	r.expectNoSecret()
}

func (r *rig) expectNoSecret() {
	r.t.Helper()
	entries, err := r.store.List(r.t.Context(), "data/")
	must(r.t, err)

	for _, entry := range entries {
		if strings.Contains(fmt.Sprintf("%s", datafiletest.Rows(r.t, r.get("data/"+entry.Name))), secret) {
			r.t.Errorf("%s has the secret", entry.Name)
		}
	}
}

// failOnSecret fails the test if a data file with the secret is written from now on.
func (r *rig) failOnSecret() {
	r.store.Inject(func(_ context.Context, verb, name string, serve func() error) error {
		err := serve()
		if verb == "put" && strings.HasPrefix(name, "data/") {
			r.expectNoSecret()
		}
		return err
	})
}

// withSecretInTable returns a rig whose connector runs, and has the rows 1 and 3, and 2 and 4 with the secret.
func withSecretInTable(t *testing.T) *rig {
	r := newRig(t, 1)
	r.connector.retention = 200 * time.Millisecond
	for n, key := range []string{"a", secret, "b", secret} {
		r.produceWithKey(key, int64(n+1))
	}

	r.start()
	r.awaitRowCount(4)
	return r
}

func TestARunningTableLosesErasedRowsAndKeepsLaterOnes(t *testing.T) {
	r := withSecretInTable(t)

	r.eraseSecret()
	r.awaitClean()
	r.expect(1, 3)

	// The last record of the position was erased, and the next run goes on behind it.
	r.stop()
	r.connector.retention = time.Hour
	r.produceWithKey(secret, 5)
	r.start()
	r.expect(1, 3, 5)
}

func TestAStoppedTableLosesTheRowsOfRecordsThatItsTopicHasDropped(t *testing.T) {
	r := withSecretInTable(t)
	r.stop()

	_, err := r.client.Admin().Kadm().DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: topic, At: 4}}.Offsets())
	must(t, err)
	r.eraseSecret()

	r.start()
	r.awaitClean()
	r.expect(1, 3)
}

func TestRecordsThatWereReadAndNotCommittedReachNoFile(t *testing.T) {
	r := newRig(t, 1)
	r.failOnSecret()
	r.produceWithKey("a", 1)
	r.produceWithKey(secret, 2)

	found, err := r.connector.openForWriting(t.Context(), r.env, r.client)
	must(t, err)
	w := newWriter(r.env, found, time.Hour)
	w.cluster = r.client

	records := numbered(0, 1, 2)
	records[1].Key = []byte(secret)
	records[1].Offset = 1
	must(t, w.add(t.Context(), t.Context(), source.Page{Records: records, Next: 2}))

	r.eraseSecret()
	orders, err := w.orderReader.Next(t.Context())
	must(t, err)
	w.learnOrders(orders)
	must(t, w.eraseIfDue(t.Context(), t.Context()))

	r.expect(1)
	if erased := r.erased(); erased.Clean != orders[0].ID || !w.table.Position().LastRecords[0].IsErased {
		t.Errorf("the state is %+v, and the position %+v", erased, w.table.Position())
	}
}

func TestANewTableTakesNoRecordThatItsReplicaHasYetToErase(t *testing.T) {
	r := newRig(t, 1)
	r.failOnSecret()
	r.produceWithKey("a", 1)
	r.produceWithKey(secret, 2)
	r.orderWithoutRoll(1, 2, r.presentTerm())

	r.start()
	r.expect(1)
	r.awaitClean()

	// The replica still has the record, which is no sign of another history.
	r.stop()
	r.produceWithKey("b", 3)
	r.start()
	r.expect(1, 3)
}

func TestAnOrderSparesTheRecordsOfLaterTerms(t *testing.T) {
	r := newRig(t, 1)
	r.produceWithKey(secret, 1)
	term := r.presentTerm()

	r.Restart(1)
	r.produceWithKey(secret, 2)
	r.start()
	r.expect(1, 2)
	r.stop()

	// After a forced recovery an order's end lies so, within a later term. The table has one such record, and will read one.
	r.produceWithKey(secret, 3)
	r.orderWithoutRoll(1, 3, term)

	r.start()
	r.await("the erasure", func() bool { return r.erased().Done == 1 })
	r.expect(2, 3)
}

func TestAnOrderByOffsetsSparesARowOfAnotherTime(t *testing.T) {
	r := withSecretInTable(t)

	read, err := r.client.Subscribe(t.Context(), client.Topics(topic), client.Until(client.End()))
	must(t, err)
	var stamps []uint16
	for record, err := range read.Records(t.Context()) {
		must(t, err)
		stamps = append(stamps, tags.ErasureStamp(record.Timestamp.UnixMilli()))
	}

	// The order means another record at offset 0.
	part := tags.ErasurePartition{End: 4, Term: r.presentTerm(), Offsets: []int64{0, 1, 3}, Stamps: []uint16{stamps[0] + 1, stamps[1], stamps[3]}}
	r.give(&tags.ErasureOrder{ID: 1}, part)
	r.awaitClean()
	r.awaitRowCount(2)
}

func TestATableLosesTheRowsOfItsDeletedTopic(t *testing.T) {
	r := withSecretInTable(t)
	r.stop()
	r.eraseSecret()

	_, err := r.client.Admin().Kadm().DeleteTopic(t.Context(), topic)
	must(t, err)
	r.CreateTopic(topic, 1)

	for r.erased().Clean == 0 {
		r.start()
		r.awaitFailure("created again")
		if r.erased().Done == 0 {
			t.Fatalf("the state is %+v", r.erased())
		}
	}

	r.expectNoSecret()
	r.expect(1, 3)
}

func TestAnOrderOfAnotherTopicWithTheSameNameTakesNoRow(t *testing.T) {
	r := withSecretInTable(t)
	r.stop()

	_, err := r.client.Admin().Kadm().DeleteTopic(t.Context(), topic)
	must(t, err)
	r.CreateTopic(topic, 1)
	for n, key := range []string{"a", secret, "b", secret} {
		r.produceWithKey(key, int64(n+1))
	}
	r.orderWithoutRoll(1, 4, r.presentTerm())

	r.start()
	r.awaitFailure("created again")
	r.expect(1, 2, 3, 4)

	// Once the user declares it a copy, its orders hold for all rows.
	copied, err := source.Describe(t.Context(), r.client, topic)
	must(t, err)
	r.connector.topicID = copied.ID

	r.start()
	r.awaitClean()
	r.expect(1, 3)
}

func TestATableDoesTheOrdersOfItsTopicBeforeItGoesOnInACopy(t *testing.T) {
	r := withSecretInTable(t)
	r.stop()
	r.eraseSecret()

	_, err := r.client.Admin().Kadm().DeleteTopic(t.Context(), topic)
	must(t, err)
	r.CreateTopic(topic, 1)
	for n, key := range []string{"a", secret, "b", secret, "c"} {
		r.produceWithKey(key, int64(n+1))
	}

	copied, err := source.Describe(t.Context(), r.client, topic)
	must(t, err)
	r.connector.topicID = copied.ID

	r.start()
	r.await("a clean table", func() bool { return r.erased().TopicID == copied.ID && !r.erased().HasOldFiles })
	r.expectNoSecret()
	r.expect(1, 3, 5)
}

func TestOrdersNeedOnlyReadOnTheirTopic(t *testing.T) {
	r := newRig(t, 1, millracetest.Secure())
	r.produceWithKey(secret, 1)
	r.eraseSecret()

	described, err := source.Describe(t.Context(), r.client, topic)
	must(t, err)
	readAs := func(user millracetest.User) ([]source.Order, error) {
		reader := source.OrderReader{Cluster: r.Client(user.Login()), TopicID: described.ID}
		return reader.Next(t.Context())
	}

	if orders, err := readAs(r.CreateUser("reader", millracetest.Consumes(topic))); err != nil || len(orders) != 1 {
		t.Errorf("a reader gets %d orders: %v", len(orders), err)
	}

	_, err = readAs(r.CreateUser("writer", millracetest.Produces(topic)))
	expectError(t, err, "need Read on that topic")
}

func TestOrdersAreReadInPages(t *testing.T) {
	r := newRig(t, 1)
	r.produceWithKey("a", 1)

	// Each of these fills a page.
	keys := make([]string, 50_000)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	for range 3 {
		_, err := erasetest.Order(t.Context(), r.client.Kgo(), topic, keys...)
		must(t, err)
	}

	described, err := source.Describe(t.Context(), r.client, topic)
	must(t, err)
	reader := source.OrderReader{Cluster: r.client, TopicID: described.ID}

	for _, want := range []int{3, 0} {
		orders, err := reader.Next(t.Context())
		must(t, err)

		lacksKey := func(o source.Order) bool { return !o.Partitions[0].HasKey([]byte("49999")) }
		if len(orders) != want || slices.ContainsFunc(orders, lacksKey) {
			t.Errorf("it has read %d orders, want %d with all keys", len(orders), want)
		}
	}
}

func TestTheLogNamesABadRecordOnlyByItsPlace(t *testing.T) {
	var b batch
	b.count(&kgo.Record{Partition: 1, Offset: 7}, "n: "+secret+" is no number")

	if b.firstBad != "partition 1, offset 7" {
		t.Errorf("it is named as %q", b.firstBad)
	}
}
