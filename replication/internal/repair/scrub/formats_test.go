package scrub

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

var (
	goldenGroup = transport.GroupID{Topic: segment.TopicID{1, 2}, Partition: 3}
	goldenScrub = scrubState{begun: 4, done: true, group: goldenGroup, offset: 5}
	goldenEnds  = []logEndCheckpoint{{goldenGroup, 4, 5, 6}}
)

func TestGoldenHealingFormats(t *testing.T) {
	for want, data := range map[string][]byte{
		"4d4c524300000013000000250000000000000004010102000000000000000000000000000000000003000000000000000504de7d7d":                       goldenScrub.encode(),
		"4d4c5243000000140000003000000001010200000000000000000000000000000000000300000000000000040000000000000005000000000000000609fe96e2": encodeEnds(goldenEnds),
	} {
		if got := hex.EncodeToString(data); got != want {
			t.Errorf("%s, must be %s", got, want)
		}
	}
}

func FuzzHealingFormats(f *testing.F) {
	for _, file := range [][]byte{goldenScrub.encode(), encodeEnds(goldenEnds)} {
		f.Add(file[12 : len(file)-4])
	}
	f.Add(encodeWant(goldenGroup, segment.Want{Index: 1, Offset: 2, Bytes: 3}))
	f.Fuzz(func(t *testing.T, body []byte) {
		if s, err := decodeScrubState(segment.Wrap(segment.FormatScrub1, body)); err == nil {
			if again, _ := decodeScrubState(s.encode()); again != s {
				t.Errorf("%+v becomes %+v", s, again)
			}
		}
		file := segment.Wrap(segment.FormatEnds1, body)
		if ends, err := decodeEnds(file); err == nil && !slices.Equal(encodeEnds(ends), file) {
			t.Errorf("%+v is written otherwise", ends)
		}
		if group, want, err := decodeWant(body); err == nil && !slices.Equal(encodeWant(group, want), body) {
			t.Errorf("%+v is written otherwise", want)
		}
	})
}
