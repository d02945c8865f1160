package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// journal is what the mirror must know after a restart, and what its commands learn from a run: a
// map of JSON values, in a compacted topic on the target. entries.go has its keys and values.
//
// A user who may not use that topic gets a journal in memory alone.
type journal struct {
	target *transfer.Cluster
	note   func(string)
	// replicas is the run's -r, or 0.
	replicas int

	requests sync.Mutex // serializes load and store, and guards the next five
	exists   bool
	deleted  bool // the topic was deleted, and lacks the entries since
	topicID  [16]byte
	next     int64                  // the offset to read
	unsaved  map[string]*kgo.Record // by key, what the target has refused

	mu          sync.Mutex
	entries     map[string][]byte
	unavailable error // why the journal is only in memory
}

var journalPartition = partition{Topic: transfer.JournalTopic}

// edits are new values by their keys. A nil value deletes its key.
type edits map[string]any

// load reads what was written since the last call.
func (j *journal) load(ctx context.Context) error {
	j.requests.Lock()
	defer j.requests.Unlock()

	err := j.target.Do(ctx, "find topic "+transfer.JournalTopic, j.find)
	if err == nil && j.exists {
		err = j.readOn(ctx)
	}
	if errors.Is(err, client.ErrDenied) {
		j.setUnavailable(err)
		return nil
	}
	return err
}

// find asks for the topic by name, since a listing omits one that the user may not see.
func (j *journal) find(ctx context.Context) error {
	response, err := ops.MetadataQuery{Topics: []string{transfer.JournalTopic}}.Ask(ctx, j.target.Kgo())
	if err != nil {
		return err
	}

	for _, t := range response.Topics {
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			j.noteDeletion()
			j.exists = false
			return nil
		}
		if t.ErrorCode != 0 {
			j.exists = false
			return kerr.ErrorForCode(t.ErrorCode)
		}

		j.exists = true
		if t.TopicID != j.topicID {
			// The topic is new, or was created again.
			j.noteDeletion()
			j.topicID = t.TopicID
			j.next = 0
		}
	}
	return nil
}

// noteDeletion has the next store write all entries again, if the topic that had them is gone.
func (j *journal) noteDeletion() {
	if j.topicID == [16]byte{} {
		// The topic was never seen, or its deletion is known already.
		return
	}
	j.topicID = [16]byte{}
	j.deleted = true
}

// allRecords returns the entries as records, by key.
func (j *journal) allRecords() map[string]*kgo.Record {
	j.mu.Lock()
	defer j.mu.Unlock()

	all := map[string]*kgo.Record{}
	for key, value := range j.entries {
		all[key] = &kgo.Record{Key: []byte(key), Value: value}
	}
	return all
}

func (j *journal) readOn(ctx context.Context) error {
	spans, err := j.target.Spans(ctx, journalPartition)
	if err != nil {
		return err
	}

	log := reader{cluster: j.target, partition: journalPartition, Span: spans[journalPartition], next: j.next}
	for {
		record, err := log.peek(ctx)
		if record == nil {
			return err
		}
		log.pop()
		j.apply(record)
		j.next = record.Offset + 1
	}
}

func (j *journal) apply(records ...*kgo.Record) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range records {
		if r.Value == nil {
			delete(j.entries, string(r.Key))
		} else {
			j.entries[string(r.Key)] = slices.Clone(r.Value)
		}
	}
}

// store writes the edits that change something, and returns once the target has them.
func (j *journal) store(ctx context.Context, changes edits) error {
	j.requests.Lock()
	defer j.requests.Unlock()

	records := j.recordsFor(changes)
	canCatchUp := j.exists && len(j.unsaved) > 0
	if len(records) == 0 && !canCatchUp && !j.deleted {
		return nil
	}

	all := map[string]*kgo.Record{}
	if j.deleted {
		all = j.allRecords()

		// Another mirror may have created the topic again, and the producer knows the old one.
		j.target.Kgo().PurgeTopicsFromProducing(transfer.JournalTopic)
	}
	maps.Copy(all, j.unsaved)
	for _, r := range records {
		all[string(r.Key)] = r
	}

	err := j.write(ctx, slices.Collect(maps.Values(all)))
	switch {
	case err == nil:
		j.unsaved = nil
	case mayPass(err):
		return err
	default:
		// A refusal, for lack of a right or of room for a topic, must not end the copy.
		j.unsaved = all
	}

	j.deleted = false
	j.setUnavailable(err)
	j.apply(records...)
	return nil
}

// mayPass reports whether an error is an outage or an interruption, and no refusal.
func mayPass(err error) bool {
	return client.Retryable(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

func (j *journal) recordsFor(changes edits) (records []*kgo.Record) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for key, value := range changes {
		var encoded []byte
		if value != nil {
			encoded, _ = json.Marshal(value) // the entries have only strings and numbers
		}
		if !slices.Equal(encoded, j.entries[key]) {
			records = append(records, &kgo.Record{Key: []byte(key), Value: encoded})
		}
	}
	return records
}

func (j *journal) write(ctx context.Context, records []*kgo.Record) error {
	if !j.exists {
		if err := j.target.Do(ctx, "create topic "+transfer.JournalTopic, j.create); err != nil {
			return err
		}
		j.exists = true
	}
	return j.target.Do(ctx, "write to topic "+transfer.JournalTopic, func(ctx context.Context) error { return j.produce(ctx, records) })
}

func (j *journal) create(ctx context.Context) error {
	spec := ops.TopicSpec{Name: transfer.JournalTopic, Partitions: 1, Replicas: ops.BrokersDefault}
	spec.Configs = map[string]string{protocol.CleanupPolicyKey: "compact", "segment.bytes": "4194304"}
	if j.replicas > 1 {
		// The journal must survive the failures that the copies survive.
		spec.Replicas = int16(j.replicas)
	}

	created, err := ops.Creation{}.Create(ctx, j.target.Kgo(), spec)
	err = cmp.Or(err, created.Err())
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}

	// The producer may know an earlier topic of this name.
	j.target.Kgo().PurgeTopicsFromProducing(transfer.JournalTopic)
	return nil
}

// produce ends with ctx, which franz-go does not for a batch that it has sent.
func (j *journal) produce(ctx context.Context, records []*kgo.Record) error {
	results := make(chan error, len(records))
	for _, r := range records {
		record := &kgo.Record{Topic: transfer.JournalTopic, Key: r.Key, Value: r.Value}
		j.target.Kgo().Produce(ctx, record, func(_ *kgo.Record, err error) { results <- err })
	}

	for range records {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-results:
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// setUnavailable records why the topic cannot be used, or nil if it can, and tells the user once.
func (j *journal) setUnavailable(cause error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if cause != nil && j.unavailable == nil {
		j.note(fmt.Sprintf("%v; without that topic, lost records, rewound groups and the --acls of a run can go unnoticed; "+
			"allow the user All on it", cause))
	}
	j.unavailable = cause
}

// whyUnavailable returns nil unless the journal is only in memory.
func (j *journal) whyUnavailable() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.unavailable
}

// entry returns the value of a key, or the zero value.
func entry[T any](j *journal, key string) (value T) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if json.Unmarshal(j.entries[key], &value) != nil {
		return *new(T)
	}
	return value
}

// entriesUnder returns the values whose keys have a prefix, by the rest of their keys.
func entriesUnder[T any](j *journal, prefix string) map[string]T {
	j.mu.Lock()
	defer j.mu.Unlock()

	all := map[string]T{}
	for key, encoded := range j.entries {
		var value T
		rest, matches := strings.CutPrefix(key, prefix)
		if matches && json.Unmarshal(encoded, &value) == nil {
			all[rest] = value
		}
	}
	return all
}
