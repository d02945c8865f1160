package api

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// listenerNode is broker 1 of 2, with those listeners. Clients arrive at the one named via. Broker
// 2 has published the listeners theirs, each NAME or NAME:PROTOCOL, and leads the topic t.
func listenerNode(t *testing.T, own, via, theirs string) *testNode {
	n := newNode(t, apitest.Options{Brokers: 2, Advertised: "own:1", Listeners: strings.Fields(own)}, nil)
	published := &metadata.SetListeners{Node: 2}
	for entry := range strings.FieldsSeq(theirs) {
		name, protocol, _ := strings.Cut(entry+":PLAINTEXT", ":")
		protocol, _, _ = strings.Cut(protocol, ":")
		published.Listeners = append(published.Listeners, metadata.Listener{Name: name, Protocol: protocol, Address: name + ":2"})
	}
	if theirs != "" {
		n.Cluster.MustChange(published)
	}
	n.Topic(t, "t", 1, nil, 2)
	n.Topic(t, offsetsTopic, 1, nil, 2)
	n.listener.Name = via
	n.ListenOnPipes(t, n.listener, 0)
	return n
}

// Every response that names another broker gives its address for the client's listener, or none.
func TestRoutingByListener(t *testing.T) {
	for _, row := range []struct {
		own, via, theirs, want string
	}{
		{"IN OUT", "IN", "IN OUT", "IN"},
		{"IN OUT", "OUT", "IN OUT", "OUT"},
		{"IN OUT", "IN", "OUT IN", "IN"},
		{"IN OUT", "OUT", "IN", ""},
		{"IN OUT", "IN", "OUT", ""},
		{"IN OUT", "IN", "A B", ""},
		// A rolling restart that adds a listener, and may rename the old one.
		{"PLAINTEXT NEW", "PLAINTEXT", "", "host2"},
		{"PLAINTEXT NEW", "NEW", "", ""},
		{"IN OUT", "IN", "", "host2"},
		{"PLAINTEXT", "PLAINTEXT", "IN OUT", "IN"},
		{"PLAINTEXT", "PLAINTEXT", "SASL_SSL:SASL_SSL", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := listenerNode(t, row.own, row.via, row.theirs)
			c, got := n.Dial(), map[string]string{}
			note := func(api string, node int32, host string) {
				if node == 2 {
					got[api] = host
				}
			}
			for _, b := range c.Request(t, &kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse).Brokers {
				note("Metadata", b.NodeID, b.Host)
			}
			for _, b := range c.Request(t, &kmsg.DescribeClusterRequest{}).(*kmsg.DescribeClusterResponse).Brokers {
				note("DescribeCluster", b.NodeID, b.Host)
			}
			coordinator := c.Request(t, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"}).(*kmsg.FindCoordinatorResponse)
			note("FindCoordinator", coordinator.NodeID, coordinator.Host)
			produce := apitest.ProduceRequest("t", 0, apitest.Batch(1))
			produce.Version = 10
			for _, b := range c.Request(t, produce).(*kmsg.ProduceResponse).Brokers {
				note("Produce", b.NodeID, b.Host)
			}
			topic, _ := n.Cluster.View().TopicNamed("t")
			for _, b := range c.Request(t, apitest.FetchRequest(16, apitest.FetchTopic("t", topic.ID, 0))).(*kmsg.FetchResponse).Brokers {
				note("Fetch", b.NodeID, b.Host)
			}
			for _, api := range []string{"Metadata", "DescribeCluster", "FindCoordinator", "Produce", "Fetch"} {
				if host, named := got[api]; host != row.want || named != (row.want != "") {
					t.Errorf("%+v: %s gives %q", row, api, host)
				}
			}
			if gaps := n.Router.Gaps(n.Cluster.View()); row.want == "" && !strings.Contains(fmt.Sprint(gaps), row.via) {
				t.Errorf("%+v: the gaps are %v", row, gaps)
			}
		})
	}
}

func TestLeaderWithoutTheListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := listenerNode(t, "IN OUT", "OUT", "IN")
		c := n.Dial()
		for version, want := range map[int16]*kerr.Error{5: kerr.LeaderNotAvailable, 6: kerr.ListenerNotFound} {
			resp := c.Request(t, &kmsg.MetadataRequest{Version: version, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}).(*kmsg.MetadataResponse)
			if p := resp.Topics[0].Partitions[0]; p.ErrorCode != want.Code || p.Leader != -1 {
				t.Errorf("version %d: %+v", version, p)
			}
		}
		page := c.Request(t, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1}).(*kmsg.DescribeTopicPartitionsResponse)
		if p := page.Topics[0].Partitions[0]; p.LeaderID != -1 {
			t.Errorf("DescribeTopicPartitions: %+v", p)
		}
		coordinator := c.Request(t, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"}).(*kmsg.FindCoordinatorResponse)
		if says := apitest.Text(coordinator.ErrorMessage); coordinator.ErrorCode != kerr.CoordinatorNotAvailable.Code || !strings.Contains(says, "broker 2, has no listener OUT") {
			t.Errorf("FindCoordinator: %d, %s", coordinator.ErrorCode, says)
		}
		if n.Logged("lack its listener") != 1 {
			t.Errorf("the log says:\n%s", n.Log())
		}
	})
}
