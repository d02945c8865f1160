package transactions

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// The second transaction costs the coordinator two appends, and waits for no timer.
func TestBackToBackTransactions(t *testing.T) {
	run(t, func(f *fixture) {
		began := time.Now()
		f.begin()
		release := f.holdMarkers()
		f.want(f.end5(p0, commit), "100/1")
		f.wantMarkers("commit 100/1 raised @1.2 t#1/0")
		var adds []func() string
		for number := range int32(3) {
			adds = append(adds, f.start(func() string { return f.verify(p1, true, number) }))
		}
		f.want(f.batches(), "Empty | Ongoing | PrepareCommit")
		release()
		for _, added := range adds {
			f.want(added(), "@1.4")
		}
		f.want(f.batches(), "Empty | Ongoing | PrepareCommit | CompleteCommit Ongoing")
		f.want(f.end5(p1, commit), "100/2")
		f.wantMarkers("commit 100/2 raised @1.5 t#1/0 t#1/1 t#1/2")
		f.want(time.Since(began).String(), "0s")
	})
}

func TestManyAddsShareARecord(t *testing.T) {
	run(t, func(f *fixture) {
		f.with(func() { f.topics["t"] = Topic{ID: segment.TopicID{1}, Partitions: 50} })
		f.begin()
		release := f.holdAppends()
		for number := range int32(49) {
			f.start(func() string { return f.verify(p0, true, number+1) })
		}
		release()
		f.want(f.verify(p0, false, 49), "@1.6")
	})
}

func TestHeldRequestGivesUpAndLeavesNothing(t *testing.T) {
	run(t, func(f *fixture) {
		f.begin()
		release := f.holdMarkers()
		f.want(f.end4(p0, commit), "ok")
		began := time.Now()
		f.want(f.add(p0, 1), concurrent)
		f.want(time.Since(began).String(), "1s")
		release()
		f.want(f.described(), "CompleteCommit 100/0")
	})
}

func TestNoMarkerBeforeItsPrepareIsDurable(t *testing.T) {
	run(t, func(f *fixture) {
		f.begin()
		release := f.holdAppends()
		first, retry := f.start(func() string { return f.end5(p0, commit) }), f.start(func() string { return f.end5(p0, commit) })
		f.want(first()+retry(), "waitswaits")
		f.wantMarkers()
		release()
		f.want(first()+" "+retry(), "100/1 100/1")
		f.wantMarkers("commit 100/1 raised @1.2 t#1/0")
	})
}

func TestMarkersAreSentUntilApplied(t *testing.T) {
	run(t, func(f *fixture) {
		f.begin()
		f.want(f.add(p0, 1), "ok")
		f.disturb(faults{markers: func(_ context.Context, r txnrpc.MarkersRequest) []int16 {
			codes := make([]int16, len(r.Partitions))
			codes[len(codes)-1] = kerr.NotLeaderForPartition.Code
			return codes
		}})
		f.want(f.end4(p0, abort), "ok")
		f.elapse(firstMarkerBackoff)
		f.wantMarkers("abort 100/0 @1.3 t#1/0 t#1/1", "abort 100/0 @1.3 t#1/1")
		f.elapse(time.Minute)
		f.wantLogged("write the marker to t/1: NOT_LEADER")
		f.want(f.described(), "PrepareAbort 100/0 t[0 1]")

		// The next coordinator sends the same stamp, by which a partition knows a copy.
		f.with(func() { f.faults, f.sent = faults{}, nil })
		f.failOver()
		f.wantMarkers("abort 100/0 @1.3 t#1/0 t#1/1")
		f.elapse(time.Second)
		f.wantMarkers()
		f.want(f.batches(), "Empty | Ongoing | Ongoing | PrepareAbort | CompleteAbort")
	})
}

func TestSlowLeaderGetsMoreTime(t *testing.T) {
	run(t, func(f *fixture) {
		f.begin()
		f.disturb(faults{markers: func(ctx context.Context, _ txnrpc.MarkersRequest) []int16 {
			select {
			case <-time.After(firstMarkerWait + time.Second):
				return []int16{0}
			case <-ctx.Done():
				return []int16{kerr.NetworkException.Code}
			}
		}})
		f.want(f.end4(p0, commit), "ok")
		f.elapse(3 * firstMarkerWait)
		f.want(f.described(), "CompleteCommit 100/0")
	})
}

// recreate gives the name t to a topic of which the coordinator has not heard yet.
func (f *fixture) recreate() {
	f.with(func() { f.topics["t"] = Topic{ID: segment.TopicID{9}, Partitions: 3} })
}

func TestMarkerReachesARecreatedTopic(t *testing.T) {
	run(t, func(f *fixture) {
		f.begin()
		f.recreate()
		f.want(f.verify(p0, false, 0), "@1.1")
		f.want(f.end4(p0, commit), "ok")
		f.wantMarkers("commit 100/0 @1.2 t#9/0")
		old := txnrpc.VerifyRequest{TransactionalID: "x", ProducerID: 100, Add: true, Partitions: []txnrpc.Partition{{Topic: "t", TopicID: segment.TopicID{1}}}}
		f.want(outcome(f.Verify(f.t.Context(), old).Codes[0], "ok"), "UNKNOWN_TOPIC_OR_PARTITION")
	})
	run(t, func(f *fixture) { // the coordinator before this one verified a batch for the new topic
		f.begin()
		f.recreate()
		f.disturb(faults{noMetadata: true})
		f.failOver()
		f.want(f.end5(p0, commit), "100/1")
		f.elapse(time.Second)
		f.wantMarkers("commit 100/1 raised @2.2 t#1/0")
		f.want(f.described(), "PrepareCommit 100/1 t[0]")
		f.disturb(faults{})
		f.elapse(time.Second)
		f.wantMarkers("commit 100/1 raised @2.2 t#9/0")
		f.want(f.described(), "CompleteCommit 100/1")
	})
}

func TestDeletedTopicNeedsNoMarker(t *testing.T) {
	run(t, func(f *fixture) {
		f.begin()
		f.with(func() { delete(f.view, "t") }) // deleted, and about to be created again
		f.recreate()
		f.want(f.end4(p0, commit), "ok")
		f.wantMarkers("commit 100/0 @1.2 t#9/0")

		f.want(f.add(p0, 0), "ok")
		f.with(func() { delete(f.view, "t"); delete(f.topics, "t") })
		f.want(f.end4(p0, commit), "ok")
		f.wantMarkers()
		f.want(f.described(), "CompleteCommit 100/0")
	})
}
