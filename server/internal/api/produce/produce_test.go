package produce

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// The groups' committed offsets are written by their coordinators alone.
func TestClientsDoNotWriteToInternalTopics(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, apitest.OffsetsTopic, 1, nil)
	frame := segment.Build([]segment.Record{{Key: []byte("k"), Value: []byte("v")}}, segment.BuildOptions{})
	got := n.Call(t, apitest.ProduceRequest(apitest.OffsetsTopic, 0, frame)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	if got.ErrorCode != kerr.InvalidTopicException.Code {
		t.Fatalf("code %d, offset %d", got.ErrorCode, got.BaseOffset)
	}
}

// idempotentBatch has a producer.
func idempotentBatch(id int64, sequence int32) []byte {
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Value: []byte("v")}},
		segment.BuildOptions{Producer: &segment.Producer{ID: id, Epoch: 0, Sequence: sequence}})
}

// TestProduceOutcomes checks the error code for each outcome of a proposal. A client gets a
// definite code only if the record will never be read (fault K1).
func TestProduceOutcomes(t *testing.T) {
	void := func(code segment.VoidCode) error {
		return &replication.VoidError{Void: segment.Void{Code: code}}
	}
	for _, row := range []struct {
		name string
		err  error
		want *kerr.Error
	}{
		{"committed", nil, nil},
		{"not leader", replication.ErrNotLeader, kerr.NotLeaderForPartition},
		{"closed before it was appended", replication.ErrClosed, kerr.NotLeaderForPartition},
		{"unknown", fmt.Errorf("apply: %w", replication.ErrUnknownOutcome), kerr.RequestTimedOut},
		{"anything else", errors.New("something"), kerr.RequestTimedOut},
		{"context ended", context.Canceled, kerr.RequestTimedOut},
		{"no space", vfs.ErrNoSpace, kerr.KafkaStorageError},
		{"sequence gap", void(segment.VoidOutOfOrderSequence), kerr.OutOfOrderSequenceNumber},
		{"sequence gap after refusals", void(segment.VoidNotLeader), kerr.NotLeaderForPartition},
		{"fenced", void(segment.VoidFencedEpoch), kerr.InvalidProducerEpoch},
		{"stale term", void(segment.VoidStaleTerm), kerr.NotLeaderForPartition},
		{"old duplicate", void(segment.VoidDuplicateTooOld), kerr.DuplicateSequenceNumber},
	} {
		t.Run(row.name, func(t *testing.T) {
			n := newTestNode(t, 1, nil)
			n.Topic(t, "t", 1, nil)
			n.Cluster.Replica("t", 0).Decide(func(_ []byte, p *apitest.Proposal) bool {
				p.Resolve(apitest.OKResult(41), row.err)
				return true
			})
			got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, idempotentBatch(7, 5)))
			if row.want == nil {
				if got.ErrorCode != 0 || got.BaseOffset != 41 || got.LogStartOffset != 0 {
					t.Fatalf("%+v", got)
				}
				return
			}
			if got.ErrorCode != row.want.Code || got.BaseOffset != -1 {
				t.Fatalf("code %v, base offset %d", kerr.ErrorForCode(got.ErrorCode), got.BaseOffset)
			}
		})
	}
}

// What is wrong with a request or its target, before anything is proposed.
func TestProduceRejections(t *testing.T) {
	n := newTestNode(t, 3, map[string]string{"message.max.bytes": "2000"})
	n.Topic(t, "t", 1, nil)
	n.Topic(t, "elsewhere", 1, nil, 2, 3)
	n.Topic(t, "follower", 1, nil, 2, 1)
	n.Topic(t, "compacted", 1, map[string]string{"cleanup.policy": "compact"})
	n.Topic(t, "safe", 1, map[string]string{"min.insync.replicas": "3"}, 1, 2, 3)
	n.Cluster.Replica("safe", 0).InSyncCount.Store(2)
	corrupt := apitest.Batch(1)
	corrupt[len(corrupt)-1] ^= 1
	old := segment.Build([]segment.Record{{Timestamp: time.Now().Add(2 * time.Hour).UnixMilli(), Value: []byte("v")}}, segment.BuildOptions{})
	keyless := segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Value: []byte("v")}}, segment.BuildOptions{})
	random := segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Value: apitest.Noise(3000)}}, segment.BuildOptions{})
	change := func(req *kmsg.ProduceRequest, f func(*kmsg.ProduceRequest)) *kmsg.ProduceRequest { f(req); return req }
	for _, row := range []struct {
		name string
		req  *kmsg.ProduceRequest
		want *kerr.Error
	}{
		{"unknown topic", apitest.ProduceRequest("nope", 0, apitest.Batch(1)), kerr.UnknownTopicOrPartition},
		{"unknown partition", apitest.ProduceRequest("t", 9, apitest.Batch(1)), kerr.UnknownTopicOrPartition},
		{"negative partition", apitest.ProduceRequest("t", -1, apitest.Batch(1)), kerr.UnknownTopicOrPartition},
		{"unknown topic id", change(apitest.ProduceRequest("t", 0, apitest.Batch(1)), func(r *kmsg.ProduceRequest) {
			r.SetVersion(13)
			r.Topics[0].TopicID = segment.NewTopicID()
		}), kerr.UnknownTopicID},
		{"no replica here", apitest.ProduceRequest("elsewhere", 0, apitest.Batch(1)), kerr.NotLeaderForPartition},
		{"follower", apitest.ProduceRequest("follower", 0, apitest.Batch(1)), kerr.NotLeaderForPartition},
		{"acks of 2", change(apitest.ProduceRequest("t", 0, apitest.Batch(1)), func(r *kmsg.ProduceRequest) { r.Acks = 2 }), kerr.InvalidRequiredAcks},
		{"truncated", apitest.ProduceRequest("t", 0, apitest.Batch(1)[:70]), kerr.InvalidRecord},
		{"marker", apitest.ProduceRequest("t", 0, apitest.Marker(1, 0, true)), kerr.InvalidRecord},
		{"null records", apitest.ProduceRequest("t", 0, nil), kerr.InvalidRecord},
		{"corrupt", apitest.ProduceRequest("t", 0, corrupt), kerr.CorruptMessage},
		{"two batches", apitest.ProduceRequest("t", 0, append(apitest.Batch(1), apitest.Batch(2)...)), kerr.InvalidRecord},
		{"too large", apitest.ProduceRequest("t", 0, random), kerr.MessageTooLarge},
		{"from the future", apitest.ProduceRequest("t", 0, old), kerr.InvalidTimestamp},
		{"no key in a compacted topic", apitest.ProduceRequest("compacted", 0, keyless), kerr.InvalidRecord},
		{"too few in sync", apitest.ProduceRequest("safe", 0, apitest.Batch(1)), kerr.NotEnoughReplicas},
	} {
		t.Run(row.name, func(t *testing.T) {
			got := n.ProduceOne(t, row.req)
			if got.ErrorCode != row.want.Code || got.BaseOffset != -1 {
				t.Fatalf("code %v, want %v (%s)", kerr.ErrorForCode(got.ErrorCode), row.want.Message, apitest.Text(got.ErrorMessage))
			}
		})
	}
	n.Cluster.Replica("t", 0).Set(func(p *apitest.Partition) {
		if len(p.Frames) > 0 {
			t.Errorf("%d refused batches were proposed", len(p.Frames))
		}
	})
	// Two batches for one partition in one request: the first stands.
	resp := n.Call(t, apitest.ProduceRequest("t", 0, apitest.Batch(1), apitest.Batch(2))).(*kmsg.ProduceResponse)
	if a, b := resp.Topics[0].Partitions[0], resp.Topics[0].Partitions[1]; a.ErrorCode != 0 || b.ErrorCode != kerr.InvalidRecord.Code {
		t.Fatalf("codes %d and %d", a.ErrorCode, b.ErrorCode)
	}
}

// A rejection for want of leadership names the leader and its address (KIP-951).
func TestProduceNamesTheLeader(t *testing.T) {
	n := newTestNode(t, 3, nil)
	n.Topic(t, "t", 1, nil, 2, 1)
	resp := n.Call(t, apitest.ProduceRequest("t", 0, apitest.Batch(1))).(*kmsg.ProduceResponse)
	p := resp.Topics[0].Partitions[0]
	if p.CurrentLeader.LeaderID != 2 || p.CurrentLeader.LeaderEpoch != 5 {
		t.Fatalf("%+v", p.CurrentLeader)
	}
	want := []kmsg.ProduceResponseBroker{{NodeID: 2, Host: "host2", Port: 9092}}
	if d := cmp.Diff(want, resp.Brokers, cmp.AllowUnexported(kmsg.Tags{})); d != "" {
		t.Fatal(d)
	}
}

// Only the first batch for a partition counts. To compare each with all before it would take most of a
// minute here, which neither the end of the connection nor a stop cuts short.
func TestManyBatchesForOnePartition(t *testing.T) {
	const many = 100_000
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	req := apitest.ProduceRequest("nope", 0, make([][]byte, many)...)
	req.Topics = append(req.Topics, apitest.ProduceRequest("t", 0, append([][]byte{apitest.Batch(1), apitest.Batch(1)}, make([][]byte, many)...)...).Topics...)
	got := n.Call(t, req).(*kmsg.ProduceResponse).Topics[1].Partitions
	if got[0].ErrorCode != 0 || got[1].ErrorCode != kerr.InvalidRecord.Code {
		t.Fatalf("codes %d and %d", got[0].ErrorCode, got[1].ErrorCode)
	}
}

// The client's timeout ends the wait, not the write: the outcome is unknown.
func TestProduceTimesOut(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	n.Cluster.Replica("t", 0).Decide(func([]byte, *apitest.Proposal) bool { return true }) // never resolved
	req := apitest.ProduceRequest("t", 0, apitest.Batch(1))
	req.TimeoutMillis = 1
	began := time.Now()
	if got := n.ProduceOne(t, req); got.ErrorCode != kerr.RequestTimedOut.Code {
		t.Fatalf("code %d", got.ErrorCode)
	}
	if took := time.Since(began); took > 5*time.Second {
		t.Fatalf("took %s", took)
	}
}

// Batches of one connection reach each partition in the order they were sent,
// however long the preparation of each takes.
func TestOrderOfAConnectionIsKept(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 2, nil)
	c := apitest.Dial(t, n.Addr)
	defer c.Close()
	const count = 60
	for i := range count {
		value := fmt.Sprintf("%04d", i)
		if i%5 == 0 {
			value += strings.Repeat("slow to compress ", 20_000)
		}
		batch := segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}}, segment.BuildOptions{})
		c.Send(t, apitest.ProduceRequest("t", int32(i%2), batch))
	}
	for range count {
		c.Receive(t)
	}
	for number := range int32(2) {
		last := -1
		for _, frame := range n.Cluster.Replica("t", number).Records.Stored() {
			records, err := segment.Records(frame, 10<<20)
			if err != nil {
				t.Fatal(err)
			}
			var i int
			if _, err := fmt.Sscanf(string(records[0].Value[:4]), "%d", &i); err != nil || i <= last {
				t.Fatalf("partition %d: %d after %d (%v)", number, i, last, err)
			}
			last = i
		}
	}
}

// The partitions of a large request are prepared in parallel, and the response keeps their order.
func TestManyPartitionsInOneRequest(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 40, nil)
	req := apitest.ProduceRequest("t", 0)
	for i := range int32(40) {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = i, apitest.BigBatch()
		if i == 13 {
			p.Records[70] ^= 1
		}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	for i, p := range n.Call(t, req).(*kmsg.ProduceResponse).Topics[0].Partitions {
		want := int16(0)
		if i == 13 {
			want = kerr.CorruptMessage.Code
		}
		if p.Partition != int32(i) || p.ErrorCode != want {
			t.Fatalf("place %d: partition %d, code %d", i, p.Partition, p.ErrorCode)
		}
	}
}
