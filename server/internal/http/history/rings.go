package history

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/millrace/millrace/segment"
)

// maxRings bounds the memory of the series to about 10 MB.
const maxRings = 6000

// Kind is what a series measures. Brokers exchange the numbers, so they never change.
type Kind uint8

// The rates are by the second. The commits of each bucket of metrics.Buckets have a kind of their own.
const (
	Records Kind = iota
	BytesIn
	BytesOut
	LagRecords
	LagSeconds
	firstCommitBucket Kind = 128
)

// Key names a series. A rate without a topic is that of all topics.
type Key struct {
	Kind  Kind
	Topic segment.TopicID
	Group [16]byte // see GroupKey
}

// GroupKey names the lag of a group in a topic. It has a hash, since an id may have 32 KiB.
func GroupKey(kind Kind, group string, topic segment.TopicID) Key {
	sum := sha256.Sum256([]byte(group))
	return Key{kind, topic, [16]byte(sum[:])}
}

func (k Key) isLag() bool { return k.Kind == LagRecords || k.Kind == LagSeconds }

// ring has a value for each step, by its number modulo Steps. NaN stands for unknown.
type ring struct {
	values  [Steps]float32
	changed int64 // the last step with a value above 0
}

var unknown = float32(math.NaN())

// rings holds the series of one broker. One takes memory only while it has a value above 0.
type rings struct {
	mu   sync.Mutex
	all  map[Key]*ring
	step int64 // the last that was recorded
	// idle is what a rate without a ring was: 0, or unknown where the broker took no sample or had no
	// room for all.
	idle ring
}

func (r *rings) record(step int64, values map[Key]float32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if step < r.step { // the clock was set back
		r.step = 0
		clear(r.all)
	}
	if step > r.step {
		r.advance(step)
	}
	for key, value := range values {
		series := r.all[key]
		if series == nil && value > 0 {
			series = r.add(key)
		}
		if series == nil {
			continue
		}
		if series.values[step%Steps] = value; value > 0 {
			series.changed = step
		}
	}
}

func (r *rings) advance(step int64) {
	reset := func(series *ring, isRate bool) {
		for s := max(r.step, step-Steps) + 1; s <= step; s++ {
			series.values[s%Steps] = unknown
		}
		if isRate {
			series.values[step%Steps] = 0
		}
	}
	reset(&r.idle, true)
	for key, series := range r.all {
		if reset(series, !key.isLag()); series.changed <= step-Steps {
			delete(r.all, key)
		}
	}
	if r.step = step; len(r.all) >= maxRings {
		r.dropQuietest()
	}
}

// add returns nil if there is no room. The series of the whole broker always have some.
func (r *rings) add(key Key) *ring {
	if len(r.all) >= maxRings && key != (Key{Kind: key.Kind}) {
		r.idle.values[r.step%Steps] = unknown
		return nil
	}
	r.all[key] = new(r.withoutRing(key))
	return r.all[key]
}

func (r *rings) withoutRing(key Key) ring {
	if key.isLag() {
		return unknownRing()
	}
	return r.idle
}

func unknownRing() (r ring) {
	for i := range r.values {
		r.values[i] = unknown
	}
	return r
}

// dropQuietest makes room for the series that may begin in this step.
func (r *rings) dropQuietest() {
	level := func(k Key) float32 { return r.all[k].values[r.all[k].changed%Steps] }
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(r.all)), func(k Key) bool { return k == Key{Kind: k.Kind} })
	slices.SortFunc(keys, func(a, b Key) int {
		return cmp.Or(cmp.Compare(r.all[a].changed/lagSteps, r.all[b].changed/lagSteps), cmp.Compare(level(a), level(b)))
	})
	for _, key := range keys[:maxRings/10] {
		if delete(r.all, key); !key.isLag() {
			r.idle = unknownRing()
		}
	}
}

func (r *rings) latest(key Key) float32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if series := r.all[key]; series != nil {
		return series.values[r.step%Steps]
	}
	return 0
}

// seriesRequest asks for the Steps values up to the step Last.
type seriesRequest struct {
	Keys []Key
	Last int64
}

func (r *rings) read(q seriesRequest) [][]float32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([][]float32, len(q.Keys))
	for i, key := range q.Keys {
		series := r.all[key]
		if series == nil {
			series = new(r.withoutRing(key))
		}
		all[i] = slices.Repeat([]float32{unknown}, Steps)
		for step := max(q.Last, r.step, Steps) - Steps + 1; step <= min(q.Last, r.step); step++ {
			all[i][Steps-1-(q.Last-step)] = series.values[step%Steps]
		}
	}
	return all
}
