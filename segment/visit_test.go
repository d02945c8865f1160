package segment

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestCheckEachHoldsWholeRecords(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	var records []Record
	for i := range 300 {
		r := Record{Offset: Offset(i), Key: fmt.Append(nil, i), Value: make([]byte, random.Uint64()%(1<<(i%19)))}
		if random.Read(r.Value); i%3 == 0 {
			r.Headers = []RecordHeader{{"h", []byte("first")}, {"h", r.Key}, {"other", nil}}
		}
		records = append(records, r)
	}
	for _, codec := range []Codec{CodecNone, CodecGzip, CodecSnappy, CodecLZ4, CodecZstd} {
		frame, err := Recode(Build(records, BuildOptions{}), codec, 1, DefaultMaxInflated)
		seen := 0
		_, invalid := CheckEach(frame, Limits{}, []string{"h"}, func(key, value []byte, headers [][]byte) {
			if r := records[seen]; !bytes.Equal(key, r.Key) || !bytes.Equal(value, r.Value) || (seen%3 == 0) != bytes.Equal(headers[0], key) || (seen%3 == 0) == (headers[0] == nil) {
				t.Errorf("%s: record %d differs", codec, seen)
			}
			seen++
		})
		if err != nil || invalid != nil || seen != len(records) {
			t.Error(codec, seen, err, invalid)
		}
	}
}

func FuzzVisitedStream(f *testing.F) {
	whole := Build([]Record{{Value: make([]byte, 90)}, {Offset: 1, Headers: []RecordHeader{{"h", nil}}}}, BuildOptions{})[HeaderSize:]
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	f.Fuzz(func(t *testing.T, records []byte) {
		h, v := Header{NumRecords: 2, LastOffsetDelta: 1}, &visitor{visit: func(_, _ []byte, _ [][]byte) {}}
		_, want := walkRecords(&walker{buf: records}, h, Limits{})
		if _, got := walkRecords(&walker{reader: bytes.NewReader(records), buf: make([]byte, 0, 16), keep: true, visitor: v}, h, Limits{}); (got == nil) != (want == nil) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
