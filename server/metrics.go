package server

import (
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Metrics are needed most when something hangs. So a scrape asks each of its sources on a goroutine
// of its own, and answers without those that are late. A source is never asked twice at a time:
// one that hangs holds one goroutine, however many scrapes come. What is not known is left out,
// never guessed. Between two scrapes nothing runs.

const (
	metricPrefix = "millrace_"
	// scrapePatience is how long a source may take.
	scrapePatience = 2 * time.Second
	// scrapesAtOnce and scrapeWrite bound the memory that clients hold who do not read their answer.
	scrapesAtOnce = 32
	scrapeWrite   = 30 * time.Second
	// maxNamesKey bounds the topics, and the groups, that have series of their own.
	maxNamesKey = "millrace.metrics.max.names"
)

// exporter answers /metrics. Each broker has its own, since many may run in one process.
type exporter struct {
	handler http.Handler
	sources []*metricSource

	mu       sync.Mutex // a leaf
	closed   bool
	sampling sync.WaitGroup
}

// metricSource gives metrics that would hang together.
type metricSource struct {
	name     string
	read     func(*sample)
	underWay *sample // guarded by exporter.mu
}

// sample is what a source has given. Nobody else looks at it until done is closed.
type sample struct {
	metrics []prometheus.Metric
	descs   map[string]*prometheus.Desc
	dropped int // series that are left out
	due     time.Time
	done    chan struct{}
}

func newExporter(b *Broker) *exporter {
	lag := &groupLag{broker: b}
	e := &exporter{sources: []*metricSource{
		{name: "requests", read: b.meters.export},
		{name: "connections", read: b.connectionMetrics},
		{name: "cluster", read: b.clusterMetrics},
		{name: "replicas", read: b.replicaMetrics},
		{name: "damage", read: b.damageMetrics},
		{name: "disk", read: b.diskMetrics},
		{name: "groups", read: b.groupMetrics},
		{name: "lag_records", read: lag.records},
		{name: "lag_seconds", read: lag.seconds},
	}}
	registry := prometheus.NewRegistry()
	registry.MustRegister(e, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	e.handler = promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: scrapesAtOnce,
		ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(b.config.Logger.Handler(), slog.LevelDebug)})
	return e
}

// ServeHTTP implements http.Handler.
func (e *exporter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(scrapeWrite)) // if it is gone, the write says so
	e.handler.ServeHTTP(w, r)
}

// Describe implements prometheus.Collector. It promises nothing: a source may be late.
func (e *exporter) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. It returns within scrapePatience.
func (e *exporter) Collect(out chan<- prometheus.Metric) {
	var all sample
	for i, s := range e.begin() {
		select {
		case <-s.done:
		case <-time.After(time.Until(s.due)):
		}
		late := !closed(s.done)
		if !late {
			all.metrics = append(all.metrics, s.metrics...)
			all.dropped += s.dropped
		}
		all.gauge("metrics_source_late", "1 if a source of metrics did not answer in time, so that its series are missing.", oneIf(late), "source", e.sources[i].name)
	}
	all.gauge("metrics_dropped_series", "Series left out, at least: beyond "+maxNamesKey+", or lag that no leader has told.", int64(all.dropped))
	for _, m := range all.metrics {
		out <- m
	}
}

// begin gives a sample of each source: the one under way, or a new one.
func (e *exporter) begin() (samples []*sample) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return nil
	}
	for _, source := range e.sources {
		if source.underWay == nil {
			s := &sample{due: time.Now().Add(scrapePatience), done: make(chan struct{})}
			source.underWay = s
			e.sampling.Go(func() {
				source.read(s)
				e.mu.Lock()
				defer e.mu.Unlock()
				source.underWay = nil
				close(s.done)
			})
		}
		samples = append(samples, source.underWay)
	}
	return samples
}

// close waits for the sources; like the rest of a stop, for as long as the disk takes.
func (e *exporter) close() {
	e.mu.Lock()
	e.closed = true
	e.mu.Unlock()
	e.sampling.Wait()
}

// counter adds a number that only rises while the broker runs. labels are name, value, name, value.
func (s *sample) counter(name, help string, value int64, labels ...string) {
	s.add(prometheus.CounterValue, name, help, float64(value), labels...)
}

// gauge adds a number that rises and falls.
func (s *sample) gauge(name, help string, value int64, labels ...string) {
	s.add(prometheus.GaugeValue, name, help, float64(value), labels...)
}

func (s *sample) add(kind prometheus.ValueType, name, help string, value float64, labels ...string) {
	var names, values []string
	for i := 0; i < len(labels); i += 2 {
		names, values = append(names, labels[i]), append(values, labels[i+1])
	}
	if s.descs == nil {
		s.descs = map[string]*prometheus.Desc{}
	}
	if s.descs[name] == nil {
		s.descs[name] = prometheus.NewDesc(metricPrefix+name, help, names, nil)
	}
	m, err := prometheus.NewConstMetric(s.descs[name], kind, value, values...)
	if err != nil { // a label that is no text
		s.dropped++
		return
	}
	s.metrics = append(s.metrics, m)
}

func oneIf(is bool) int64 {
	if is {
		return 1
	}
	return 0
}
