// Package metrics counts what passes through a broker. Package monitoring exports the counts.
//
// A broker has one [Meters], which it gives to its replicas as their observer and to its request
// handlers:
//
//	meters := metrics.New(map[int16]string{0: "Produce", 1: "Fetch"})
//	meters.Produced(topic, batchHeader)
//	meters.Responded(key, errorCode, took, false)
//
// The caller must call Prune after topics were deleted. Counting takes only atomic operations, and
// allocates only on the first use of a topic. Labels come from the API names, Kafka's error codes
// and the topics that exist, never from a request, so that no client can add series at will.
package metrics

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Prefix begins the name of every metric of a broker.
const Prefix = "millrace_"

// Meters holds the counters and histograms of one broker. It is safe for concurrent use.
type Meters struct {
	apis   map[int16]*apiMeter // by key; the map is constant
	topics sync.Map            // from segment.TopicID to *topicMeter, for the topics that were used

	elections, fallbacks    atomic.Int64
	commits, appends, syncs prometheus.Histogram
}

// apiMeter counts the requests of one API.
type apiMeter struct {
	name   string
	took   prometheus.Histogram
	codes  [256]atomic.Int64 // by the code's low byte: Kafka's codes go from -1 to less than 150
	closed atomic.Int64      // requests that closed their connection instead of a response
}

// topicMeter is the live form of TopicCounts.
type topicMeter struct{ records, produced, fetched atomic.Int64 }

// New returns meters for the APIs that have these keys and names.
func New(apis map[int16]string) *Meters {
	m := &Meters{
		apis:    map[int16]*apiMeter{},
		commits: newDurations("raft_commit_duration_seconds", "Time from offering a batch to a partition led here until it is committed.", nil),
		appends: newDurations("storage_append_duration_seconds", "Time that a replica takes to store a round of entries, the sync included.", nil),
		syncs:   newDurations("storage_fsync_duration_seconds", "Time that a sync of a partition's log takes, the wait for its turn included.", nil),
	}
	for key, name := range apis {
		m.apis[key] = &apiMeter{name: name, took: newDurations("kafka_request_duration_seconds",
			"Time from the arrival of a request until its answer is ready; a Fetch also waits for records.", prometheus.Labels{"api": name})}
	}
	return m
}

// Buckets are the upper bounds of all histograms, in seconds.
var Buckets = []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}

func newDurations(name, help string, labels prometheus.Labels) prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{Name: Prefix + name, Help: help, ConstLabels: labels, Buckets: Buckets})
}

// Elected implements replication.Observer.
func (m *Meters) Elected() { m.elections.Add(1) }

// Committed implements replication.Observer.
func (m *Meters) Committed(took time.Duration) { m.commits.Observe(took.Seconds()) }

// Appended implements replication.Observer.
func (m *Meters) Appended(took time.Duration) { m.appends.Observe(took.Seconds()) }

// Synced implements replication.Observer.
func (m *Meters) Synced(took time.Duration) { m.syncs.Observe(took.Seconds()) }

// Responded counts a request by the first error code in its response, or as one that closed its
// connection instead.
func (m *Meters) Responded(key, code int16, took time.Duration, closed bool) {
	meter := m.apis[key]
	switch {
	case meter == nil:
		return
	case closed:
		meter.closed.Add(1)
	default:
		meter.codes[uint8(code)].Add(1)
	}
	meter.took.Observe(took.Seconds())
}

// Produced counts a batch, by the header with which it arrived.
func (m *Meters) Produced(t *metadata.Topic, h *segment.Header) {
	meter := m.topic(t)
	meter.records.Add(int64(h.NumRecords))
	meter.produced.Add(int64(h.FrameSize()))
}

// FellBack counts a batch that got zstd's quick level because compression did not keep up.
func (m *Meters) FellBack() { m.fallbacks.Add(1) }

// Fallbacks returns the count of FellBack.
func (m *Meters) Fallbacks() int64 { return m.fallbacks.Load() }

// Fetched counts bytes of batches for a consumer. t may be nil if there are none.
func (m *Meters) Fetched(t *metadata.Topic, bytes int64) {
	if bytes > 0 {
		m.topic(t).fetched.Add(bytes)
	}
}

func (m *Meters) topic(t *metadata.Topic) *topicMeter {
	meter, ok := m.topics.Load(t.ID)
	if !ok {
		meter, _ = m.topics.LoadOrStore(t.ID, &topicMeter{})
	}
	return meter.(*topicMeter)
}

// Prune forgets deleted topics. It takes a new view for each topic, because one that was created
// and used meanwhile would otherwise count as deleted.
func (m *Meters) Prune(view func() *metadata.View) {
	for id := range m.topics.Range {
		if _, exists := view().Topic(id.(segment.TopicID)); !exists {
			m.topics.Delete(id)
		}
	}
}

// Elections returns how often this broker has become the leader of a partition.
func (m *Meters) Elections() int64 { return m.elections.Load() }

// ReplicaDurations returns the histograms of commits, appends and syncs.
func (m *Meters) ReplicaDurations() []prometheus.Metric {
	return []prometheus.Metric{m.commits, m.appends, m.syncs}
}

// APICounts is what was counted of one API.
type APICounts struct {
	Name string
	// ByError counts requests by the name of their error code, or as CONNECTION_CLOSED. It always
	// has NONE, and other names only if they have occurred.
	ByError map[string]int64
	// Durations is nil until the API has been used.
	Durations prometheus.Metric
}

// APIs returns the counts of all APIs, in no order.
func (m *Meters) APIs() (all []APICounts) {
	for _, meter := range m.apis {
		api := APICounts{Name: meter.name, ByError: map[string]int64{"NONE": meter.codes[0].Load()}}
		if n := meter.closed.Load(); n > 0 {
			api.ByError["CONNECTION_CLOSED"] = n
		}
		for code := 1; code < len(meter.codes); code++ {
			if n := meter.codes[code].Load(); n > 0 {
				api.ByError[kerr.TypedErrorForCode(int16(code)).Message] += n // 255 is unknown, as -1 is
			}
		}
		if len(api.ByError) > 1 || api.ByError["NONE"] > 0 {
			api.Durations = meter.took
		}
		all = append(all, api)
	}
	return all
}

// TopicCounts is what was counted of one topic.
type TopicCounts struct{ Records, ProducedBytes, FetchedBytes int64 }

// Topic returns the counts of a topic, which are zero if it was never used.
func (m *Meters) Topic(id segment.TopicID) TopicCounts {
	used, ok := m.topics.Load(id)
	if !ok {
		return TopicCounts{}
	}
	meter := used.(*topicMeter)
	return TopicCounts{meter.records.Load(), meter.produced.Load(), meter.fetched.Load()}
}

// UsedTopics returns the counts of the topics that have any.
func (m *Meters) UsedTopics() map[segment.TopicID]TopicCounts {
	all := map[segment.TopicID]TopicCounts{}
	for id := range m.topics.Range {
		all[id.(segment.TopicID)] = m.Topic(id.(segment.TopicID))
	}
	return all
}

// CommitBuckets returns how many commits took at most each of Buckets. The last counts all.
func (m *Meters) CommitBuckets() (counts []int64) {
	var sample dto.Metric
	_ = m.commits.Write(&sample) // a histogram cannot fail
	for _, bucket := range sample.Histogram.Bucket[:len(Buckets)-1] {
		counts = append(counts, int64(bucket.GetCumulativeCount()))
	}
	return append(counts, int64(sample.Histogram.GetSampleCount()))
}
