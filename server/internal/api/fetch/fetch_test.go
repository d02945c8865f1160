package fetch

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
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
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
)

// Every version must decode with the generated decoder to what was meant:
// records from memory, records from a file, an error with a leader, nothing.
func TestFetchResponsesDecodeInEveryVersion(t *testing.T) {
	n := newTestNode(t, 3, map[string]string{"millrace.fetch.inflate": "never"})
	here := n.Topic(t, "here", 3, nil)
	away := n.Topic(t, "away", 1, nil, 2, 1)
	memory := n.Cluster.Replica("here", 0).Fill(apitest.Batch(1), apitest.BigBatch())
	n.Cluster.Replica("here", 1).Records.InFile(t, n.Node)
	big := segment.Build([]segment.Record{{Value: apitest.Noise(100_000)}}, segment.BuildOptions{})
	file := n.Cluster.Replica("here", 1).Fill(apitest.Batch(2), big)
	for version := int16(4); version <= 18; version++ {
		t.Run(fmt.Sprintf("v%d", version), func(t *testing.T) {
			req := apitest.FetchRequest(version, apitest.FetchTopic("here", here.ID, 0, 1, 2))
			req.Topics = append(req.Topics, *apitest.FetchTopic("away", away.ID, 0))
			resp := n.Call(t, req).(*kmsg.FetchResponse)
			if resp.ErrorCode != 0 || len(resp.Topics) != 2 || len(resp.Topics[0].Partitions) != 3 {
				t.Fatalf("%+v", resp)
			}
			if version >= 13 && resp.Topics[0].TopicID != here.ID || version < 13 && resp.Topics[0].Topic != "here" {
				t.Fatalf("topic %q %x", resp.Topics[0].Topic, resp.Topics[0].TopicID)
			}
			got := resp.Topics[0].Partitions
			if !bytes.Equal(got[0].RecordBatches, memory) || !bytes.Equal(got[1].RecordBatches, file) || len(got[2].RecordBatches) != 0 {
				t.Fatalf("record sets of %d, %d and %d bytes", len(got[0].RecordBatches), len(got[1].RecordBatches), len(got[2].RecordBatches))
			}
			if got[0].HighWatermark != 2 || got[0].LastStableOffset != 2 || got[0].ErrorCode != 0 {
				t.Fatalf("%+v", got[0])
			}
			refused := resp.Topics[1].Partitions[0]
			if refused.ErrorCode != kerr.NotLeaderForPartition.Code || refused.HighWatermark != -1 {
				t.Fatalf("%+v", refused)
			}
			if version >= 12 && (refused.CurrentLeader.LeaderID != 2 || refused.CurrentLeader.LeaderEpoch != 5) {
				t.Fatalf("leader %+v", refused.CurrentLeader)
			}
			if version >= 16 {
				want := []kmsg.FetchResponseBroker{{NodeID: 2, Host: "host2", Port: 9092}}
				if d := cmp.Diff(want, resp.Brokers, cmp.AllowUnexported(kmsg.Tags{})); d != "" {
					t.Fatal(d)
				}
			}
		})
	}
}

// TestFetchErrors checks the error code for each reason why a partition cannot be read.
func TestFetchErrors(t *testing.T) {
	n := newTestNode(t, 3, nil)
	topic := n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	for i := range 10 {
		p.Fill(apitest.Batch(i))
	}
	p.Set(func(p *apitest.Partition) { p.Records.Start, p.Records.Uncommitted = 2, 3 }) // log start 2, high watermark 7, end 10
	leader := &replication.Leadership{Leader: true, Ready: true, Term: 5}
	for _, row := range []struct {
		name   string
		offset int64
		epoch  int32
		role   *replication.Leadership
		broken error
		failed error
		want   *kerr.Error
	}{
		{name: "below the start", offset: 1, epoch: -1, role: leader, want: kerr.OffsetOutOfRange},
		{name: "negative", offset: -5, epoch: -1, role: leader, want: kerr.OffsetOutOfRange},
		{name: "above the end", offset: 11, epoch: -1, role: leader, want: kerr.OffsetOutOfRange},
		{name: "between watermark and end", offset: 8, epoch: -1, role: leader},
		{name: "at the end", offset: 10, epoch: 5, role: leader},
		{name: "old epoch", offset: 3, epoch: 4, role: leader, want: kerr.FencedLeaderEpoch},
		{name: "epoch of the future", offset: 3, epoch: 6, role: leader, want: kerr.UnknownLeaderEpoch},
		{name: "leader that is not ready", offset: 3, epoch: -1, role: &replication.Leadership{Leader: true, Term: 5}, want: kerr.NotLeaderForPartition},
		{name: "follower, out of range", offset: 99, epoch: -1, role: &replication.Leadership{Term: 5}, want: kerr.NotLeaderForPartition},
		{name: "corrupt range", offset: 3, epoch: -1, role: leader, broken: &log.CorruptionError{}, want: kerr.KafkaStorageError},
		{name: "closed", offset: 3, epoch: -1, role: leader, broken: log.ErrClosed, want: kerr.NotLeaderForPartition},
		{name: "out of its group", offset: 3, epoch: -1, role: leader, failed: errors.New("corrupt"), want: kerr.KafkaStorageError},
	} {
		t.Run(row.name, func(t *testing.T) {
			p.Role.Store(row.role)
			p.Set(func(p *apitest.Partition) { p.Records.ReadErr, p.Failed = row.broken, row.failed })
			req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0))
			req.Topics[0].Partitions[0].FetchOffset = row.offset
			req.Topics[0].Partitions[0].CurrentLeaderEpoch = row.epoch
			got := n.Call(t, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			want := int16(0)
			if row.want != nil {
				want = row.want.Code
			}
			if got.ErrorCode != want || len(got.RecordBatches) != 0 {
				t.Fatalf("code %v, %d bytes", kerr.ErrorForCode(got.ErrorCode), len(got.RecordBatches))
			}
		})
	}
}

// A fetch that a trim overtakes between its look at the log start and its read hears
// the same as one that comes later, and is no error of the broker's.
func TestFetchWhileTrimming(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	p.Fill(apitest.Batch(1))
	p.Set(func(p *apitest.Partition) {
		p.Records.ReadErr = fmt.Errorf("%w: trimmed meanwhile", log.ErrOffsetOutOfRange)
	})
	f := &request{handler: n.handler, body: apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0)), client: n.client(&network.Session{}),
		quotaBytes: 1 << 20, wanted: []*fetchPartition{{ref: routing.TopicRef{Name: "t"}, epoch: -1, maxBytes: 1 << 20}}}
	f.collect(t.Context())
	if code := f.results[0].code; code != kerr.OffsetOutOfRange.Code || n.Log() != "" {
		t.Errorf("code %v, log %q", kerr.ErrorForCode(code), n.Log())
	}
}

// Never a byte above the high watermark.
func TestFetchStopsAtTheHighWatermark(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	want := p.Fill(apitest.Batch(1), apitest.Batch(2))
	p.Fill(apitest.Batch(3))
	p.Set(func(p *apitest.Partition) { p.Records.Uncommitted = 1 })
	got := n.Call(t, apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if !bytes.Equal(got.RecordBatches, want) || got.HighWatermark != 2 {
		t.Fatalf("%d bytes, watermark %d", len(got.RecordBatches), got.HighWatermark)
	}
}

// Limits are kept, but the first partition that has anything gets one batch
// (KIP-74).
func TestFetchLimits(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 3, nil)
	one := segment.Build([]segment.Record{{Value: apitest.Noise(1000)}}, segment.BuildOptions{})
	size := int64(len(one))
	for number := range int32(3) {
		for range 4 {
			n.Cluster.Replica("t", number).Fill(append([]byte(nil), one...))
		}
	}
	for _, row := range []struct {
		name           string
		max, partition int32
		want           [3]int64 // batches
	}{
		{"a byte", 1, 1, [3]int64{1, 0, 0}},
		{"a byte each", 1 << 20, 1, [3]int64{1, 0, 0}},
		{"two batches each", 1 << 20, int32(2*size + 10), [3]int64{2, 2, 2}},
		{"five in all", int32(5*size + 10), 1 << 20, [3]int64{4, 1, 0}},
		{"all", 1 << 20, 1 << 20, [3]int64{4, 4, 4}},
	} {
		t.Run(row.name, func(t *testing.T) {
			req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0, 1, 2))
			req.MaxBytes = row.max
			for i := range req.Topics[0].Partitions {
				req.Topics[0].Partitions[i].PartitionMaxBytes = row.partition
			}
			var got [3]int64
			for i, p := range n.Call(t, req).(*kmsg.FetchResponse).Topics[0].Partitions {
				got[i] = int64(len(p.RecordBatches)) / size
			}
			if got != row.want {
				t.Fatalf("batches %v, want %v", got, row.want)
			}
		})
	}
}

// A fetch waits for the high watermark of any of its partitions, for a change of
// leadership, and no longer than it was told.
func TestFetchWaits(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 2, nil)
	wait := func(d time.Duration) (*apitest.Client, *kmsg.FetchRequest) {
		req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0, 1))
		req.MaxWaitMillis = int32(d.Milliseconds())
		c := apitest.Dial(t, n.Addr)
		c.Send(t, req)
		return c, req
	}
	began := time.Now()
	c, _ := wait(50 * time.Millisecond)
	c.Receive(t)
	c.Close()
	if took := time.Since(began); took < 50*time.Millisecond {
		t.Fatalf("an empty answer after %s", took)
	}
	p := n.Cluster.Replica("t", 1)
	subscribed := p.Records.Watched

	c, req := wait(time.Minute)
	defer c.Close()
	apitest.Eventually(t, "the fetch waits", subscribed)
	p.Fill(apitest.Batch(1))
	_, body := c.Receive(t)
	resp := apitest.DecodeResponse(t, req, body).(*kmsg.FetchResponse)
	if len(resp.Topics[0].Partitions[1].RecordBatches) == 0 {
		t.Fatal("woken without records")
	}
	apitest.Eventually(t, "the subscription ends", func() bool { return !subscribed() })

	req.Topics[0].Partitions[1].FetchOffset = 1
	c.Send(t, req)
	apitest.Eventually(t, "the fetch waits", subscribed)
	p.Role.Store(&replication.Leadership{Term: 6})
	n.Cluster.Notify()
	_, body = c.Receive(t)
	resp = apitest.DecodeResponse(t, req, body).(*kmsg.FetchResponse)
	if got := resp.Topics[0].Partitions[1].ErrorCode; got != kerr.NotLeaderForPartition.Code {
		t.Fatalf("after the leadership was lost: code %d", got)
	}
}

func TestFetchSeesRecordsThatArriveBeforeItSubscribes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.Topic(t, "t", 2, nil)
		records := n.Cluster.Replica("t", 1).Records
		records.OnSubscribe = func() { records.Append(apitest.Batch(1), 1) }
		request, began := apitest.FetchAll("t", 2), time.Now()
		request.MinBytes, request.MaxWaitMillis = 1, 1000
		got := n.Dial().Request(t, request).(*kmsg.FetchResponse).Topics[0].Partitions[1].RecordBatches
		if len(got) == 0 || time.Since(began) > 0 {
			t.Errorf("%d bytes after %v", len(got), time.Since(began))
		}
	})
}

// A client that goes away ends its long poll.
func TestFetchEndsWithItsConnection(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, nil)
	req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0))
	req.MaxWaitMillis = 60_000
	c := apitest.Dial(t, n.Addr)
	c.Send(t, req)
	records := n.Cluster.Replica("t", 0).Records
	apitest.Eventually(t, "the fetch waits", records.Watched)
	c.Close()
	apitest.Eventually(t, "the connection ends", func() bool { return n.Listener.Connections() == 0 })
}

// The records of a catch-up read go out by sendfile, every byte as it is stored.
func TestRecordsAreSentFromTheFile(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.fetch.inflate": "never"})
	topic := n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	p.Records.InFile(t, n.Node)
	var want []byte
	for i := range 40 {
		want = append(want, p.Fill(segment.Build([]segment.Record{{Value: apitest.Noise(90_000 + i)}}, segment.BuildOptions{}))...)
	}
	req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0))
	req.Topics[0].Partitions[0].PartitionMaxBytes = 50 << 20
	req.MinBytes = int32(len(want)) // more than a portion
	got := n.Call(t, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if !bytes.Equal(got.RecordBatches, want) {
		t.Fatalf("%d bytes, want %d", len(got.RecordBatches), len(want))
	}
	sent, copied := n.Listener.Stats().SendfileBytes, n.Listener.Stats().CopiedBytes
	if runtime.GOOS == "linux" && (sent != int64(len(want)) || copied != 0) {
		t.Fatalf("%d bytes by sendfile, %d copied", sent, copied)
	}
}

// The broker's limit for a partition gives way to fetch.min.bytes and to a batch that is larger.
func TestFetchPortion(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.fetch.partition.max.bytes": "2500"})
	n.Topic(t, "t", 2, nil)
	small, large := len(apitest.ZeroBatch(1000)), len(apitest.ZeroBatch(9000))
	for range 10 {
		n.Cluster.Replica("t", 0).Fill(apitest.ZeroBatch(1000))
	}
	n.Cluster.Replica("t", 1).Fill(apitest.ZeroBatch(9000))
	for minBytes, want := range map[int32]int{1: 2 * small, 4000: 6 * small} {
		request := apitest.FetchRequest(12, apitest.FetchTopic("t", segment.TopicID{}, 0, 1))
		request.MinBytes = minBytes
		got := n.Call(t, request).(*kmsg.FetchResponse).Topics[0].Partitions
		if first, second := len(got[0].RecordBatches), len(got[1].RecordBatches); first != want || second != large {
			t.Errorf("at least %d bytes: got %d and %d, want %d and %d", minBytes, first, second, want, large)
		}
	}
}

// A stopping broker keeps long polls waiting until it has transferred its leaderships. Otherwise
// clients whose partitions have not moved would fetch in a busy loop.
func TestStoppingBrokerHoldsFetches(t *testing.T) {
	const patience = 300 * time.Millisecond
	for _, draining := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := newQuietNode(t)
			topic := n.Cluster.LeaderlessTopic(1, 0)
			want := patience
			if n.Stop(); draining {
				n.Drain()
				want = 0
			}
			req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0))
			req.MaxWaitMillis, req.MinBytes = int32(patience.Milliseconds()), 1
			begin := time.Now()
			if _, err := n.handler.Handle(t.Context(), &network.Request{Body: req, Received: begin}, n.client(&network.Session{})); err != nil {
				t.Error(err)
			}
			if took := time.Since(begin); took != want {
				t.Errorf("draining %t: answered after %s, not %s", draining, took, want)
			}
		})
	}
}

// A stopping broker redirects a consumer for all its partitions in one response, unless one of them
// does not move in time.
func TestStoppingBrokerRedirectsAConsumerOnce(t *testing.T) {
	for goes, want := range map[time.Duration]time.Duration{4*transferPoll + 1: 5 * transferPoll, time.Minute: transferWait} {
		synctest.Test(t, func(t *testing.T) {
			n := newQuietNode(t)
			topic := n.Cluster.LeaderlessTopic(2, 0)
			handOver := func(number int32) {
				n.Cluster.Replica("t", number).Role.Store(&replication.Leadership{})
				n.Cluster.Lead("t", number, replication.LeaderInfo{Node: 2, Term: 6})
			}
			n.Stop()
			handOver(0)
			defer time.AfterFunc(goes, func() { handOver(1) }).Stop()
			req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0, 1))
			req.MaxWaitMillis = 5000
			begin := time.Now()
			if _, err := n.handler.Handle(t.Context(), &network.Request{Body: req, Received: begin}, n.client(&network.Session{})); err != nil {
				t.Error(err)
			}
			if took := time.Since(begin); took != want {
				t.Errorf("the second goes after %s: answered after %s, not %s", goes, took, want)
			}
		})
	}
}

// A fetch with a MinBytes of 0 gets its response at once.
func TestFetchOfNoMinimumDoesNotWait(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, nil)
	req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0))
	req.MaxWaitMillis, req.MinBytes = 60_000, 0 // longer than the client's deadline
	n.Call(t, req)
}
