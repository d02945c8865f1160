package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// oneReplica is a Cluster with the topic "t" of one partition. It is also that partition's Replica
// and Log, and every Proposal.
type oneReplica struct {
	state    *metadata.State
	failed   bool
	role     replication.Leadership
	guard    replication.Guard // of the last proposal
	done     chan struct{}
	outcome  error
	batches  [][]byte // one record each
	proposed [][]byte
}

// newOneReplica returns a ready leader in term 5, and its store.
func newOneReplica(t *testing.T) (*oneReplica, *TopicStore) {
	r := &oneReplica{state: metadata.NewState(), role: ready(5), done: make(chan struct{})}
	close(r.done)
	for i, cmd := range []metadata.Command{
		&metadata.BootstrapCluster{ClusterID: "cluster"},
		&metadata.RegisterBroker{Node: 1, Incarnation: 1, Session: 1, Start: 1, RPCAddress: "a:1", KafkaAddress: "a:2"},
		&metadata.CreateTopic{Name: "t", ID: segment.TopicID{1}, Partitions: []metadata.Partition{{Replicas: []metadata.Replica{{Node: 1, Incarnation: 1, NodeIncarnation: 1}}}}},
	} {
		encoded, err := metadata.EncodeCommand(metadata.Origin{Node: 1}, cmd)
		if err != nil {
			t.Fatal(err)
		}
		if result, err := r.state.Apply(uint64(i+1), encoded); err != nil || result.Err() != nil {
			t.Fatal(err, result.Err())
		}
	}
	return r, NewTopicStore(r, "t")
}

func ready(term segment.Term) replication.Leadership {
	return replication.Leadership{Leader: true, Ready: true, Term: term}
}

func (r *oneReplica) View() *metadata.View                           { return r.state.View() }
func (r *oneReplica) Replica(segment.TopicID, int32) (Replica, bool) { return r, !r.failed }
func (r *oneReplica) Leadership() replication.Leadership             { return r.role }
func (r *oneReplica) Confirm(context.Context, segment.Term) error    { return r.outcome }
func (r *oneReplica) Done() <-chan struct{}                          { return r.done }
func (r *oneReplica) Result() (replication.Result, error)            { return replication.Result{}, r.outcome }
func (r *oneReplica) Log() Log                                       { return r }
func (r *oneReplica) LastIndex() segment.Index                       { return 9 }
func (r *oneReplica) InTransaction(int64, int16) bool                { return false }
func (r *oneReplica) StartOffset() segment.Offset                    { return 0 }
func (r *oneReplica) HighWatermark() segment.Offset                  { return segment.Offset(len(r.batches)) }

func (r *oneReplica) Propose(_ context.Context, frame []byte, guard replication.Guard) Proposal {
	r.guard, r.proposed = guard, append(r.proposed, frame)
	return r
}

// Read returns up to two batches.
func (r *oneReplica) Read(from, limit segment.Offset, _ int64, _ bool) (log.Slice, error) {
	next := min(from+2, limit)
	return log.Slice{Bytes: slices.Concat(r.batches[from:next]...), First: from, Next: next}, nil
}

func TestAppendTellsDefiniteFromUnknownOutcomes(t *testing.T) {
	r, store := newOneReplica(t)
	records := []segment.Record{record("a")}
	for _, tt := range []struct{ outcome, want error }{
		{nil, nil},
		{&replication.VoidError{Void: segment.Void{Code: segment.VoidStaleTerm}}, ErrNotCoordinator},
		{&replication.VoidError{Void: segment.Void{Code: segment.VoidFencedEpoch}}, ErrRejected},
		{replication.ErrNotLeader, ErrNotCoordinator},
		{replication.ErrClosed, ErrNotCoordinator},
		{vfs.ErrNoSpace, ErrRejected},
		{errors.Join(replication.ErrUnknownOutcome, replication.ErrClosed), ErrUnknownOutcome},
		{errors.New("other"), ErrUnknownOutcome},
	} {
		r.outcome = tt.outcome
		if _, err := store.AppendBatch(t.Context(), 0, 5, Batch{Records: records}); !errors.Is(err, tt.want) || r.guard.Term != 5 {
			t.Errorf("%v: got %v with a guard of term %d, want %v", tt.outcome, err, r.guard.Term, tt.want)
		}
	}
	r.outcome, r.done = nil, nil
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := store.AppendBatch(ctx, 0, 5, Batch{Records: records}); !errors.Is(err, ErrUnknownOutcome) {
		t.Errorf("canceled: %v", err)
	}
	if _, err := store.AppendBatch(ctx, 0, 4, Batch{Records: records}); !errors.Is(err, ErrNotCoordinator) {
		t.Errorf("in an old term: %v", err)
	}
}

func TestReplayDeliversBatchHeaders(t *testing.T) {
	r, store := newOneReplica(t)
	for i, value := range []string{"a", "b", "c"} {
		options := segment.BuildOptions{BaseOffset: segment.Offset(i), Producer: &segment.Producer{ID: int64(10 + i)}}
		r.batches = append(r.batches, segment.Build([]segment.Record{record(value)}, options))
	}
	var got []string
	err := store.Replay(t.Context(), 0, 5, func(h segment.Header, rec segment.Record) error {
		got = append(got, fmt.Sprintf("%d %s %d", rec.Offset, rec.Value, h.ProducerID))
		return nil
	})
	if want := []string{"0 a 10", "1 b 11", "2 c 12"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("replayed %q, %v; want %q", got, err, want)
	}
	err = store.Replay(t.Context(), 0, 5, func(segment.Header, segment.Record) error {
		r.role = ready(7)
		return nil
	})
	if !errors.Is(err, ErrNotCoordinator) {
		t.Errorf("the term changed during the replay: %v", err)
	}
}

// roles is a Leader that records its calls.
type roles []string

func (r *roles) Lead(_ int32, term segment.Term) { *r = append(*r, fmt.Sprint("lead ", term)) }
func (r *roles) Resign(int32)                    { *r = append(*r, "resign") }

func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, store := newOneReplica(t)
		var got roles
		changed := make(chan struct{})
		go store.Follow(&got, changed, t.Context().Done())
		for _, change := range []func(){
			func() {},
			func() { r.role = ready(6) },
			func() { r.role = replication.Leadership{Leader: true, Term: 7} },
			func() {},
			func() { r.role = ready(7) },
			func() { r.failed = true },
		} {
			synctest.Wait()
			change()
			changed <- struct{}{}
		}
		synctest.Wait()
		if want := (roles{"lead 5", "lead 6", "resign", "lead 7", "resign"}); !slices.Equal(got, want) {
			t.Errorf("calls %q, want %q", got, want)
		}
	})
}
