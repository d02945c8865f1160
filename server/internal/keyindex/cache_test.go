package keyindex

import (
	"bytes"
	"io"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
)

var lastOfK = tags.KeyRequest{Key: []byte("k")}

// withCachedKey returns an index whose key k has been read at version 0.
func withCachedKey(t *testing.T) fixture {
	f := newFixture(t, configs.Topic{})
	f.commit(record("k"))
	f.offsets("k", false, 0)
	return f
}

func TestCachedReadEqualsARead(t *testing.T) {
	f := withCachedKey(t)
	for _, request := range []tags.KeyRequest{lastOfK, {Key: []byte("absent")}} {
		frames, response, ok := f.ReadCached(request, 0)
		wantFrames, want, err := f.Read(t.Context(), request, 0)
		if err != nil || !ok || response != want || !bytes.Equal(frames, wantFrames) {
			t.Errorf("%s: the cache gives %+v and %v, want %+v as from Read, which gives %v", request.Key, response, ok, want, err)
		}
	}
}

func TestCacheLeavesToRead(t *testing.T) {
	for situation, arrange := range map[string]func(fixture){
		"a newer record":          func(f fixture) { f.commit(record("k")) },
		"an index that is behind": func(f fixture) { f.log.append(record("k")) },
		"an index that stopped":   func(f fixture) { f.failure = io.ErrUnexpectedEOF },
		"a part of a batch": func(f fixture) {
			tombstones := slices.Repeat([]segment.Record{{Key: []byte("k")}}, lockedEntries)
			f.log.append(append(tombstones, record("k"))...)
			f.log.end = 1 // the read has seen the high watermark from before the batch
			if err := EachBatch(f.log.batches[1], f.addBatch); err != nil {
				t.Fatal(err)
			}
		},
	} {
		f := withCachedKey(t)
		arrange(f)
		if _, response, ok := f.ReadCached(lastOfK, 0); ok {
			t.Errorf("%s: the cache responds with version %d", situation, response.Version)
		}
	}
}

func TestCacheHasNoHistory(t *testing.T) {
	f := withCachedKey(t)
	f.commit(record("k"))
	history := tags.KeyRequest{Key: []byte("k"), History: true}

	f.offsets("k", true, 0)
	if _, _, ok := f.ReadCached(lastOfK, 0); ok {
		t.Error("a history was cached as the last record")
	}

	f.offsets("k", false, 0)
	if _, _, ok := f.ReadCached(history, 0); ok {
		t.Error("the last record is given as a history")
	}
}

func TestCachedKeyCanBecomeAbsent(t *testing.T) {
	for cause, remove := range map[string]func(fixture){
		"a tombstone": func(f fixture) { f.commit(segment.Record{Key: []byte("k")}) },
		"a trim":      func(f fixture) { f.log.start = 1 },
	} {
		f := withCachedKey(t)
		remove(f)
		frames, response, ok := f.ReadCached(lastOfK, 0)
		if !ok || frames != nil || response.Version != int64(absent) {
			t.Errorf("after %s the cache gives version %d and %v, want an absent key", cause, response.Version, ok)
		}
	}
}

func TestIndexesDoNotShareCachedRecords(t *testing.T) {
	first := withCachedKey(t)
	other := &memoryLog{}
	second := fixture{newIndex(other, first.settings, first.budget), t, other}
	second.commit(record("k"))

	if _, _, ok := second.ReadCached(lastOfK, 0); ok {
		t.Error("an index responds with the record of another")
	}
}

func TestCacheKeepsWhatIsReadWithinItsLimit(t *testing.T) {
	const limit, batchBytes = 1 << 20, 1000
	var cache recordCache
	inUse := recordID{offset: 0}
	for offset := range segment.Offset(5 * limit / batchBytes) {
		cache.put(recordID{offset: offset}, make([]byte, batchBytes), limit)
		if cache.get(inUse, limit) == nil {
			t.Fatalf("a record in use is gone after %d others", offset)
		}
		if held := (len(cache.newer) + len(cache.older)) * batchBytes; held > limit {
			t.Fatalf("the cache holds %d bytes, want at most %d", held, limit)
		}
	}

	large := recordID{index: 1}
	cache.put(large, make([]byte, maxCachedBytes+1), limit)
	if cache.get(large, limit) != nil {
		t.Error("a large record is cached")
	}
}
