package log

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// textBatch returns a batch of one record that shrinks to about a half with zstd, and its size before that.
func textBatch(t *testing.T, random *rand.Rand, size int, codec segment.Codec) (draft, int64) {
	value := make([]byte, size)
	for i := range value {
		value[i] = 'a' + byte(random.IntN(8))
	}

	plain := segment.Build([]segment.Record{{Value: value}}, segment.BuildOptions{})
	if codec == segment.CodecNone {
		return draft{term: 1, kind: segment.KindRecords, frame: plain}, int64(len(plain))
	}

	frame, _, err := segment.Compress(plain, codec)
	must(t, err)
	return draft{term: 1, kind: segment.KindRecords, frame: frame}, int64(len(plain))
}

func TestShortenKeepsWhatFitsUncompressed(t *testing.T) {
	const batches = 120
	random := rand.New(rand.NewPCG(1, 1))
	o := smallOptions(crashfs.New(1).Mount())
	o.SegmentBytes = 1 << 24
	l := create(t, o)

	var all []stored
	var sizes []int64
	for range batches {
		size := []int{400, 700, 3000, 40_000}[random.IntN(4)]
		codec := []segment.Codec{segment.CodecZstd, segment.CodecZstd, segment.CodecNone}[random.IntN(3)]
		batch, uncompressed := textBatch(t, random, size, codec)
		all = append(all, mustAppend(t, l, batch)...)
		sizes = append(sizes, uncompressed)
	}
	_, err := l.Apply(batches)
	must(t, err)

	check := func() {
		for range 300 {
			from := random.IntN(batches)
			limit := int64(1) << random.IntN(21)

			want, wantSize, next := bytes.Clone(all[from].frame), sizes[from], from+1
			for ; next < batches && wantSize+sizes[next] <= limit; next++ {
				want = append(want, all[next].frame...)
				wantSize += sizes[next]
			}

			s, err := l.Read(segment.Offset(from), batches, limit, true)
			must(t, err)
			size, err := s.Shorten(limit, math.MaxInt64)
			must(t, err)
			got, err := s.Load()
			must(t, err)
			s.Release()

			if !bytes.Equal(got, want) || size != wantSize || s.Next != segment.Offset(next) {
				t.Fatalf("%d bytes from offset %d: got %d up to offset %d, want %d up to %d", limit, from, size, s.Next, wantSize, next)
			}
		}
	}
	check()

	// A log that was opened again has no sizes in memory.
	must(t, l.Close())
	l = open(t, o)
	defer l.Close()
	check()
}

func TestShortenDropsAFirstBatchAboveItsOwnLimit(t *testing.T) {
	batch, size := textBatch(t, rand.New(rand.NewPCG(1, 1)), 5000, segment.CodecZstd)

	for firstLimit, want := range map[int64]int64{size - 1: 0, size: size} {
		s := Slice{Bytes: batch.frame, Length: int64(len(batch.frame)), Next: 1}
		got, err := s.Shorten(100, firstLimit)
		if err != nil || got != want || (len(s.Bytes) == 0) != (want == 0) {
			t.Errorf("with room for %d of %d bytes: kept %d, stored as %d; %v", firstLimit, size, got, len(s.Bytes), err)
		}
	}
}

func TestTallyEndsWhereAReadWould(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	l := create(t, smallOptions(crashfs.New(1).Mount()))
	defer l.Close()

	add := func(drafts ...draft) {
		mustAppend(t, l, drafts...)
		_, err := l.Apply(l.LastIndex())
		must(t, err)
	}

	// Each run is counted batch by batch, as a waiting fetch does, and must be what a read returns.
	var tally Tally
	var from segment.Offset
	var uncompressed int64
	runs := 0
	for i := range 2 * recentEntries {
		if i%100 == 50 {
			add(internalFrame(1, segment.KindNoop, ""))
		}
		batch, size := textBatch(t, random, 600, segment.CodecZstd)
		add(batch)

		s, err := l.Read(from, l.HighWatermark(), math.MaxInt32, true)
		must(t, err)
		s.Release()

		var complete bool
		tally, complete = l.ExtendTally(tally, l.HighWatermark())
		if complete != (s.Next == l.HighWatermark()) || tally.Next != s.Next || tally.Stored != s.Length {
			t.Fatalf("batch %d: the tally is %+v, complete: %v; a read gives %d bytes up to offset %d", i, tally, complete, s.Length, s.Next)
		}

		if !complete {
			if tally.Uncompressed != uncompressed {
				t.Fatalf("batch %d: %d bytes uncompressed, want %d", i, tally.Uncompressed, uncompressed)
			}
			from, uncompressed, runs = s.Next, 0, runs+1
			tally, _ = l.ExtendTally(Tally{Next: from}, l.HighWatermark())
		}
		uncompressed += size
	}
	if runs < 20 {
		t.Errorf("only %d runs have ended", runs)
	}

	_, complete := l.ExtendTally(Tally{}, 1)
	if complete {
		t.Error("a batch that has left the memory was counted")
	}
}
