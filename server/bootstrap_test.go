package server

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/configs"
)

// unregisteredNode is a single broker whose port has opened before it has registered.
func unregisteredNode(t *testing.T) (*node, *fakeCluster) {
	settings, err := configs.NewBroker(nil)
	if err != nil {
		t.Fatal(err)
	}
	c := newFakeCluster(t, 0)
	n := newNode(c, settings, slog.New(slog.DiscardHandler))
	n.stopping, n.draining = context.Background(), context.Background()
	return n, c
}

func handleDirectly(t *testing.T, n *node, req kmsg.Request) kmsg.Response {
	resp, err := lookup(n.apis, req.Key()).handle(t.Context(), n, newRequest(req))
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

func TestFirstRequestsWaitForTheBroker(t *testing.T) {
	for _, row := range []struct {
		req    kmsg.Request
		served func(kmsg.Response) bool
	}{
		{creationOf("t", 1, -1), func(r kmsg.Response) bool { code, _ := outcomeOf(r); return code == 0 }},
		{automaticCreationOf("t"), func(r kmsg.Response) bool { code, _ := outcomeOf(r); return code == 0 }},
		{&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}, func(r kmsg.Response) bool { return r.(*kmsg.FindCoordinatorResponse).ErrorCode == 0 }},
		{&kmsg.MetadataRequest{}, func(r kmsg.Response) bool { return len(r.(*kmsg.MetadataResponse).Brokers) == 1 }},
		{&kmsg.DescribeClusterRequest{}, func(r kmsg.Response) bool { return len(r.(*kmsg.DescribeClusterResponse).Brokers) == 1 }},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, c := unregisteredNode(t)
			time.AfterFunc(time.Second, func() {
				c.mustChange(&metadata.RegisterBroker{Node: 1, Incarnation: 1, Session: 1, Start: 1, RPCAddress: "host:1", KafkaAddress: "host:2"})
			})
			if resp := handleDirectly(t, n, row.req); !row.served(resp) {
				t.Errorf("%T: %+v", row.req, resp)
			}
		})
	}
}

func TestWaitsForABootstrapAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := unregisteredNode(t)
		began := time.Now()
		code, _ := outcomeOf(handleDirectly(t, n, creationOf("t", 1, -1)))
		if took := time.Since(began); code != kerr.LeaderNotAvailable.Code || took != 54*time.Second {
			t.Errorf("CreateTopics with a time-out of a minute: code %d after %v", code, took)
		}
		began = time.Now()
		for range 5 {
			handleDirectly(t, n, &kmsg.MetadataRequest{})
		}
		if took := time.Since(began); took > brokersWait {
			t.Errorf("five Metadata requests took %v", took)
		}
	})
}
