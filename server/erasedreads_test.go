package server

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// produceKeys writes a record for each letter, which is its key and its value.
func (s *shareScene) produceKeys(topic, letters string) {
	var records []*kgo.Record
	for _, letter := range letters {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte{byte(letter)}, Value: []byte{byte(letter)}})
	}
	apitest.Must(s.T, s.client.ProduceSync(s.Context(), records...).FirstErr())
}

func (s *shareScene) erase(topic string, keys ...string) {
	s.Helper()
	apitest.Must(s.T, erasetest.Erase(s.Context(), s.client, topic, keys...))
}

// sdkTopic returns a topic of strings, each of which is its own key.
func (s *shareScene) sdkTopic(name string) *client.TypedTopic[string] {
	sdk, err := client.Open(s.Context(), []string{s.broker.KafkaAddr()})
	apitest.Must(s.T, err)
	s.Cleanup(func() { sdk.Close() })
	return client.NewTopic(sdk, name, client.String(), func(value string) string { return value })
}

func TestErasedJobsAreDoneAndGetNoLetter(t *testing.T) {
	t.Parallel()
	s := newShareScene(t)
	s.produceKeys("jobs", "abcdef")

	// The job a is in flight, b waits for a retry, and e has never been delivered.
	w := s.join("w")
	w.take("a1b1c1")
	w.ack(1, "<", nil)
	s.erase("jobs", "a", "b", "e")

	w.take("d1f1")
	w.ack(0, "x", nil)
	w.ack(2, "x+", nil)
	w.ack(5, "+", nil)

	// What waits is the erasure's marker, which the next fetch passes.
	s.await(tags.QueueFigures{Start: 6, End: 7, Waiting: 1, Dead: 2})

	if letter := read(t, []string{s.broker.KafkaAddr()}, "dlq.q", 1)[0]; string(letter.Value) != "c" {
		t.Errorf("the first dead letter has %q, want that of the job that was not erased", letter.Value)
	}
}

func TestAKeyedTopicServesNoErasedRecord(t *testing.T) {
	t.Parallel()
	s := newShareScene(t)
	s.call(apitest.CreateRequest("accounts", 1, 1, protocol.KeyedKey, "true"), nil)
	s.produceKeys("accounts", "aba")
	accounts := s.sdkTopic("accounts")

	// The read puts the record into the cache.
	_, _, err := accounts.Get(t.Context(), "a")
	apitest.Must(t, err)
	s.erase("accounts", "a")

	if value, version, _ := accounts.Get(t.Context(), "a"); value != "" || version != protocol.NoVersion {
		t.Fatalf("the erased key has %q at version %d", value, version)
	}

	// The key b is absent although no read has led to its record.
	s.erase("accounts", "b")
	version, err := accounts.Append(t.Context(), "b", protocol.NoVersion, "b")
	apitest.Must(t, err)

	var history []int64
	for message, err := range accounts.History(t.Context(), "b", 0) {
		apitest.Must(t, err)
		history = append(history, message.Record.Offset)
	}
	if want := []int64{version}; !slices.Equal(history, want) {
		t.Errorf("the history has the versions %v, want %v", history, want)
	}
}

func TestATableLoadsAnErasedTopic(t *testing.T) {
	t.Parallel()
	s := newShareScene(t)
	for _, batch := range []string{"x", "axb", "x"} {
		s.produceKeys("jobs", batch)
	}
	s.erase("jobs", "x")

	table, err := s.sdkTopic("jobs").Table(t.Context())
	apitest.Must(t, err)
	defer table.Close()

	// A table that is open goes on through another erasure.
	s.erase("jobs", "y")
	s.produceKeys("jobs", "c")
	apitest.Must(t, table.Sync(t.Context()))

	rows, err := table.Snapshot()
	if keys := slices.Sorted(maps.Keys(rows)); err != nil || !slices.Equal(keys, []string{"a", "b", "c"}) {
		t.Errorf("the table has the keys %v: %v", keys, err)
	}
}
