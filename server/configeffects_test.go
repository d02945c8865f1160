package server

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// alteredTopic is a topic of one partition on three real brokers.
type alteredTopic struct {
	*testing.T
	brokers []*Broker
	name    string
}

// edit alters a resource, and waits until all brokers have heard of it.
func (a alteredTopic) edit(resource string, edits ...string) {
	a.Helper()
	w := apitest.Dial(a, a.brokers[0].KafkaAddr())
	defer w.Close()
	w.MustEdit(a, resource, edits...)
	for _, b := range a.brokers {
		apitest.Succeeded(a.T, b.host.Meta().CaughtUp(a.Context()))
	}
}

// atLeader asks one broker after the other until it gets a final response.
func (a alteredTopic) atLeader(ask func(*apitest.Client) int16) (err error) {
	next := 0
	apitest.Eventually(a, "a leader answers", func() bool {
		next++
		w := apitest.Dial(a, a.brokers[next%3].KafkaAddr())
		defer w.Close()
		err = kerr.ErrorForCode(ask(w))
		return !kerr.IsRetriable(err)
	})
	return err
}

// write produces a batch, and gives its offset.
func (a alteredTopic) write(frame []byte, want error) (offset segment.Offset) {
	a.Helper()
	err := a.atLeader(func(w *apitest.Client) int16 {
		got := w.Request(a, apitest.ProduceRequest(a.name, 0, frame)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		offset = segment.Offset(got.BaseOffset)
		return got.ErrorCode
	})
	if err != want {
		a.Fatalf("a write is answered %v, want %v", err, want)
	}
	return offset
}

// fetch is the header of a batch as a client without a name gets it.
func (a alteredTopic) fetch(offset segment.Offset) (h segment.Header) {
	topic := apitest.FetchTopic(a.name, segment.TopicID{}, 0)
	topic.Partitions[0].FetchOffset = int64(offset)
	apitest.Succeeded(a.T, a.atLeader(func(w *apitest.Client) int16 {
		got := w.Request(a, apitest.FetchRequest(12, topic)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		h, _ = segment.DecodeHeader(got.RecordBatches)
		return got.ErrorCode
	}))
	return h
}

// all reports whether something holds for every replica.
func (a alteredTopic) all(holds func(*log.Log) bool) bool {
	return !slices.ContainsFunc(a.brokers, func(b *Broker) bool {
		topic, _ := b.host.Meta().View().TopicNamed(a.name)
		p, ok := b.host.Partition(topic.ID, 0)
		return !ok || !holds(p.Log())
	})
}

// stored waits until the first batch from an offset on is as wanted, on every replica.
func (a alteredTopic) stored(offset segment.Offset, wanted func(segment.Header) bool) {
	a.Helper()
	apitest.Eventually(a, "all replicas have the batch as wanted", func() bool {
		return a.all(func(l *log.Log) bool {
			s, err := l.Read(offset, l.HighWatermark(), 1, true)
			if err != nil {
				return false
			}
			defer s.Release()
			if s.File != nil {
				s.Bytes = make([]byte, segment.HeaderSize)
				_, _ = s.File.ReadAt(s.Bytes, s.Position) // zeros are no header
			}
			h, err := segment.DecodeHeader(s.Bytes)
			return err == nil && wanted(h)
		})
	})
}

// rolls writes until a batch begins a segment on every replica.
func (a alteredTopic) rolls(frame []byte, tries int) {
	a.write(frame, nil)
	for range tries {
		offset := a.write(frame, nil)
		apitest.Eventually(a, "all have it", func() bool { return a.all(func(l *log.Log) bool { return l.HighWatermark() > offset }) })
		if a.all(func(l *log.Log) bool {
			names, _ := filepath.Glob(filepath.Join(l.Dir(), fmt.Sprintf("%020d.log", offset)))
			return len(names) == 1
		}) {
			return
		}
	}
	a.Fatal("no segment is begun")
}

func (a alteredTopic) expires() {
	offset := a.write(apitest.Batch(0), nil)
	apitest.Eventually(a, "the record is gone", func() bool { return a.all(func(l *log.Log) bool { return l.StartOffset() > offset }) })
}

// keylessBatch has one record of some size and age.
func keylessBatch(size int, age time.Duration) []byte {
	return segment.Build([]segment.Record{{Timestamp: time.Now().Add(-age).UnixMilli(), Value: bytes.Repeat([]byte("v"), size)}}, segment.BuildOptions{})
}

func storedAtLevel(codec segment.Codec, level int) func(alteredTopic) {
	return func(a alteredTopic) {
		want, _ := segment.Recode(apitest.ProseBatch(), codec, level, 1<<20)
		a.stored(a.write(apitest.ProseBatch(), nil), func(h segment.Header) bool { return h.Attributes.Codec() == codec && h.FrameSize() == len(want) })
	}
}

// configEffects are topic keys, and what they make happen that does not by default.
var configEffects = []struct {
	edits string
	shows func(alteredTopic)
}{
	{"retention.ms=1", alteredTopic.expires},
	{"retention.bytes=0", alteredTopic.expires},
	{"segment.ms=1", func(a alteredTopic) { a.rolls(apitest.Batch(0), 5000) }},
	{"segment.bytes=1048576 compression.type=uncompressed", func(a alteredTopic) { a.rolls(keylessBatch(600_000, 0), 100) }},
	{"max.message.bytes=100", func(a alteredTopic) { a.write(apitest.BigBatch(), kerr.MessageTooLarge) }},
	{"compression.type=gzip compression.gzip.level=1", storedAtLevel(segment.CodecGzip, 1)},
	{"compression.type=lz4 compression.lz4.level=1", storedAtLevel(segment.CodecLZ4, 1)},
	{"compression.type=zstd compression.zstd.level=7", storedAtLevel(segment.CodecZstd, 7)},
	{"millrace.compression=snappy", storedAtLevel(segment.CodecSnappy, 0)},
	{"message.timestamp.before.max.ms=1000", func(a alteredTopic) { a.write(keylessBatch(1, time.Minute), kerr.InvalidTimestamp) }},
	{"message.timestamp.after.max.ms=1000", func(a alteredTopic) { a.write(keylessBatch(1, -time.Hour/2), kerr.InvalidTimestamp) }},
	{"message.timestamp.type=LogAppendTime", func(a alteredTopic) {
		a.stored(a.write(keylessBatch(1, 2*time.Hour), nil), func(h segment.Header) bool { return time.Since(time.UnixMilli(h.MaxTimestamp)) < time.Hour })
	}},
	{"millrace.fetch.inflate=never", func(a alteredTopic) {
		if codec := a.fetch(a.write(apitest.BigBatch(), nil)).Attributes.Codec(); codec != segment.CodecZstd {
			a.Errorf("sent as %v", codec)
		}
	}},
	{"cleanup.policy=compact max.compaction.lag.ms=1", func(a alteredTopic) {
		a.write(keylessBatch(1, 0), kerr.InvalidRecord)
		old := a.write(apitest.Batch(1), nil)
		a.write(apitest.Batch(2), nil)
		a.stored(old, func(h segment.Header) bool { return h.BaseOffset > old || h.NumRecords == 0 })
	}},
}

// TestConfigsTakeEffect on running topics, on all replicas: each key as the cluster's default, as
// the topic's own, and after all brokers were killed.
func TestConfigsTakeEffect(t *testing.T) {
	t.Parallel()
	configs, brokers, addrs := openThreeWith(t, map[string]string{"log.retention.check.interval.ms": "20",
		"millrace.cleaner.horizon.interval.ms": "10", "log.cleaner.backoff.ms": "3600000"})
	client := apitest.NewClient(t, addrs)
	running := func(t *testing.T, name string) alteredTopic {
		createTopic1(t, client, name, 1, 3)
		a := alteredTopic{t, brokers, name}
		a.write(apitest.Batch(0), nil)
		return a
	}
	running(t, "plain").edit("", "log.cleaner.backoff.ms=20")
	for i, effect := range configEffects {
		t.Run(effect.edits, func(t *testing.T) {
			var set, unset []string
			for _, edit := range strings.Fields(effect.edits) {
				name, value, _ := strings.Cut(edit, "=")
				key := brokerKeyOf[name]
				set, unset = append(set, key+"="+value), append(unset, key)
			}
			a := alteredTopic{t, brokers, "plain"}
			a.edit("", set...)
			effect.shows(a)
			a.edit("", unset...)
			a = running(t, fmt.Sprint("t", i))
			a.edit(a.name, strings.Fields(effect.edits)...)
			effect.shows(a)
		})
	}
	t.Run("appends at once", func(t *testing.T) { appendAtOnce(t, addrs) })

	// A topic that was compacted is so no more, and takes a batch that is larger than a write round.
	a := alteredTopic{t, brokers, "plain"}
	a.edit(a.name, "max.message.bytes=10000000", "millrace.compression=none")
	twice := a.write(apitest.Batch(1), nil)
	a.write(apitest.Batch(2), nil)
	large := a.write(keylessBatch(9<<20, 0), nil)
	a.edit(a.name, "max.message.bytes=100")
	for _, b := range brokers {
		b.Kill()
	}
	for i := range brokers {
		configs[i].KafkaAddr = "127.0.0.1:0"
		b, err := Open(t.Context(), configs[i])
		apitest.Succeeded(t, err)
		brokers[i] = b
	}
	for _, b := range brokers {
		awaitReady(t, b)
	}
	for i, effect := range configEffects {
		t.Run("restarted/"+effect.edits, func(t *testing.T) { effect.shows(alteredTopic{t, brokers, fmt.Sprint("t", i)}) })
	}
	a.stored(a.write(apitest.Batch(3), nil), func(h segment.Header) bool { return h.BaseOffset > large })
	a.stored(twice, func(h segment.Header) bool { return h.BaseOffset == twice && h.NumRecords == 1 })
	if size := a.fetch(large).FrameSize(); size < 9<<20 {
		t.Errorf("of a batch above the present limit %d bytes are sent", size)
	}
	a.edit(a.name, "retention.ms=1")
	a.expires()
}

// appendAtOnce: of appends through all brokers none is lost.
func appendAtOnce(t *testing.T, addrs []string) {
	const key, each = "leader.replication.throttled.replicas", 8
	var wires []*apitest.Client
	for i, addr := range addrs {
		w := apitest.Dial(t, addr)
		defer w.Close()
		for j := range each {
			w.Send(t, apitest.EditRequest("plain", fmt.Sprintf("%s+=%d:%d", key, i, j)))
		}
		wires = append(wires, w)
	}
	for i := range each * len(wires) {
		wires[i/each].Receive(t)
	}
	for _, w := range wires {
		w.MustEdit(t, "plain") // waits for the metadata however long it takes
		if value, _, _ := strings.Cut(w.Config(t, "plain", key), "@"); len(configs.SplitList(value)) != each*len(wires) {
			t.Errorf("the list is %s", value)
		}
	}
}

// brokerKeyOf maps a topic key to the strongest broker key that sets its default.
var brokerKeyOf = func() map[string]string {
	keys := map[string]string{}
	s := new(configs.Broker).Overlay(map[string]string{"log.retention.ms": "1", "log.roll.ms": "1"}, nil) // these have no default
	for _, d := range s.DescribeTopic(&metadata.Topic{}) {
		keys[d.Name] = d.ConfigSynonyms[0].Name
	}
	return keys
}()
