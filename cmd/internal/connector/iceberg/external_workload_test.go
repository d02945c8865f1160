//go:build external && unix

package iceberg_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/testlake"
)

const (
	workloadProducers = 2
	workloadDays      = 3
)

// outcome is what a producer knows of a transaction.
type outcome int

const (
	aborted outcome = iota
	committed
	// inDoubt is a commit that has returned an error.
	inDoubt
)

// sentRecord is what a producer knows of a record.
type sentRecord struct {
	fields  testlake.Row
	outcome outcome
}

// workload is producers that commit and abort transactions. Each record has a key of its own.
type workload struct {
	t          *testing.T
	brokers    []string
	subject    subject
	partitions int
	stop       func()

	lastID    atomic.Int64
	committed atomic.Int64 // records

	mu       sync.Mutex
	encoders []func(any) []byte    // by the schema's number
	sent     map[string]sentRecord // by key
}

func startWorkload(t *testing.T, brokers []string, subject subject, partitions int) *workload {
	w := &workload{t: t, brokers: brokers, subject: subject, partitions: partitions, sent: map[string]sentRecord{}}
	w.addSchema()

	ctx, cancel := context.WithCancel(t.Context())
	var producers sync.WaitGroup
	w.stop = func() {
		cancel()
		producers.Wait()
	}
	t.Cleanup(w.stop)

	for i := range uint64(workloadProducers) {
		random := rand.New(rand.NewPCG(*seed, 1+i))
		producers.Go(func() {
			for ctx.Err() == nil {
				w.produceUntilError(ctx, fmt.Sprint("producer", i), random)
			}
		})
	}
	return w
}

// addSchema adds one to those that the producers use. Each has a field of its own, and the second
// widens the id.
func (w *workload) addSchema() {
	number := len(w.encoders)
	id := `id "long"`
	if number == 0 {
		id = `id "int"`
	}
	encode := w.subject.avro(avroRecord("Event", id, ownField(number)+" "+avroArray(`"long"`)))

	w.mu.Lock()
	defer w.mu.Unlock()
	w.encoders = append(w.encoders, encode)
}

func ownField(schema int) string { return fmt.Sprint("field", schema) }

// produceUntilError runs transactions on one client. When ctx ends, it finishes the one that is open.
func (w *workload) produceUntilError(ctx context.Context, name string, random *rand.Rand) {
	producer, err := kgo.NewClient(
		kgo.SeedBrokers(w.brokers...),
		kgo.WithContext(w.t.Context()),
		kgo.TransactionalID(name),
		kgo.MetadataMinAge(100*time.Millisecond),
		kgo.MetadataMaxAge(time.Second))
	if err != nil {
		w.t.Error(err)
		return
	}
	defer producer.Close()

	for range time.Tick(200 * time.Millisecond) {
		if ctx.Err() != nil {
			return
		}
		if err := w.transact(producer, random); err != nil {
			w.t.Logf("%s starts again: %v", name, err)
			return
		}
	}
}

func (w *workload) transact(producer *kgo.Client, random *rand.Rand) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()

	var records []*kgo.Record
	for range 1 + random.IntN(8) {
		records = append(records, w.newRecord(random))
	}

	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if random.IntN(4) == 0 {
		return producer.EndTransaction(ctx, kgo.TryAbort)
	}

	if err := producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		w.setOutcome(records, inDoubt)
		return err
	}
	w.setOutcome(records, committed)
	w.committed.Add(int64(len(records)))
	return nil
}

// newRecord returns a record of any schema and day, or now and then a tombstone or a bad one. It counts
// as aborted until its producer tries to commit it.
func (w *workload) newRecord(random *rand.Rand) *kgo.Record {
	w.mu.Lock()
	defer w.mu.Unlock()

	id := w.lastID.Add(1)
	record := &kgo.Record{Topic: topic, Key: fmt.Append(nil, id), Timestamp: noon.AddDate(0, 0, random.IntN(workloadDays))}
	fields := testlake.Row{"kafka_key": binaryText(record.Key)}

	switch random.IntN(20) {
	case 0:
		fields["kafka_tombstone"] = "true"
	case 1:
		record.Value = []byte("bad")
		fields["kafka_value"] = binaryText(record.Value)
		fields["kafka_error"] = someError
	default:
		schema := random.IntN(len(w.encoders))
		number := random.Int64()
		record.Value = w.encoders[schema](object{"id": id, ownField(schema): []any{number, -id}})
		fields["id"] = fmt.Sprint(id)
		fields[ownField(schema)] = fmt.Sprintf("[%d, %d]", number, -id)
	}

	w.sent[string(record.Key)] = sentRecord{fields, aborted}
	return record
}

func (w *workload) setOutcome(records []*kgo.Record, known outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, record := range records {
		key := string(record.Key)
		w.sent[key] = sentRecord{w.sent[key].fields, known}
	}
}

// wantCommitted tells a rig its columns and rows, once the producers have stopped. The topic settles
// the commits that are in doubt, and must agree with the producers on all others.
func (w *workload) wantCommitted(r *rig) {
	r.wantColumns["id"] = "long"
	for schema := range w.encoders {
		r.wantColumns[ownField(schema)] = "list<long>"
	}

	counts := map[outcome]int64{}
	for _, record := range w.readTopic() {
		if isEndMark(record) {
			r.want(record, nil)
			continue
		}

		sent := w.sent[string(record.Key)]
		counts[sent.outcome]++
		r.want(record, sent.fields)
	}

	if counts[aborted] > 0 || counts[committed] != w.committed.Load() {
		w.t.Fatalf("the topic shows %d aborted records, and %d of %d committed ones", counts[aborted], counts[committed], w.committed.Load())
	}
	w.t.Logf("%d records were sent, %d committed, and %d more despite an error", len(w.sent), counts[committed], counts[inDoubt])
}

func isEndMark(record *kgo.Record) bool { return record.Key == nil }

// readTopic marks the end of each partition with a record, and returns all committed ones up to those.
func (w *workload) readTopic() (records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()

	cluster, err := kgo.NewClient(
		kgo.SeedBrokers(w.brokers...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must(w.t, err)
	defer cluster.Close()

	for partition := range int32(w.partitions) {
		mark := &kgo.Record{Topic: topic, Partition: partition, Timestamp: noon}
		must(w.t, cluster.ProduceSync(ctx, mark).FirstErr())
	}

	for marks := 0; marks < w.partitions; {
		fetches := cluster.PollFetches(ctx)
		must(w.t, fetches.Err())

		for _, record := range fetches.Records() {
			records = append(records, record)
			if isEndMark(record) {
				marks++
			}
		}
	}
	return records
}
