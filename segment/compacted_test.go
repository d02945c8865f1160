package segment

import (
	"encoding/hex"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// goldenCompactedHeader is goldenSealedHeader after a compaction.
func goldenCompactedHeader() *FileHeader {
	h := goldenSealedHeader()
	h.Compacted = &Compacted{Generation: 3, Frames: 40, Clean: 79_000, Tombstones: []TombstoneRun{{70_001, 1_700_000_010_000}, {75_000, 1_700_000_020_000}}}
	return h
}

func TestGoldenHorizon(t *testing.T) {
	want := Horizon{Through: 0x1234, Roll: true}
	content := EncodeHorizon(0, want)[HeaderSize:]
	if got, err := DecodeHorizon(content[internalPrefix:]); got != want || hex.EncodeToString(content) != "0105000000000000123401" {
		t.Errorf("%x is %+v, %v", content, got, err)
	}
	if _, err := DecodeHorizon(content[internalPrefix+1:]); err == nil {
		t.Error("a short one is accepted")
	}
}

// FuzzFilter: what is left of a batch is a batch, of the records that were kept.
func FuzzFilter(f *testing.F) {
	records := []Record{{Timestamp: 5, Key: []byte("a")}, {Timestamp: 9, Value: []byte{}}, {Timestamp: 2, Headers: []RecordHeader{{Key: "h"}}}}
	for n := range 8 * len(codecNames) {
		frame := Build(records, BuildOptions{Codec: Codec(n / 8), BaseOffset: 80, Term: 4})
		if n%3 == 0 {
			SetAppendTime(frame, 77)
		}
		f.Add(frame, uint8(n%8))
	}
	f.Fuzz(func(t *testing.T, frame []byte, mask uint8) {
		before, _ := DecodeHeader(frame)
		all, err := Records(frame, 1<<20)
		if err != nil || before.Kind() != KindRecords || before.MaxTimestamp < -1 {
			return
		}
		want := []Record{}
		out, kept, err := Filter(frame, func(r Record) bool {
			stays := mask>>(r.Offset%8)&1 == 1
			if stays {
				r.Headers = all[0].Headers
				want = append(want, r)
			}
			all = all[1:]
			return stays
		})
		got, _ := Records(out, 1<<20)
		after, _ := DecodeHeader(out)
		if diff := cmp.Diff(want, got); diff != "" || err != nil || kept != len(want) || after.NextOffset() != before.NextOffset() || ChecksumOK(frame) && !ChecksumOK(out) {
			t.Errorf("%+v has become %+v: %v %s", before, after, err, diff)
		}
	})
}

// TestFilterOfManyHeaders: an empty header takes two bytes, next to none compressed, and forty
// decoded. A small batch of them must not cost every replica gigabytes.
func TestFilterOfManyHeaders(t *testing.T) {
	frame := Build([]Record{{Key: []byte("k"), Headers: make([]RecordHeader, 200_000)}}, BuildOptions{})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, kept, err := Filter(frame, func(Record) bool { return true })
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; err != nil || kept != 1 || used > 4<<20 {
		t.Errorf("%d bytes allocated for %d: %v", used, len(frame), err)
	}
}
