package server

import (
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// meters count what passes through a broker, with atomic operations alone. Their labels come from
// the table of APIs, Kafka's error codes and the topics that exist, never from a request.
type meters struct {
	apis   map[int16]*apiMeter // by key; not changed
	topics sync.Map            // segment.TopicID to *topicMeter, of those that were used

	elections               atomic.Int64
	commits, appends, syncs prometheus.Histogram
}

// apiMeter counts the requests of one API.
type apiMeter struct {
	name       string
	took       prometheus.Histogram
	codes      [256]atomic.Int64 // by the low byte: Kafka's codes go from -1 to less than 150
	unanswered atomic.Int64
}

// topicMeter counts the records of one topic, and their bytes.
type topicMeter struct{ records, produced, fetched atomic.Int64 }

func newMeters(apis []api) *meters {
	m := &meters{
		apis:    map[int16]*apiMeter{},
		commits: newDurations("raft_commit_duration_seconds", "Time from offering a batch to a partition led here until it is committed.", nil),
		appends: newDurations("storage_append_duration_seconds", "Time that a replica takes to store a round of entries, the sync included.", nil),
		syncs:   newDurations("storage_fsync_duration_seconds", "Time that a sync of a partition's log takes, the wait for its turn included.", nil),
	}
	for _, a := range apis {
		m.apis[a.key] = &apiMeter{name: a.name, took: newDurations("kafka_request_duration_seconds",
			"Time from the arrival of a request until its answer is ready; a Fetch also waits for records.", prometheus.Labels{"api": a.name})}
	}
	return m
}

func newDurations(name, help string, labels prometheus.Labels) prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{Name: metricPrefix + name, Help: help, ConstLabels: labels,
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}})
}

// Elected implements replication.Observer.
func (m *meters) Elected() { m.elections.Add(1) }

// Committed implements replication.Observer.
func (m *meters) Committed(took time.Duration) { m.commits.Observe(took.Seconds()) }

// Appended implements replication.Observer.
func (m *meters) Appended(took time.Duration) { m.appends.Observe(took.Seconds()) }

// Synced implements replication.Observer.
func (m *meters) Synced(took time.Duration) { m.syncs.Observe(took.Seconds()) }

// Responded counts a request by the first error code in its response, or as one that closed its
// connection instead.
func (m *meters) Responded(key, code int16, took time.Duration, closed bool) {
	meter := m.apis[key]
	switch {
	case meter == nil:
		return
	case closed:
		meter.unanswered.Add(1)
	default:
		meter.codes[uint8(code)].Add(1)
	}
	meter.took.Observe(took.Seconds())
}

// produced counts a batch, by the header with which it arrived.
func (m *meters) produced(t *metadata.Topic, h *segment.Header) {
	meter := m.topic(t)
	meter.records.Add(int64(h.NumRecords))
	meter.produced.Add(int64(h.FrameSize()))
}

// fetched counts batches for a consumer.
func (m *meters) fetched(t *metadata.Topic, bytes int64) {
	if bytes > 0 {
		m.topic(t).fetched.Add(bytes)
	}
}

func (m *meters) topic(t *metadata.Topic) *topicMeter {
	meter, ok := m.topics.Load(t.ID)
	if !ok {
		meter, _ = m.topics.LoadOrStore(t.ID, &topicMeter{})
	}
	return meter.(*topicMeter)
}

// prune forgets topics that are gone. The view is taken anew for each, or one that was created
// and used meanwhile would count as gone.
func (m *meters) prune(c cluster) {
	for id := range m.topics.Range {
		if _, exists := c.View().Topic(id.(segment.TopicID)); !exists {
			m.topics.Delete(id)
		}
	}
}

// export leaves out the errors that never were, and the durations of APIs that nobody uses.
func (m *meters) export(s *sample) {
	const help = "Requests, by the first error code in their answer; CONNECTION_CLOSED if there was none to send."
	s.metrics = append(s.metrics, m.commits, m.appends, m.syncs)
	s.counter("raft_leadership_changes_total", "Times that this broker has become the leader of a partition.", m.elections.Load())
	for _, meter := range m.apis {
		counts := map[string]int64{"NONE": meter.codes[0].Load()}
		if n := meter.unanswered.Load(); n > 0 {
			counts["CONNECTION_CLOSED"] = n
		}
		for code := 1; code < len(meter.codes); code++ {
			if n := meter.codes[code].Load(); n > 0 {
				counts[kerr.TypedErrorForCode(int16(code)).Message] += n // 255 is unknown, as -1 is
			}
		}
		for name, n := range counts {
			s.counter("kafka_requests_total", help, n, "api", meter.name, "error", name)
		}
		if len(counts) > 1 || counts["NONE"] > 0 {
			s.metrics = append(s.metrics, meter.took)
		}
	}
}

// firstCode is the first error code in a response, at any depth; 0 if there is none.
func firstCode(response kmsg.Response) int16 {
	produce, hot := response.(*kmsg.ProduceResponse)
	if !hot {
		return firstCodeIn(reflect.Indirect(reflect.ValueOf(response)))
	}
	for i := range produce.Topics {
		for j := range produce.Topics[i].Partitions {
			if code := produce.Topics[i].Partitions[j].ErrorCode; code != 0 {
				return code
			}
		}
	}
	return 0
}

// firstCodeIn relies on kmsg calling each such field ErrorCode, so that no API can be forgotten.
func firstCodeIn(v reflect.Value) (code int16) {
	switch {
	case v.Kind() == reflect.Struct:
		for i := 0; i < v.NumField() && code == 0; i++ {
			if field := v.Field(i); field.Kind() != reflect.Int16 {
				code = firstCodeIn(field)
			} else if field.Int() != 0 && v.Type().Field(i).Name == "ErrorCode" {
				code = int16(field.Int())
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := 0; i < v.Len() && code == 0; i++ {
			code = firstCodeIn(v.Index(i))
		}
	}
	return code
}
