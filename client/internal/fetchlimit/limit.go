// Package fetchlimit bounds the memory of the fetch responses that a franz-go consumer holds.
//
// franz-go decompresses a whole response at once, while brokers limit only its compressed size. So a
// [Limit] is the consumer's decompressor, and puts off the batches for which there is no room.
// franz-go keeps a partition's records up to such a batch, and fetches the rest again. To make that
// rare, the Limit also sizes the fetches by the memory that the last responses took.
//
// The first fetches are small, so that a program that wants only a few records does not pay for a backlog.
package fetchlimit

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrPutOff is in a poll for a partition with a batch that was put off. It is no failure.
var ErrPutOff = errors.New("the batch is fetched again when there is room for it")

const (
	// recordOverhead is the memory of a record besides its bytes.
	recordOverhead = int64(unsafe.Sizeof(kgo.Record{}) + unsafe.Sizeof(&kgo.Record{}))
	// batchHeaderBytes is what a batch takes in a response besides its records.
	batchHeaderBytes = 61
	// firstFetch is the size of the first fetch. Each later one may be larger by all that was decoded before it.
	firstFetch = 256 << 10
)

// Limit keeps the responses of all brokers together within some bytes, plus one batch for each broker.
type Limit struct {
	bytes    int64
	attached chan struct{} // closed when the fields below it are set

	client         *kgo.Client
	decompressor   kgo.Decompressor
	leastFetch     int32
	mostFetch      int32
	partitionFetch int32

	mu        sync.Mutex
	responses map[int32]*response // by broker; franz-go holds one of each at a time
	held      int64               // the memory of the responses
	decoded   int64               // the memory of all responses so far
	putOff    bool                // a batch was put off since Polled last freed the room
	fetchSize float64             // what a fetch asks for now
	unpaused  int                 // so many of franz-go's next pauses are left out; see RetryBackoff
}

// response is what is known of a broker's current fetch.
type response struct {
	asked   float64 // the size of the fetch
	fetched int64   // the size of the batches that were decoded, as they came
	memory  int64   // the memory of their records; 0 once they are known to be gone
	// unread is true from the response's arrival until its first batch. It gets that one even without
	// room, so that no broker's backlog keeps out the others.
	unread bool
	// nextFetch is the size that suits the broker's records; 0 if it has none.
	nextFetch float64
}

// New returns a limit for one consumer, which takes its [Limit.Options].
func New(bytes int64) *Limit {
	return &Limit{bytes: bytes, attached: make(chan struct{}), responses: map[int32]*response{}}
}

// Options make a consumer use the limit. It decodes nothing until [Limit.Attach] is called.
func (l *Limit) Options() []kgo.Opt {
	return []kgo.Opt{kgo.WithDecompressor(l), kgo.WithHooks(l)}
}

// RetryBackoff returns the option by which a consumer pauses as usual before a retry, but not after a
// batch was put off. franz-go takes that for a failed fetch, and would pause for up to seconds.
func (l *Limit) RetryBackoff(usual func(failures int) time.Duration) kgo.Opt {
	return kgo.RetryBackoffFn(func(failures int) time.Duration {
		if l.takeUnpaused() {
			return 0
		}
		return usual(failures)
	})
}

func (l *Limit) takeUnpaused() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unpaused == 0 {
		return false
	}

	l.unpaused--
	return true
}

// Attach gives the limit its consumer, whose fetch sizes it never exceeds.
func (l *Limit) Attach(client *kgo.Client) {
	l.client = client
	l.decompressor = defaultDecompressor(client)
	l.leastFetch = max(client.OptValue(kgo.FetchMinBytes).(int32), 1)
	l.mostFetch = client.OptValue(kgo.FetchMaxBytes).(int32)
	l.partitionFetch = client.OptValue(kgo.FetchMaxPartitionBytes).(int32)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.setFetchSize(l.share())
	close(l.attached)
}

// defaultDecompressor returns the one that the client would have without the limit. Only a client
// can build one that keeps to kgo.MaxDecompressBatchBytes, so it makes one that cannot connect.
func defaultDecompressor(client *kgo.Client) kgo.Decompressor {
	pools, _ := client.OptValue(kgo.WithPools).([]kgo.Pool)

	offline, err := kgo.NewClient(
		kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }),
		kgo.MaxDecompressBatchBytes(client.OptValue(kgo.MaxDecompressBatchBytes).(int)),
		kgo.WithDecompressor(kgo.DefaultDecompressor(pools...)),
	)
	if err != nil {
		return kgo.DefaultDecompressor(pools...)
	}
	defer offline.Close()
	return offline.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
}

// Decompress implements [kgo.Decompressor].
func (l *Limit) Decompress(batch []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	<-l.attached
	if !l.admit() {
		return nil, ErrPutOff
	}
	return l.decompressor.Decompress(batch, codec)
}

// admit decides whether another batch may be decompressed.
func (l *Limit) admit() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held < l.bytes {
		return true
	}

	// franz-go does not say whose batch this is. It is another broker's only if two responses are
	// being decoded at once.
	for _, r := range l.responses {
		if r.unread {
			r.unread = false
			return true
		}
	}

	// franz-go asks for one pause for each response that was cut, and those may be all of them. At worst,
	// a few retries of other requests come early.
	l.unpaused = len(l.responses)
	l.putOff = true
	return false
}

// OnBrokerWrite implements [kgo.HookBrokerWrite]. franz-go fetches from a broker only when that
// broker's last response is gone.
func (l *Limit) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.Fetch.Int16() {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.responseOf(broker)
	l.held -= r.memory
	if r.fetched == 0 {
		r.nextFetch = 0
	}
	*r = response{asked: l.fetchSize, nextFetch: r.nextFetch}
}

func (l *Limit) responseOf(broker kgo.BrokerMetadata) *response {
	r := l.responses[broker.NodeID]
	if r == nil {
		r = new(response)
		l.responses[broker.NodeID] = r
	}
	return r
}

// OnBrokerRead implements [kgo.HookBrokerRead].
func (l *Limit) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key != kmsg.Fetch.Int16() || err != nil {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.responseOf(broker).unread = true
}

// OnFetchBatchRead implements [kgo.HookFetchBatchRead].
func (l *Limit) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	if batch.NumRecords == 0 {
		return
	}
	<-l.attached
	memory := int64(batch.UncompressedBytes) + int64(batch.NumRecords)*recordOverhead

	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.responseOf(broker)
	r.unread = false
	r.fetched += int64(batch.CompressedBytes) + batchHeaderBytes
	r.memory += memory
	l.held += memory
	l.decoded += memory
	r.nextFetch = r.sizeFor(l.share(), l.held >= l.bytes)

	// franz-go has one size for all brokers.
	smallest := r.nextFetch
	for _, other := range l.responses {
		if other.nextFetch > 0 {
			smallest = min(smallest, other.nextFetch)
		}
	}
	l.setFetchSize(smallest)
}

// share is the memory that one response should take. Half of the limit is left for those that turn
// out larger.
func (l *Limit) share() float64 {
	return float64(l.bytes) / 2 / float64(max(len(l.responses), 1))
}

// sizeFor returns the size of a fetch whose response takes about this much memory. cut is whether
// the rest of this response is put off.
func (r *response) sizeFor(memory float64, cut bool) float64 {
	scale := memory / float64(r.memory)
	safe := float64(r.fetched) * scale
	if cut {
		return safe
	}

	// Millrace counts most zstd batches as decompressed, so the safe size would fetch far too little.
	const fastestGrowth = 2
	return max(safe, r.asked*min(scale, fastestGrowth))
}

// setFetchSize keeps within the client's own options. The caller holds mu.
func (l *Limit) setFetchSize(size float64) {
	size = min(size, float64(firstFetch+l.decoded))
	size = max(size, float64(l.leastFetch))
	l.fetchSize = min(size, float64(l.mostFetch))
	l.client.UpdateFetchMaxBytes(int32(l.fetchSize), l.partitionFetch)
}

// Polled must be called after each poll. It frees the room of responses that are gone although no
// fetch has followed them, as when all partitions of a broker are paused.
func (l *Limit) Polled() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.putOff || l.client.BufferedFetchRecords() > 0 {
		return
	}

	for _, r := range l.responses {
		r.memory = 0
	}
	l.held = 0
	l.putOff = false
}
