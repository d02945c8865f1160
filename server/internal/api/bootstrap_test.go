package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestFirstRequestsWaitForTheBroker(t *testing.T) {
	for _, row := range []struct {
		req    kmsg.Request
		served func(kmsg.Response) bool
	}{
		{apitest.CreationOf("t", 1, -1), func(r kmsg.Response) bool { code, _ := apitest.OutcomeOf(r); return code == 0 }},
		{apitest.AutomaticCreationOf("t"), func(r kmsg.Response) bool { code, _ := apitest.OutcomeOf(r); return code == 0 }},
		{&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}, func(r kmsg.Response) bool { return r.(*kmsg.FindCoordinatorResponse).ErrorCode == 0 }},
		{&kmsg.MetadataRequest{}, func(r kmsg.Response) bool { return len(r.(*kmsg.MetadataResponse).Brokers) == 1 }},
		{&kmsg.DescribeClusterRequest{}, func(r kmsg.Response) bool { return len(r.(*kmsg.DescribeClusterResponse).Brokers) == 1 }},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := unregisteredNode(t)
			time.AfterFunc(time.Second, func() {
				n.Cluster.MustChange(&metadata.RegisterBroker{Node: 1, Incarnation: 1, Session: 1, Start: 1, RPCAddress: "host:1", KafkaAddress: "host:2", Version: metadata.CurrentVersion("")})
			})
			if resp := n.Call(t, row.req); !row.served(resp) {
				t.Errorf("%T: %+v", row.req, resp)
			}
		})
	}
}

func TestWaitsForABootstrapAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := unregisteredNode(t)
		began := time.Now()
		code, _ := apitest.OutcomeOf(n.Call(t, apitest.CreationOf("t", 1, -1)))
		if took := time.Since(began); code != kerr.LeaderNotAvailable.Code || took != 54*time.Second {
			t.Errorf("CreateTopics with a time-out of a minute: code %d after %v", code, took)
		}
		began = time.Now()
		for range 5 {
			n.Call(t, &kmsg.MetadataRequest{})
		}
		if took := time.Since(began); took > brokersWait {
			t.Errorf("five Metadata requests took %v", took)
		}
	})
}

// unregisteredNode is a single broker whose port has opened before it has registered.
func unregisteredNode(t *testing.T) *testNode {
	n := newNode(t, apitest.Options{Brokers: 0}, nil)
	n.ListenOnPipes(t, n.listener, 0)
	return n
}
