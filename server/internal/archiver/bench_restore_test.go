package archiver_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/tools/backup"
)

// BenchmarkRestoreFromDistantStore restores 400 MB from a store that takes 100 ms for each request.
func BenchmarkRestoreFromDistantStore(b *testing.B) {
	for _, partitions := range []int{1, 64} {
		b.Run(fmt.Sprint(partitions, "-partitions"), func(b *testing.B) { restoreFromDistantStore(b, partitions) })
	}
}

func restoreFromDistantStore(b *testing.B, partitions int) {
	source := benchRig(b, 1, true)
	source.must(source.client.Admin().Create(source.ctx(), client.TopicSpec{Name: "t", Partitions: partitions}))
	source.fill()
	source.sync()
	point := source.point()
	source.discard()

	var requests inFlight
	source.store.Inject(func(_ context.Context, _, _ string, serve func() error) error {
		defer requests.begin()()
		time.Sleep(100 * time.Millisecond)
		return serve()
	})

	var rates []float64
	for b.Loop() {
		target := benchRig(b, 1, false)
		took := timed(func() { target.must(target.restore(point, backup.RestoreOptions{}, "t")) })
		rates = append(rates, benchRecords/1000/took.Seconds())
		target.discard()
	}

	slices.Sort(rates)
	b.ReportMetric(rates[len(rates)/2], "MB/s")
	b.ReportMetric(float64(requests.most), "requests-in-flight")
}

// inFlight counts requests.
type inFlight struct {
	mu        sync.Mutex
	now, most int
}

func (f *inFlight) begin() (end func()) {
	f.add(1)
	return func() { f.add(-1) }
}

func (f *inFlight) add(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now += n
	f.most = max(f.most, f.now)
}
