package log

import (
	"runtime"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// Where all batches are alike the estimate is exact, in memory and after a restart has emptied it.
func TestBacklogs(t *testing.T) {
	const batches = 60
	disk := crashfs.New(1)
	o := smallOptions(disk)
	l := create(t, o)
	for i := range segment.Index(batches) {
		mustAppend(t, l, batchOfRecords(1, 3, 100, uint64(i), 1000*int64(i+1)))
		_, err := l.Apply(i + 1)
		must(t, err)
	}
	check := func(l *Log) {
		for i := range int64(batches + 1) {
			if got := l.RecordsBehind(segment.Index(i)); got != 3*(batches-i) {
				t.Errorf("%d records behind entry %d", got, i)
			}
			want := 1000 * (i + 1)
			if i == batches {
				want = -1
			}
			if got, err := l.TimestampAt(segment.Offset(3 * i)); got != want || err != nil {
				t.Errorf("timestamp at offset %d: %d, %v", 3*i, got, err)
			}
		}
	}
	unreadable := disk.Inject(crashfs.Fault{Op: crashfs.OpRead, Repeat: true}) // recent entries need no file
	check(l)
	unreadable.Remove()
	must(t, l.Close())
	l = open(t, o)
	check(l)
	must(t, l.Close())
}

// A batch of a kilobyte, decoded, would cost a scrape a hundred megabytes.
func TestTimestampAtDecodesNoHeaders(t *testing.T) {
	records := []segment.Record{{Timestamp: 5, Headers: make([]segment.RecordHeader, 500_000)}, {Timestamp: 7}, {Timestamp: 9}}
	frame := segment.Build(records, segment.BuildOptions{Codec: segment.CodecGzip, BaseOffset: 10})
	h, err := segment.DecodeHeader(frame)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	timestamp, found := timestampIn(frame, h, 11)
	runtime.ReadMemStats(&after)
	if taken := after.TotalAlloc - before.TotalAlloc; timestamp != 7 || !found || err != nil || taken > 2<<20 {
		t.Errorf("timestamp %d (%t, %v), found with %d bytes", timestamp, found, err, taken)
	}
}
