package log

import (
	"runtime"
	"testing"

	"github.com/millrace/millrace/segment"
)

// A header takes two bytes in a batch, next to none compressed, and forty when it is decoded.
func TestSearchByTimeDecodesNoHeaders(t *testing.T) {
	records := []segment.Record{{Timestamp: 5, Headers: make([]segment.RecordHeader, 500_000)}, {Timestamp: 7}, {Timestamp: 9}}
	for _, codec := range []segment.Codec{segment.CodecNone, segment.CodecGzip} {
		frame := segment.Build(records, segment.BuildOptions{Codec: codec, BaseOffset: 10})
		header, err := segment.DecodeHeader(frame)
		if err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		offset, timestamp, _ := recordAt(frame, header, 6, 0)
		runtime.ReadMemStats(&after)
		if taken := after.TotalAlloc - before.TotalAlloc; offset != 11 || timestamp != 7 || taken > 2<<20 {
			t.Errorf("%s: offset %d with timestamp %d, found with %d bytes", codec, offset, timestamp, taken)
		}
	}
}

func TestTermAt(t *testing.T) {
	l := &Log{terms: []segment.TermStart{{Term: 2, Offset: 1}, {Term: 3, Offset: 3}, {Term: 7, Offset: 3}}} // 3 has no record
	for offset, want := range []segment.Term{0, 2, 2, 7, 7} {
		if got, ok := l.TermAt(segment.Offset(offset)); got != want || ok != (want > 0) {
			t.Errorf("offset %d: term %d (%t), want %d", offset, got, ok, want)
		}
	}
}
