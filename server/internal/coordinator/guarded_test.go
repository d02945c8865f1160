package coordinator

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// putIn queues a record of a producer's transaction, or its marker.
func (f *fixture) putIn(producer int64, marker bool) {
	f.t.Helper()
	w := &Write{Size: 1, Transaction: &Transaction{ProducerID: producer}, Done: func(err error) { f.note("%d: %s", producer, errName(err)) }}
	if marker {
		w.Transaction.Marker = &segment.Marker{ProducerID: producer}
	} else {
		w.Records = func() []segment.Record { return []segment.Record{record("r")} }
	}
	f.with(func(m *table) { m.Enqueue(w) })
}

func TestTransactionalWritesHaveTheirOwnBatchesAndFailAlone(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("a")
		inFlight := f.expect("append 0/1 a")
		f.put("b")
		f.putIn(1, false)
		f.putIn(2, false)
		f.putIn(1, true)
		f.put("c")
		inFlight.end(nil)
		f.expect("append 0/1 b").end(nil)
		for _, outcome := range []error{nil, ErrRejected, nil} {
			f.expect("each 1:1 2:1 1:0").end(outcome)
		}
		f.expect("append 0/1 c").end(nil)
		f.saw("a: ok", "b: ok", "1: ok", "2: rejected", "1: ok", "c: ok")
	})
}

func TestUnknownOutcomeOfOneBatchFailsAllInFlight(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("a")
		inFlight := f.expect("append 0/1 a")
		f.putIn(1, false)
		f.putIn(2, false)
		inFlight.end(nil)
		f.expect("each 1:1 2:1").end(ErrUnknownOutcome)
		f.expect("each 1:1 2:1").end(nil)
		f.saw("a: ok", "1: unknown", "2: unknown", "drop: unknown")
		f.expect("append 0/1 barrier")
	})
}

func TestAppendEachProposesAllBeforeItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, store := newOneReplica(t)
		r.done, r.outcome = make(chan struct{}), &replication.VoidError{Void: segment.Void{Code: segment.VoidMarkerDone}}
		marker, guard := segment.Marker{ProducerID: 7, Epoch: 3, Commit: true}, log.TxnGuard{EpochRaised: true}
		outcomes := make(chan []Outcome)
		go func() {
			outcomes <- store.AppendEach(context.Background(), 0, 5, []Batch{
				{Records: []segment.Record{record("a")}, Transaction: &Transaction{ProducerID: 7, Epoch: 2}},
				{Transaction: &Transaction{Marker: &marker, Guard: guard}},
			})
		}()
		synctest.Wait()
		if len(r.proposed) != 2 || r.guard != (replication.Guard{Term: 5, Transaction: guard}) {
			t.Fatalf("%d proposals, the last with %+v", len(r.proposed), r.guard)
		}
		// With a sequence number the log would take the next commit of the epoch for a duplicate.
		if h, _ := segment.DecodeHeader(r.proposed[0]); !h.Attributes.Transactional() || h.ProducerID != 7 || h.ProducerEpoch != 2 || h.BaseSequence != -1 {
			t.Errorf("the records have the header %+v", h)
		}
		if got, err := segment.DecodeMarker(r.proposed[1]); got != marker {
			t.Errorf("the marker is %+v, %v", got, err)
		}
		close(r.done)
		var void *replication.VoidError
		if err := (<-outcomes)[1].Err; !errors.Is(err, ErrRejected) || !errors.As(err, &void) {
			t.Errorf("a void gives %v", err)
		}
	})
}
