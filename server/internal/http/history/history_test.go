package history

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/metrics"
)

func TestWhatWasNotSampledIsNoZero(t *testing.T) {
	rate, lag := Key{Kind: Records, Topic: segment.TopicID{1}}, GroupKey(LagRecords, "g", segment.TopicID{1})
	a, b := rings{all: map[Key]*ring{}}, rings{all: map[Key]*ring{}}
	a.record(1000, map[Key]float32{lag: 7})
	b.record(1000, map[Key]float32{lag: 7})
	a.record(1001, map[Key]float32{rate: 2})
	b.record(1001, map[Key]float32{rate: 3})
	a.record(1002, map[Key]float32{rate: 4})
	a.record(1004, nil)
	for key, want := range map[Key]string{rate: "[NaN 0 5 4 NaN 0] [true false false true true true]", lag: "[NaN 7 7 7 7 NaN] [true false false false false true]"} {
		q := seriesRequest{[]Key{key}, 1004}
		s := combine(key, append(a.read(q), b.read(q)...), 2)
		if got := fmt.Sprint(s.Values[Steps-6:], s.Partial[Steps-6:]); got != want {
			t.Errorf("kind %d: got %s, want %s", key.Kind, got, want)
		}
	}
	if a.record(1002+Steps, nil); len(a.all) > 0 {
		t.Errorf("%d series are kept after an idle hour", len(a.all))
	}
}

func TestQuietSeriesMakeRoom(t *testing.T) {
	r, values := rings{all: map[Key]*ring{}}, map[Key]float32{}
	key := func(i int) Key { return Key{Topic: segment.TopicID{1, byte(i), byte(i >> 8)}} }
	for i := range maxRings {
		values[key(i)] = float32(1 + i)
	}
	r.record(1000, values)
	r.record(1001, map[Key]float32{key(maxRings): 5})
	got := r.read(seriesRequest{[]Key{key(0), key(maxRings - 1), key(maxRings)}, 1001})
	if text := fmt.Sprint(got[0][Steps-2], got[1][Steps-2], got[2][Steps-1]); text != "NaN 6000 5" || len(r.all) > maxRings {
		t.Errorf("%d series, with %s", len(r.all), text)
	}
}

func TestQuantileOfBuckets(t *testing.T) {
	var buckets []*Series
	for _, bound := range metrics.Buckets {
		s := new(Series)
		if s.Values[0] = 98; bound >= 1 {
			s.Values[0] = 100
		}
		buckets = append(buckets, s)
	}
	if got := fmt.Sprint(quantileOf(buckets, 0.99).Values[:2]); got != "[0.75 NaN]" {
		t.Error(got)
	}
}
