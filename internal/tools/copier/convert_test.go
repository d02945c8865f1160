package copier

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func build(base int64, n int, text string, o segment.BuildOptions) []byte {
	records := make([]segment.Record, n)
	for i := range records {
		records[i] = segment.Record{
			Timestamp: 1e12 + base%1000 - int64(i), Key: [][]byte{nil, {}, {'k'}}[i%3], Value: fmt.Append(nil, text, i),
			Headers: []segment.RecordHeader{{Key: "h"}, {Key: "h", Value: []byte(text)}},
		}
	}
	o.BaseOffset = segment.Offset(base)
	return segment.Build(records, o)
}

func plain(base int64, n int, text string) []byte {
	return build(base, n, text, segment.BuildOptions{})
}

func marker(at, producer int64, commit bool) []byte {
	frame := segment.EncodeMarker(segment.Marker{ProducerID: producer, Commit: commit}, 5)
	segment.Stamp(frame, segment.Offset(at), 0)
	return frame
}

// consume returns what franz-go reads from a page, which shares no code with the converter.
func consume(page Page, from int64) (records []string) {
	read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted()},
		&kmsg.FetchResponseTopicPartition{RecordBatches: page.Batches, AbortedTransactions: page.Aborted}, kgo.DefaultDecompressor(), nil)
	for _, r := range must(read.Records, read.Err) {
		records = append(records, fmt.Sprintf("%d at %d/%d %q %t %q %v",
			r.Offset, r.Timestamp.UnixMilli(), r.Attrs.TimestampType(), r.Key, r.Key == nil, r.Value, r.Headers))
	}
	return records
}

// randomLog has all codecs, interleaved transactions, append times, and what compaction leaves.
func randomLog(seed uint64) *fakeLog {
	random, l, open := rand.New(rand.NewPCG(seed, 0)), &fakeLog{}, map[int64]int64{}
	finish := func(producer int64) {
		if first, ok := open[producer]; ok {
			commit := random.IntN(2) == 0
			if !commit {
				l.aborted = append(l.aborted, abort{producer, first, l.end})
			}
			l.add(marker(l.end, producer, commit))
			delete(open, producer)
		}
	}
	for range 30 {
		l.end += []int64{0, 0, 0, 0, 0, 1, 200, maxSpan - 4, 5e9}[random.IntN(9)]
		producer := random.Int64N(3)
		if _, ok := open[producer]; !ok && producer > 0 {
			open[producer] = l.end
		}
		frame := build(l.end, 1+random.IntN(6), strings.Repeat("v", 50), segment.BuildOptions{
			Codec: segment.Codec(random.IntN(5)), Producer: &segment.Producer{ID: producer}, Transactional: producer > 0,
		})
		switch random.IntN(4) {
		case 0:
			segment.SetAppendTime(frame, 2e12)
		case 1:
			frame, _, _ = segment.Filter(frame, func(segment.Record) bool { return random.IntN(2) == 0 })
			h := must(segment.DecodeHeader(frame))
			h.Attributes |= 0x40 // the delete horizon
			seal(h, frame)
		}
		l.add(frame)
		finish(random.Int64N(4))
	}
	finish(1)
	finish(2)
	l.start = int64(must(segment.DecodeHeader(l.frames[random.IntN(3)])).BaseOffset) + random.Int64N(3)
	return l
}

func TestConverterKeepsWhatAConsumerSees(t *testing.T) {
	for seed := range uint64(200) {
		l := randomLog(seed)
		var c Converter
		var all []byte
		var count, end int64
		for c.Next < l.end {
			batches, records, err := c.Convert(l.page(max(c.Next, l.start), int(seed*9), true))
			all, count = append(all, must(batches, err)...), count+records
		}
		for rest := all; len(rest) > 0; {
			h := must(segment.DecodeHeader(rest))
			checked, err := segment.Check(rest[:h.FrameSize()], segment.Limits{Imported: true, AllowControl: true})
			if err != nil || checked != h || int64(h.BaseOffset) != end || h.Attributes.Control() != (h.MaxTimestamp == -1) {
				t.Fatalf("seed %d: after %d comes %+v: %v", seed, end, h, err)
			}
			rest, end = rest[h.FrameSize():], int64(h.NextOffset())
		}
		got, want := consume(Page{Batches: all}, 0), consume(l.page(l.start, 1e9, true), l.start)
		if !slices.Equal(got, want) || end != l.end || c.End != end || count != int64(len(want)) {
			t.Fatalf("seed %d: ends at %d of %d, with\n%q, want\n%q", seed, end, l.end, got, want)
		}
	}
}

// garbage returns a batch of one record with a valid CRC, which no codec can read.
// An Importer repeats a write with the page that Convert has changed, from wherever the target's log ends.
func TestConvertedPageConvertsAsBefore(t *testing.T) {
	for seed := range uint64(10) {
		l := randomLog(seed)
		used := l.page(l.start, 1e9, true)

		for _, frame := range l.frames {
			from := max(int64(must(segment.DecodeHeader(frame)).BaseOffset), l.start)
			want, _, _ := (&Converter{End: from, Next: from}).Convert(l.page(l.start, 1e9, true))
			got, _, err := (&Converter{End: from, Next: from}).Convert(used)
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("seed %d, from offset %d: %d bytes and %v, want %d bytes", seed, from, len(got), err, len(want))
			}
		}
	}
}

func garbage(base int64) []byte {
	return seal(segment.Header{BaseOffset: segment.Offset(base), Attributes: 4, NumRecords: 1}, make([]byte, 100))
}

func TestAdjacentBatchesAreNeitherDecompressedNorCopied(t *testing.T) {
	page := Page{Batches: slices.Concat(garbage(0), garbage(1)), Stable: 2}
	if out, _, err := new(Converter).Convert(page); err != nil || len(out) != 200 || &out[0] != &page.Batches[0] {
		t.Fatal(len(out), err)
	}
}

func TestGapWidensTheNextBatch(t *testing.T) {
	frame := build(1000, 50, "text", segment.BuildOptions{Codec: segment.CodecLZ4})
	out, _, err := new(Converter).Convert(Page{Batches: frame, Stable: 1050})
	if h := must(segment.DecodeHeader(must(out, err))); h.FrameSize() != len(out) || h.Attributes.Codec() != segment.CodecLZ4 {
		t.Fatalf("%+v", h)
	}
}

func message(format, attributes int8, offset, timestamp int64, value []byte) []byte {
	b := (&kmsg.MessageV0{Offset: offset, Attributes: attributes, Value: value}).AppendTo(nil)
	if format == 1 {
		b = (&kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: attributes, Timestamp: timestamp, Value: value}).AppendTo(nil)
	}
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-lengthEnd))
	binary.BigEndian.PutUint32(b[lengthEnd:], crc32.ChecksumIEEE(b[atMagic:]))
	return b
}

func TestOldFormatsAreRebuilt(t *testing.T) {
	value := []byte(strings.Repeat("v", 200))
	pair := func(format int8, codec segment.Attributes, first int64) []byte {
		frame := slices.Concat(make([]byte, segment.HeaderSize), message(format, 0, first, 71, value), message(format, 0, first+2, 70, value))
		return must(compress(segment.Header{Attributes: codec, NumRecords: 1}, frame))[segment.HeaderSize:]
	}
	oldLZ4 := pair(0, 3, 1)
	oldLZ4[6] = 0x1a
	out, _, err := new(Converter).Convert(Page{Stable: 13, Batches: slices.Concat(
		message(0, 0, 0, 0, value), message(0, 3, 3, 0, oldLZ4), message(1, 0, 5, 60, value),
		message(1, 1, 9, 71, pair(1, 1, 0)), message(1, 2|appendTimeBit, 12, 99, pair(1, 2, 0)),
	)})
	got := strings.ReplaceAll(strings.Join(consume(Page{Batches: must(out, err)}, 0), ", "), fmt.Sprintf(` "" true %q []`, value), "")
	if got != "0 at -1/0, 1 at -1/0, 3 at -1/0, 5 at 60/0, 7 at 71/0, 9 at 70/0, 10 at 99/1, 12 at 99/1" {
		t.Error(got)
	}
}

func FuzzConvert(f *testing.F) {
	f.Add(slices.Concat(randomLog(1).frames...))
	f.Add(message(1, 1, 3, 0, []byte("not gzip")))
	f.Add(plain(1<<60, 1, ""))
	f.Add(make([]byte, 100))
	f.Fuzz(func(t *testing.T, batches []byte) {
		c := Converter{Strict: true}
		if _, _, err := c.Convert(Page{Batches: batches, Stable: 1 << 62}); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
}
