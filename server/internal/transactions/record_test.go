package transactions

import (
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
