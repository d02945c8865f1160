package stress

import (
	"context"
	"crypto/rand"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/localcluster"
)

const (
	probeTopic = "probe"
	// probeBytes is large enough that the request and the response need memory from the budget.
	probeBytes = 16 << 10
	// probeEvery is the time from one record to the next.
	probeEvery = 4 * time.Millisecond
)

// probe is a well-behaved client, which writes a record and reads it back.
type probe struct {
	*kgo.Client
	value []byte
}

// newProbe connects a probe, and does one round trip.
func newProbe(ctx context.Context, user localcluster.Login, address string, partition int32) (*probe, error) {
	client, err := kgo.NewClient(user.Options(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(probeTopic), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return nil, fmt.Errorf("open client: %w", err)
	}
	p := &probe{client, noise(probeBytes)}
	first, err := p.ProduceSync(ctx, &kgo.Record{Partition: partition, Value: p.value}).First()
	if err == nil {
		p.AddConsumePartitions(map[string]map[int32]kgo.Offset{probeTopic: {partition: kgo.NewOffset().At(first.Offset)}})
		err = p.PollFetches(ctx).Err()
	}
	if err != nil {
		p.Close()
		return nil, fmt.Errorf("a new good client: %w", err)
	}
	return p, nil
}

// delays are times from writing a record to reading it, in ascending order.
type delays []time.Duration

// at is a percentile in milliseconds.
func (d delays) at(percent int) float64 { return d[(len(d)-1)*percent/100].Seconds() * 1000 }

// measure times round trips on partition 0 while during runs. A long delay also counts for the
// records that were due meanwhile (coordinated omission); otherwise a stalled broker would yield a
// single sample.
func (p *probe) measure(ctx context.Context, during func()) (d delays, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		during()
	}()
	defer func() { <-done }()
	for {
		began := time.Now()
		if err = p.ProduceSync(ctx, &kgo.Record{Value: p.value}).FirstErr(); err == nil {
			err = p.PollFetches(ctx).Err()
		}
		if err != nil {
			return nil, fmt.Errorf("the good client: %w", err)
		}
		took := time.Since(began)
		for late := took; late > 0; late -= probeEvery {
			d = append(d, late)
		}
		select {
		case <-done:
			slices.Sort(d)
			return d, nil
		case <-time.After(probeEvery - took):
		}
	}
}

// measureUndisturbed is measure without garbage collections in this process. It also holds the crowd,
// whose TLS connections make each take 10 ms or more, and that delay is not the broker's.
func (p *probe) measureUndisturbed(ctx context.Context, during func()) (delays, error) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC()
	return p.measure(ctx, during)
}

// noise returns incompressible bytes.
func noise(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}
