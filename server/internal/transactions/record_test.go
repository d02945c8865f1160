package transactions

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
)

var fullState = state{
	phase: prepareCommit, producer: producer{7, 32767}, previous: producer{7, 32766}, nextID: 8, raised: true,
	fenced: fencedCommit{producer{5, 1}, producer{5, 2}}, timeout: time.Minute,
	partitions: []partition{{"a", 1}, {"a", 2}, {"b", 0}}, started: 16, updated: 32,
}

// The bytes follow Kafka's TransactionLogKey.json and TransactionLogValue.json.
func TestRecordLayout(t *testing.T) {
	r := encodeRecord("x", &fullState)
	got := hex.EncodeToString(r.Key) + "|" + hex.EncodeToString(r.Value)
	for _, h := range r.Headers {
		got += fmt.Sprintf("|%s=%x", h.Key, h.Value)
	}
	want := strings.Join(strings.Fields(`0000 0001 78 |
		0001 0000000000000007 7fff 0000ea60 02
		03  02 61 03 00000001 00000002 00  02 62 02 00000000 00
		0000000000000020 0000000000000010
		03  00 08 0000000000000007  01 08 0000000000000008  02 02 0002 |
		millrace.previous.epoch=7ffe | millrace.fenced.commit=0000000000000005 0001 0000000000000005 0002`), "")
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestRecordsReadBackAndFitTheirSize(t *testing.T) {
	large := fullState
	large.partitions = nil
	for i := range 300 {
		large.partitions = append(large.partitions, partition{fmt.Sprintf("%0249d", i/200*i), int32(i)})
	}
	for _, s := range []state{fullState, fullState.completed(), large, noState.initialized(noProducer, p0, time.Second)} {
		r := encodeRecord("x", &s)
		if got, err := decodeState(r); err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("got %+v and %v, want %+v", got, err, s)
		}
		if size := len(segment.Build([]segment.Record{r}, segment.BuildOptions{})); size > recordSize("x", &s) {
			t.Errorf("a batch of %d bytes for a size of %d", size, recordSize("x", &s))
		}
	}
}

func TestUnreadableRecordEndsNoTransaction(t *testing.T) {
	run(t, func(f *fixture) {
		f.begin()
		future := encodeRecord("x", &fullState)
		future.Value[1] = 9
		f.with(func() { f.store(segment.Record{Key: []byte{0, 9}}, future) })
		f.failOver()
		f.elapse(time.Hour)
		f.wantMarkers()
		f.wantLogged("skipped a record")
		f.wantLogged("unknown version 9")
		f.want(f.init(noProducer), "101/0")
	})
}

func TestAbsurdCountOfTags(t *testing.T) {
	const firstTags = 29 // where the first topic has its count; see TestRecordLayout
	value := append(encodeRecord("x", &fullState).Value[:firstTags], 0xff, 0xff, 0xff, 0xff, 0x0f)
	if _, err := decodeState(segment.Record{Value: value}); err == nil || !strings.Contains(err.Error(), "before its topics") {
		t.Errorf("got %v", err)
	}
}

func FuzzDecodeKey(f *testing.F) {
	f.Add(tombstone("", 0).Key)
	f.Add(tombstone("../../zz", 0).Key)
	f.Add([]byte{0, 9, 0, 0})
	f.Fuzz(func(t *testing.T, key []byte) {
		if id, err := decodeKey(key); err == nil && !bytes.HasPrefix(key, tombstone(id, 0).Key) {
			t.Errorf("%x is not the key of %q", key, id)
		}
	})
}

// A state that was read keeps none of the record's bytes, and can be written and read again.
func FuzzDecodeState(f *testing.F) {
	full := encodeRecord("x", &fullState)
	f.Add(full.Value, full.Headers[0].Value, full.Headers[1].Value)
	f.Add(encodeRecord("x", new(fullState.completed())).Value, []byte{}, []byte{1})
	f.Add(make([]byte, 37), []byte{}, []byte{}) // version 0
	f.Fuzz(func(t *testing.T, value, previous, fenced []byte) {
		r := segment.Record{Value: bytes.Clone(value),
			Headers: []segment.RecordHeader{{Key: previousEpochHeader, Value: previous}, {Key: fencedCommitHeader, Value: fenced}}}
		s, err := decodeState(r)
		if err != nil {
			return
		}
		written := encodeRecord("x", &s)
		clear(r.Value)
		if again, err := decodeState(written); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("got %+v and %v, want %+v", again, err, s)
		}
	})
}
