package api

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
)

// A client that asks while a partition is leaderless gets the next leader, not an error.
func TestResponsesWaitForTheNextLeader(t *testing.T) {
	next := replication.LeaderInfo{Node: 2, Term: 6}
	for _, row := range []struct {
		name string
		ask  func(t *testing.T, n *testNode) (leader, epoch int32)
	}{
		{"produce", func(t *testing.T, n *testNode) (leader, epoch int32) {
			got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, apitest.Batch(0)))
			if got.ErrorCode != kerr.NotLeaderForPartition.Code {
				t.Errorf("code %d", got.ErrorCode)
			}
			return got.CurrentLeader.LeaderID, got.CurrentLeader.LeaderEpoch
		}},
		{"fetch", func(t *testing.T, n *testNode) (leader, epoch int32) {
			req := kmsg.NewPtrFetchRequest()
			req.SetVersion(12)
			req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 10_000, 1, 1<<20, -1
			ft, fp := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
			ft.Topic, fp.PartitionMaxBytes = "t", 1<<20
			ft.Partitions = append(ft.Partitions, fp)
			req.Topics = append(req.Topics, ft)
			got := n.Call(t, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			return got.CurrentLeader.LeaderID, got.CurrentLeader.LeaderEpoch
		}},
		{"metadata", func(t *testing.T, n *testNode) (leader, epoch int32) {
			req := kmsg.NewPtrMetadataRequest()
			req.SetVersion(12)
			got := n.Call(t, req).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
			return got.Leader, got.LeaderEpoch
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, apitest.Options{Brokers: 3}, nil)
				n.ListenOnPipes(t, n.listener, 0)
				n.Cluster.LeaderlessTopic(0, 1)
				time.AfterFunc(routing.LeaderWait/2, func() { n.Cluster.Lead("t", 0, next) })
				if leader, epoch := row.ask(t, n); leader != 2 || epoch != 6 {
					t.Errorf("got leader %d in term %d", leader, epoch)
				}
			})
		})
	}
}

// A response with an acknowledgment or records is sent at once, even if another of its partitions
// is leaderless. A rejection waits no longer than the request's timeout.
func TestLeaderlessPartitionDelaysNothingElse(t *testing.T) {
	const patience = 300 * time.Millisecond // of the client
	for name, ask := range map[string]func(t *testing.T, topic *metadata.Topic) kmsg.Request{
		"produce": func(t *testing.T, topic *metadata.Topic) kmsg.Request {
			// Of a codec without channels, since others use the encoders of a bubble after it.
			sent, _, err := segment.Compress(apitest.BigBatch(), segment.CodecSnappy)
			if err != nil {
				t.Fatal(err)
			}
			req := apitest.ProduceRequest("t", 0, sent)
			for number := int32(1); int(number) < len(topic.Partitions); number++ {
				req.Topics = append(req.Topics, apitest.ProduceRequest("t", number, sent).Topics...)
			}
			req.TimeoutMillis = int32(patience.Milliseconds())
			return req
		},
		"fetch": func(t *testing.T, topic *metadata.Topic) kmsg.Request {
			req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0))
			for number := int32(1); int(number) < len(topic.Partitions); number++ {
				req.Topics = append(req.Topics, *apitest.FetchTopic("t", topic.ID, number))
			}
			req.MaxWaitMillis = int32(patience.Milliseconds())
			return req
		},
	} {
		for row, want := range []time.Duration{patience, 0, patience} {
			led, leaving := min(row, 1), row == 2
			t.Run(fmt.Sprintf("%s, %d led here, leaving %v", name, led, leaving), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newQuietNode(t)
					topic := n.Cluster.LeaderlessTopic(led, 2)
					if leaving { // redirecting the client then comes first
						n.Stop()
					}
					if led > 0 {
						n.Cluster.Replica("t", 0).Fill(apitest.Batch(1))
					}
					begin := time.Now()
					n.handle(t, &network.Session{}, ask(t, topic))
					if took := time.Since(begin); took != want {
						t.Errorf("answered after %s, not %s", took, want)
					}
				})
			})
		}
	}
}

// A Metadata response does not wait for a leader while more requests of its connection wait.
func TestMetadataDelaysNoOtherRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newQuietNode(t)
		n.Cluster.LeaderlessTopic(0, 1)
		begin := time.Now()
		sent := func() bool { return time.Since(begin) >= 50*time.Millisecond }
		n.handle(t, &network.Session{Backlogged: sent}, kmsg.NewPtrMetadataRequest())
		if took := time.Since(begin); took != 50*time.Millisecond {
			t.Errorf("answered after %s, not when the next request came", took)
		}
	})
}
