package markers

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

var commit = segment.Marker{ProducerID: 1, Epoch: 2, Commit: true, Stamp: segment.TxnStamp{Term: 3, Offset: 4}}

func newWriter(t *testing.T) (*Writer, *apitest.Node) {
	n := apitest.NewNode(t, apitest.Options{Brokers: 2})
	return New(Deps{Router: n.Router, CaughtUp: n.Cluster.CaughtUp, Logger: n.Logger}), n
}

// commitIn returns a request for all partitions of some topics.
func commitIn(topics ...*metadata.Topic) txnrpc.MarkersRequest {
	r := txnrpc.MarkersRequest{Marker: commit, EpochRaised: true}
	for _, t := range topics {
		for i := range t.Partitions {
			r.Partitions = append(r.Partitions, txnrpc.Partition{Topic: t.Name, TopicID: t.ID, Number: int32(i)})
		}
	}
	return r
}

func voidError(code segment.VoidCode) error {
	return &replication.VoidError{Void: segment.Void{Code: code}}
}

// fail makes every proposal to a partition end with an error.
func fail(p *apitest.Partition, err error) {
	p.Decide(func(_ []byte, result *apitest.Proposal) bool {
		result.Resolve(replication.Result{}, err)
		return true
	})
}

func TestOnlyAMarkerThatIsNeededNoMoreSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, n := newWriter(t)
		request := commitIn(n.Topic(t, "t", 5, nil), n.Topic(t, "away", 1, nil, 2, 1))
		n.Cluster.Replica("t", 0).Decide(func([]byte, *apitest.Proposal) bool { return true }) // it has no majority
		fail(n.Cluster.Replica("t", 2), voidError(segment.VoidMarkerDone))
		fail(n.Cluster.Replica("t", 3), replication.ErrUnknownOutcome)
		fail(n.Cluster.Replica("t", 4), vfs.ErrNoSpace)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		want := []int16{kerr.RequestTimedOut.Code, 0, 0, kerr.RequestTimedOut.Code, kerr.KafkaStorageError.Code, kerr.NotLeaderForPartition.Code}
		if got := w.Write(ctx, request); !slices.Equal(got, want) {
			t.Errorf("codes %v, want %v", got, want)
		}
		p := n.Cluster.Replica("t", 1)
		if got, err := segment.DecodeMarker(p.Frames[0]); err != nil || got != commit || p.Guards[0].Transaction != (log.TxnGuard{EpochRaised: true}) {
			t.Errorf("the marker is %+v (%v), with the guard %+v", got, err, p.Guards[0])
		}
	})
}

func TestPartitionIsGoneOnlyAfterCatchingUp(t *testing.T) {
	w, n := newWriter(t)
	old := n.Topic(t, "t", 2, nil)
	n.Cluster.MustChange(&metadata.DeleteTopic{ID: old.ID})
	n.Topic(t, "t", 2, nil)
	w.deps.CaughtUp = func(context.Context) error { return errors.New("no leader") }
	if got := w.Write(t.Context(), commitIn(old)); got[0] == 0 || got[1] == 0 {
		t.Errorf("codes %v from a broker that may lag", got)
	}

	// The other topic is one that this broker has not heard of yet.
	created, calls := &metadata.CreateTopic{Name: "new", ID: segment.NewTopicID(), Partitions: old.Partitions[:1]}, 0
	w.deps.CaughtUp = func(ctx context.Context) error {
		calls++
		_, err := n.Cluster.Change(ctx, created)
		return err
	}
	got := w.Write(t.Context(), commitIn(old, &metadata.Topic{Name: created.Name, ID: created.ID, Partitions: created.Partitions}))
	namesake, written := len(n.Cluster.Replica("t", 0).Frames), len(n.Cluster.Replica("new", 0).Frames)
	if !slices.Equal(got, []int16{0, 0, 0}) || calls != 1 || namesake != 0 || written != 1 {
		t.Errorf("codes %v after %d waits; %d markers in the topic of the same name, %d in the new one", got, calls, namesake, written)
	}
}

// A goroutine that waits for a mutex stops virtual time, and with it the simulator.
func TestMissingPartitionsWaitOnVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := newWriter(t)
		w.deps.CaughtUp = func(context.Context) error {
			<-time.After(time.Second)
			return nil
		}
		deleted := &metadata.Topic{Name: "deleted", ID: segment.NewTopicID(), Partitions: make([]metadata.Partition, 3)}
		if got := w.Write(t.Context(), commitIn(deleted)); !slices.Equal(got, []int16{0, 0, 0}) {
			t.Errorf("codes %v", got)
		}
	})
}

func TestMarkersOfOffsetsGoThroughTheGroupCoordinator(t *testing.T) {
	w, n := newWriter(t)
	topic := n.Topic(t, apitest.OffsetsTopic, 3, nil)
	var markers [3]segment.Marker
	var guards [3]log.TxnGuard
	w.deps.WriteOffsets = func(_ context.Context, partition int32, m segment.Marker, g log.TxnGuard) error {
		markers[partition], guards[partition] = m, g
		return []error{nil, voidError(segment.VoidMarkerDone), replication.ErrNotLeader}[partition]
	}
	if got := w.Write(t.Context(), commitIn(topic)); !slices.Equal(got, []int16{0, 0, kerr.NotLeaderForPartition.Code}) || markers[0] != commit || !guards[0].EpochRaised {
		t.Errorf("codes %v for the marker %+v with the guard %+v", got, markers[0], guards[0])
	}
	p := n.Cluster.Replica(topic.Name, 0)
	p.Fill(apitest.TransactionalBatch(8, 3, -1, "offset"))
	if failure := w.Abort(t.Context(), topic, 0, 8, 3); failure != nil || markers[0] != (segment.Marker{ProducerID: 8, Epoch: 3}) || !guards[0].Forced {
		t.Errorf("%v for the abort %+v with the guard %+v", failure, markers[0], guards[0])
	}
	if len(p.Frames) > 0 {
		t.Error("a marker bypassed the group coordinator")
	}
}

func TestAbortClaimsNothingThatItDoesNotKnow(t *testing.T) {
	w, n := newWriter(t)
	topic := n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	p.Fill(apitest.TransactionalBatch(8, 3, 0, "v"))
	fail(p, voidError(segment.VoidMarkerDone))
	if failure := w.Abort(t.Context(), topic, 0, 8, 3); failure == nil || failure.Code != kerr.InvalidTxnState.Code {
		t.Errorf("after the coordinator's marker came first: %v", failure)
	}
	p.Deposed.Store(true)
	if failure := w.Abort(t.Context(), topic, 0, 9, 0); failure == nil || failure.Code != kerr.NotLeaderForPartition.Code {
		t.Errorf("from a deposed leader that knows no such transaction: %v", failure)
	}
}

// One request may name a partition many thousand times, so an abort must not list its producers.
func TestAbortCostsTheSameAmongManyProducers(t *testing.T) {
	w, n := newWriter(t)
	topic := n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	cost := func() float64 {
		return testing.AllocsPerRun(100, func() {
			if failure := w.Abort(t.Context(), topic, 0, 0, 2); failure == nil || failure.Code != kerr.InvalidProducerEpoch.Code {
				t.Fatalf("an abort in another epoch: %v", failure)
			}
		})
	}
	p.Fill(apitest.TransactionalBatch(0, 3, 0, "v"))
	alone := cost()
	for id := range int64(500) {
		p.Fill(apitest.TransactionalBatch(id+1, 3, 0, "v"))
	}
	if among := cost(); among > alone+2 {
		t.Errorf("%v allocations among many producers, and %v with one", among, alone)
	}
}

func TestMarkerTakesNoOffsetInACopy(t *testing.T) {
	w, n := newWriter(t)
	topic := n.Topic(t, "t", 1, map[string]string{"millrace.import.source": "a/b"})
	for want := range 2 {
		if codes := w.Write(t.Context(), commitIn(topic)); codes[0] != 0 || len(n.Cluster.Replica("t", 0).Frames) != want {
			t.Fatalf("codes %v, or not %d markers", codes, want)
		}
		w.deps.CaughtUp = func(ctx context.Context) error { // the broker learns of a promotion
			_, err := n.Cluster.Change(ctx, &metadata.ReplaceConfigs{Topic: topic.ID, Seen: topic.Configs})
			return err
		}
	}
}
