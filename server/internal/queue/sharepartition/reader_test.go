package sharepartition

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
)

func TestCutKeepsExactlyTheAcquiredRecords(t *testing.T) {
	var records []segment.Record
	for i := range 20 {
		records = append(records, segment.Record{Timestamp: int64(1000 + i), Value: fmt.Append(nil, 100+i)})
	}
	for _, codec := range []segment.Codec{segment.CodecNone, segment.CodecZstd, segment.CodecGzip} {
		dense := segment.Build(records, segment.BuildOptions{Codec: codec, BaseOffset: 100})
		compacted, _, _ := segment.Filter(dense, func(r segment.Record) bool { return r.Offset%5 != 0 })
		for _, frame := range [][]byte{dense, compacted} {
			batches, err1 := split(frame, nil, 120)
			r := reader{batches: batches, memory: newReadMemory(128<<20, 1)}
			b, err2 := r.at(100, 120)
			out, err3 := r.cut(b, []sharestate.Range{{First: 101, Last: 102}, {First: 119, Last: 119}}, false)
			kept, err4 := segment.Records(out, 1<<20)
			var got string
			for _, k := range kept {
				got += fmt.Sprintf("%d=%s@%d ", k.Offset, k.Value, k.Timestamp)
			}
			if err := errors.Join(err1, err2, err3, err4); err != nil || !segment.ChecksumOK(out) || got != "101=101@1001 102=102@1002 119=119@1019 " {
				t.Errorf("%v: %s %v", codec, got, err)
			}
		}
	}
}

func TestASessionlessFetchTakesAPartOfALargeBatch(t *testing.T) {
	records := slices.Repeat([]segment.Record{{Value: make([]byte, maxRead/3)}}, 6)
	records[4].Value = make([]byte, maxRead)
	dense := segment.Build(records, segment.BuildOptions{})
	compacted, _, _ := segment.Filter(dense, func(r segment.Record) bool { return r.Offset%3 != 2 })
	for want, frame := range map[string][]byte{"[{0 1 1}][{2 3 1}][{4 4 1}][{5 5 1}]": dense, "[{0 1 1}][{3 3 1}][{4 4 1}][]": compacted} {
		batches, _ := split(frame, nil, 6)
		r, state, got := &reader{batches: batches}, sharestate.New(0), ""
		state.Policy = sharestate.Policy{MaxLocks: 100, MaxReturned: 100}
		for range 4 {
			out := &source{reader: r, end: 6, fetch: Fetch{Sessionless: true, Fits: func(int) bool { return true }}}
			got += fmt.Sprint(state.Acquire(sharestate.Demand{Records: 100, End: 6}, out, time.Now()))
		}
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestPartsOfABatchAddUpToItsStoredSize(t *testing.T) {
	frame := segment.Build(slices.Repeat([]segment.Record{{Value: make([]byte, 1000)}}, 4), segment.BuildOptions{Codec: segment.CodecGzip})
	for _, inflate := range []bool{false, true} {
		for _, records := range []int64{1, 4} {
			batches, _ := split(frame, nil, 4)
			out := &source{reader: &reader{memory: newReadMemory(128<<20, 1)}, current: &batches[0], fetch: Fetch{Inflate: inflate, Fits: func(int) bool { return true }}}
			for at := int64(0); at < 4; at += records {
				out.Send([]sharestate.Range{{First: at, Last: at + records - 1}})
			}
			if out.stored != float64(len(frame)) {
				t.Errorf("inflate %v, %d records at a time: %v bytes, want %d", inflate, records, out.stored, len(frame))
			}
		}
	}
}
