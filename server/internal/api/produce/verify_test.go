package produce

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// ongoing is the stamp of a fakeCoordinator's responses.
var ongoing = segment.TxnStamp{Term: 4, Offset: 44}

// fakeCoordinator records its questions, and says yes unless respond is set.
type fakeCoordinator struct {
	mu        sync.Mutex
	questions []txnrpc.VerifyRequest
	// respond returns the code for all partitions of a question, which are numbered from 0.
	respond func(ctx context.Context, question int) *kerr.Error
}

func (c *fakeCoordinator) Verify(ctx context.Context, r txnrpc.VerifyRequest) txnrpc.VerifyResponse {
	c.mu.Lock()
	question, respond := len(c.questions), c.respond
	c.questions = append(c.questions, r)
	c.mu.Unlock()
	var code int16
	if respond != nil {
		if err := respond(ctx, question); err != nil {
			code = err.Code
		}
	}
	return txnrpc.VerifyResponse{Codes: slices.Repeat([]int16{code}, len(r.Partitions)), Stamp: ongoing}
}

func (c *fakeCoordinator) set(respond func(context.Context, int) *kerr.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.respond = respond
}

func (c *fakeCoordinator) asked() []txnrpc.VerifyRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.questions)
}

// transactionalRequest writes a batch to each of the first partitions of t.
func transactionalRequest(version int16, frames ...[]byte) *kmsg.ProduceRequest {
	req := apitest.ProduceRequest("t", 0, frames...)
	req.Version, req.TransactionID = version, new("id")
	for i := range req.Topics[0].Partitions {
		req.Topics[0].Partitions[i].Partition = int32(i)
	}
	return req
}

// batchAt returns the batch of producer 1 in epoch 2 with a sequence number.
func batchAt(sequence int32) []byte { return apitest.TransactionalBatch(1, 2, sequence, "v") }

// guardsOf returns the guards of all batches that were proposed to a partition of t.
func (n *testNode) guardsOf(number int32) (guards []replication.Guard) {
	n.Cluster.Replica("t", number).Set(func(p *apitest.Partition) { guards = slices.Clone(p.Guards) })
	return guards
}

func TestOneQuestionForThePartitionsThatARequestOpens(t *testing.T) {
	for _, version := range []int16{3, 11, 12} {
		synctest.Test(t, func(t *testing.T) {
			n := newPipedNode(t, 1024, nil)
			topic, adds := n.Topic(t, "t", 5, nil), version >= 12
			n.Cluster.Replica("t", 0).Fill(apitest.Batch(1), apitest.Batch(2))
			n.Cluster.Replica("t", 1).Fill(batchAt(0))                               // open
			n.Cluster.Replica("t", 2).Fill(apitest.TransactionalBatch(1, 1, 0, "v")) // open in the epoch before
			n.Call(t, transactionalRequest(version, batchAt(0), batchAt(1), batchAt(0), apitest.Batch(3), batchAt(0)[:65]))
			want := []txnrpc.VerifyRequest{{TransactionalID: "id", ProducerID: 1, Epoch: 2, Add: adds,
				Partitions: []txnrpc.Partition{{Topic: "t", TopicID: topic.ID, Number: 0}, {Topic: "t", TopicID: topic.ID, Number: 2}}}}
			if d := cmp.Diff(want, n.coordinator.asked()); d != "" {
				t.Errorf("version %d, the questions:\n%s", version, d)
			}
			for number, want := range [][]replication.Guard{
				{{LimitProducers: true, Term: 5, Transaction: log.TxnGuard{Verified: true, Stamp: ongoing, AskedAt: 2, SequenceFromZero: adds}}},
				{{LimitProducers: true, Transaction: log.TxnGuard{SequenceFromZero: adds}}},
				{{LimitProducers: true, Term: 5, Transaction: log.TxnGuard{Verified: true, Stamp: ongoing, AskedAt: 1, SequenceFromZero: adds}}},
				{{LimitProducers: true}},
				nil,
			} {
				if d := cmp.Diff(want, n.guardsOf(int32(number))); d != "" {
					t.Errorf("version %d, the guards of partition %d:\n%s", version, number, d)
				}
			}
		})
	}
}

// The log can tell that a response is outdated only if the guard describes the time before it.
func TestGuardIsFromBeforeTheQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.Topic(t, "t", 1, nil)
		p := n.Cluster.Replica("t", 0)
		n.coordinator.set(func(context.Context, int) *kerr.Error {
			p.Fill(apitest.Marker(1, 2, false))
			p.Role.Store(&replication.Leadership{Leader: true, Ready: true, Term: 7})
			return nil
		})
		n.Call(t, transactionalRequest(12, batchAt(0)))
		if g := n.guardsOf(0)[0]; g.Term != 5 || g.Transaction.AskedAt != 0 {
			t.Errorf("the guard is %+v", g)
		}
	})
}

func TestCodesOfTransactionalBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.Topic(t, "t", 2, nil)
		expect := func(what any, req *kmsg.ProduceRequest, want *kerr.Error) {
			t.Helper()
			if got := n.ProduceOne(t, req); got.ErrorCode != want.Code {
				t.Errorf("%v in version %d: %v, want %s", what, req.Version, kerr.ErrorForCode(got.ErrorCode), want.Message)
			}
		}
		for said, want := range map[*kerr.Error][2]*kerr.Error{ // in versions 10 and 11
			kerr.ProducerFenced:            {kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch},
			kerr.TransactionAbortable:      {kerr.InvalidTxnState, kerr.TransactionAbortable},
			kerr.InvalidProducerIDMapping:  {kerr.InvalidProducerIDMapping, kerr.InvalidProducerIDMapping},
			kerr.ConcurrentTransactions:    {kerr.NotEnoughReplicas, kerr.NotEnoughReplicas},
			kerr.CoordinatorLoadInProgress: {kerr.NotEnoughReplicas, kerr.NotEnoughReplicas},
			kerr.CoordinatorNotAvailable:   {kerr.NotEnoughReplicas, kerr.NotEnoughReplicas},
			kerr.NotCoordinator:            {kerr.NotEnoughReplicas, kerr.NotEnoughReplicas},
			kerr.OperationNotAttempted:     {kerr.NotEnoughReplicas, kerr.NotEnoughReplicas},
			kerr.UnknownTopicID:            {kerr.NotEnoughReplicas, kerr.NotEnoughReplicas},
		} {
			n.coordinator.set(func(context.Context, int) *kerr.Error { return said })
			expect(said.Message, transactionalRequest(10, batchAt(0)), want[0])
			expect(said.Message, transactionalRequest(11, batchAt(0)), want[1])
		}
		n.coordinator.set(nil)
		expect("two epochs", transactionalRequest(12, batchAt(0), apitest.TransactionalBatch(1, 3, 0, "v")), kerr.InvalidProducerIDMapping)
		expect("a marker", transactionalRequest(12, apitest.Marker(1, 2, true)), kerr.InvalidRecord)
		for id, want := range map[*string]*kerr.Error{
			nil: kerr.TransactionalIDAuthorizationFailed, new(""): kerr.InvalidRequest, new(strings.Repeat("x", 1<<15)): kerr.InvalidRequest,
		} {
			req := transactionalRequest(12, batchAt(0))
			req.TransactionID = id
			expect("no id, or one of a wrong length", req, want)
		}
		if guards := n.guardsOf(0); len(guards) > 0 {
			t.Errorf("%d rejected batches were proposed", len(guards))
		}

		void := func(code segment.VoidCode) {
			n.Cluster.Replica("t", 0).Decide(func(_ []byte, p *apitest.Proposal) bool {
				p.Resolve(replication.Result{}, &replication.VoidError{Void: segment.Void{Code: code}})
				return true
			})
		}
		for code, want := range map[segment.VoidCode][2]*kerr.Error{
			segment.VoidUnverified:          {kerr.NotEnoughReplicas, kerr.NotEnoughReplicas},
			segment.VoidStaleTerm:           {kerr.NotLeaderForPartition, kerr.NotLeaderForPartition},
			segment.VoidFencedEpoch:         {kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch},
			segment.VoidNotInTransaction:    {kerr.InvalidTxnState, kerr.TransactionAbortable},
			segment.VoidTooManyTransactions: {kerr.PolicyViolation, kerr.PolicyViolation},
		} {
			void(code)
			expect(code, transactionalRequest(10, batchAt(0)), want[0])
			expect(code, transactionalRequest(11, batchAt(0)), want[1])
		}
		void(segment.VoidNotInTransaction)
		expect("a plain batch in a transaction", transactionalRequest(12, apitest.Batch(1)), kerr.InvalidTxnState)
	})
}

// The coordinator responds to the second question at once, and later says no to the first.
func TestVerificationKeepsTheOrderOfTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.Topic(t, "t", 1, nil)
		n.coordinator.set(func(ctx context.Context, question int) *kerr.Error {
			if question > 0 {
				return nil
			}
			<-ctx.Done()
			return kerr.CoordinatorNotAvailable
		})
		c := n.Dial()
		defer c.Close()
		first, began := transactionalRequest(11, batchAt(0)), time.Now()
		first.TimeoutMillis = 3000
		c.Send(t, first)
		synctest.Wait()
		c.Send(t, transactionalRequest(11, batchAt(1)))
		synctest.Wait()
		if asked, proposed, slots := len(n.coordinator.asked()), len(n.guardsOf(0)), len(n.handler.processors); asked != 2 || proposed != 0 || slots != 0 {
			t.Fatalf("%d questions, %d proposals, and %d processor slots in use", asked, proposed, slots)
		}
		_, body := c.Receive(t)
		got := apitest.DecodeResponse(t, first, body).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		if took := time.Since(began); got.ErrorCode != kerr.NotEnoughReplicas.Code || took != 3*time.Second {
			t.Errorf("the first batch got code %d after %v", got.ErrorCode, took)
		}
		c.Receive(t)
		if guards := n.guardsOf(0); len(guards) != 1 || !cmp.Equal(guards[0].Refused, &replication.Refusal{Epoch: 2}) {
			t.Errorf("the second batch may overtake the first: %+v", guards)
		}
	})
}

func TestTransactionalRequestsDoNotLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := apitest.NewPipeliner(t, newPipedNode(t, 1024, lingering).Node, 2*time.Millisecond)
		for range 30 {
			p.Burst(t, 5, 100, time.Millisecond/2)
		}
		if held, _ := p.Burst(t, 5, 100, time.Millisecond/2); held == 0 {
			t.Fatal("plain requests do not linger either")
		}
		began := time.Now()
		p.Send(t, transactionalRequest(12, batchAt(0)))
		if p.Receive(t); time.Since(began) != 2*time.Millisecond {
			t.Errorf("the response took %v, more than a round", time.Since(began))
		}
	})
}

func TestRecompressedBatchStaysInItsTransaction(t *testing.T) {
	// The last batch grows by more than the budget has to spare, and is prepared a second time.
	for _, row := range []struct {
		codec string
		bytes int
	}{{"producer", 1000}, {"gzip", 1000}, {"uncompressed", 1000}, {"uncompressed", 1_000_000}} {
		synctest.Test(t, func(t *testing.T) {
			n := newPipedNode(t, 1024, nil)
			n.Topic(t, "t", 1, map[string]string{"compression.type": row.codec, "message.timestamp.type": "LogAppendTime"})
			frame := apitest.TransactionalBatch(1, 2, 0, string(make([]byte, row.bytes)))
			if row.codec == "uncompressed" {
				frame, _, _ = segment.Compress(frame, segment.CodecZstd)
			}
			if budget := n.Memory.Recompression(); row.bytes > 1000 {
				for budget.TryReserve(1 << 18) {
					defer budget.Release(1 << 18)
				}
			}
			n.coordinator.set(func(_ context.Context, question int) *kerr.Error {
				return []*kerr.Error{kerr.ProducerFenced, nil}[question]
			})
			for _, want := range []int16{kerr.InvalidProducerEpoch.Code, 0} {
				if got := n.ProduceOne(t, transactionalRequest(12, frame)); got.ErrorCode != want {
					t.Fatalf("%v: code %d, want %d", row, got.ErrorCode, want)
				}
			}
			stored := n.Cluster.Replica("t", 0).Records.Stored()
			h, err := segment.DecodeHeader(stored[0])
			apitest.Must(t, err)
			if len(stored) != 1 || len(stored[0]) == len(frame) || !h.Attributes.Transactional() || h.ProducerID != 1 || !n.guardsOf(0)[0].Transaction.Verified {
				t.Errorf("%v: %d batches, the first with the header %+v", row, len(stored), h)
			}
		})
	}
}
