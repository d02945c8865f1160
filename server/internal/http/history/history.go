// Package history gives the console its figures. Each broker keeps an hour of its own share in memory,
// and the one that serves a page asks the others and adds up. It knows no ACLs: the caller filters.
package history

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/lag"
	"github.com/millrace/millrace/server/internal/metrics"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// Step is the time between two samples, and Steps how many are kept.
	Step, Steps = 10 * time.Second, 360
	// lagSteps is how many steps lie between two samples of lag, which asks other brokers.
	lagSteps = 3
	// peerTimeout is how long a page waits for another broker. Two waits for leaders fit into it.
	peerTimeout, leaderTimeout = 1500 * time.Millisecond, 600 * time.Millisecond
)

// Storage is the part of replication.Host that describes replicas and disks. All but HungDisks block
// while a disk hangs.
type Storage interface {
	HungDisks() []replication.HungDisk
	Holdings() replication.Holdings
	DiskSpace() replication.DiskSpace
	Unhealed() []replication.Unhealed
	lag.Leaders
}

// Config is what a Recorder reads.
type Config struct {
	Relay   *relay.Relay
	View    func() *metadata.View
	Storage Storage
	Meters  *metrics.Meters
	Groups  *groups.Coordinator
	// Queues returns the partitions of share groups that this broker coordinates, by topic and number.
	Queues func(ctx context.Context, ids []string) (lags map[string][]lag.Lag, complete bool)
	// Process returns the number of clients' connections, and the broker's warnings.
	Process func() (connections int, warnings []tags.Warning)
	// OnDemand delays the samples until a console first asks. A broker whose own console is off may
	// still be shown in that of another.
	OnDemand bool
}

// Recorder is safe for concurrent use.
type Recorder struct {
	config Config
	rings  rings
	lag    lagTracker

	firstAsk sync.Once
	asked    chan struct{} // see Config.OnDemand

	seriesOf relay.Service[seriesRequest, [][]float32]
	brokerOf relay.Service[bool, Broker]
	groupsOf relay.Service[groupsRequest, groupsResponse]
}

// New returns a Recorder, before the relay has started.
func New(config Config) *Recorder {
	r := &Recorder{config: config, rings: rings{all: map[Key]*ring{}}, lag: lagTracker{watched: map[string]time.Time{}}, asked: make(chan struct{})}
	r.lag.meter = lag.Meter{Leaders: config.Storage, Timeout: leaderTimeout, MinAge: time.Millisecond} // 0 would say that nothing is left
	r.lag.meter.Timestamps.Keep = 2 * lagSteps * Step                                                  // pages ask for other groups between two samples
	r.seriesOf = register(r, "series", func(_ context.Context, q seriesRequest) [][]float32 { return r.rings.read(q) })
	r.brokerOf = register(r, "broker", r.describeBroker)
	r.groupsOf = register(r, "groups", r.describeGroups)
	return r
}

func register[Request, Response any](r *Recorder, name string, serve func(context.Context, Request) Response) relay.Service[Request, Response] {
	return relay.Register(r.config.Relay, name, func(ctx context.Context, q Request) Response {
		r.firstAsk.Do(func() { close(r.asked) })
		return serve(ctx, q)
	})
}

// stepAt numbers the steps by the clock, so that those of all brokers line up.
func stepAt(t time.Time) int64 { return t.UnixNano() / int64(Step) }

// Run takes samples until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	if r.config.OnDemand {
		select {
		case <-r.asked:
		case <-ctx.Done():
		}
	}
	var before map[Key]int64
	for last := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(time.Unix(0, (stepAt(time.Now())+1)*int64(Step)))):
		}
		now, counts, rates := time.Now(), r.counts(), map[Key]float32{}
		if before == nil { // the part of a step since the start would show as a spike
			before, last = counts, now
			continue
		}
		for key, count := range counts {
			rates[key] = float32(float64(max(count-before[key], 0)) / now.Sub(last).Seconds())
			if r.addsToTotal(key.Topic) {
				rates[Key{Kind: key.Kind}] += rates[key]
			}
		}
		before, last = counts, now
		r.rings.record(stepAt(now), rates)
		if stepAt(now)%lagSteps == 0 {
			r.rings.record(stepAt(now), r.sampleLag(ctx))
		}
	}
}

// addsToTotal reports whether a topic's traffic is part of the cluster's. As in millrace top, that of
// internal topics is not.
func (r *Recorder) addsToTotal(id segment.TopicID) bool {
	t, exists := r.config.View().Topic(id)
	return !id.IsZero() && !(exists && t.Internal)
}

func (r *Recorder) counts() map[Key]int64 {
	counts := map[Key]int64{}
	for id, c := range r.config.Meters.UsedTopics() {
		counts[Key{Kind: Records, Topic: id}], counts[Key{Kind: BytesIn, Topic: id}], counts[Key{Kind: BytesOut, Topic: id}] = c.Records, c.ProducedBytes, c.FetchedBytes
	}
	for bucket, count := range r.config.Meters.CommitBuckets() {
		counts[Key{Kind: firstCommitBucket + Kind(bucket)}] = count
	}
	return counts
}

// Broker is the present state of one broker. While a disk hangs, it has only HungDisks and Warnings.
type Broker struct {
	Connections         int
	DiskFree, DiskTotal int64
	DiskLow             bool
	DiskAdvice          string // what takes the room, if the broker is short of space
	HungDisks           []string
	Corrupt             int // replicas that could not be repaired
	Warnings            []tags.Warning
	Bytes               int64
	Topics              []Topic
}

// Topic is a broker's share of a topic.
type Topic struct {
	Name  string
	Bytes int64
	Rate  float32 // records a second
}

// Brokers returns the states of the brokers that respond.
func (r *Recorder) Brokers(ctx context.Context, withTopics bool) map[metadata.NodeID]Broker {
	return r.brokerOf.AskAll(ctx, peerTimeout, withTopics)
}

func (r *Recorder) describeBroker(_ context.Context, withTopics bool) (b Broker) {
	storage := r.config.Storage
	b.Connections, b.Warnings = r.config.Process()
	for _, hung := range storage.HungDisks() {
		b.HungDisks = append(b.HungDisks, hung.Folder)
	}
	if b.HungDisks != nil {
		return b
	}
	disk, view := storage.DiskSpace(), r.config.View()
	b.DiskFree, b.DiskTotal, b.DiskLow, b.Corrupt = disk.Free, disk.Total, disk.Low, len(storage.Unhealed())
	b.DiskAdvice = disk.Advice
	for id, size := range storage.Holdings().Bytes {
		if b.Bytes += size; !withTopics {
			continue
		}
		if t, exists := view.Topic(id); exists {
			b.Topics = append(b.Topics, Topic{t.Name, size, r.rings.latest(Key{Kind: Records, Topic: id})})
		}
	}
	return b
}
