package api

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/http/monitoring"
)

func TestMetadata(t *testing.T) {
	n := newTestNode(t, 3, nil)
	here := n.Topic(t, "here", 2, nil, 1, 2, 3)
	away := n.Topic(t, "away", 1, nil, 3)
	n.Cluster.Mu.Lock()
	n.Cluster.Up[2] = false
	n.Cluster.Leaders[apitest.PartitionName(away.ID, 0)] = replication.LeaderInfo{Node: replication.NoLeader, Term: 9}
	n.Cluster.Mu.Unlock()
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(12)
	resp := n.Call(t, req).(*kmsg.MetadataResponse)
	if *resp.ClusterID != "test-cluster" || resp.ControllerID != 1 || len(resp.Brokers) != 2 || len(resp.Topics) != 2 {
		t.Fatalf("%+v", resp)
	}
	// This broker's own entry is the address at which the connection arrived.
	host, port, _ := net.SplitHostPort(n.Addr)
	if b := resp.Brokers[0]; b.NodeID != 1 || b.Host != host || strconv.Itoa(int(b.Port)) != port {
		t.Fatalf("own entry %+v", b)
	}
	if b := resp.Brokers[1]; b.NodeID != 3 || b.Host != "host3" || b.Port != 9092 { // 2 is dead
		t.Fatalf("other entry %+v", b)
	}
	if p := resp.Topics[0].Partitions[0]; p.ErrorCode != kerr.LeaderNotAvailable.Code || p.Leader != -1 {
		t.Fatalf("without a leader: %+v", p)
	}
	got := resp.Topics[1]
	if *got.Topic != "here" || got.TopicID != here.ID || got.Partitions[1].Leader != 1 || got.Partitions[1].LeaderEpoch != 5 {
		t.Fatalf("%+v", got)
	}
	if d := cmp.Diff([]int32{2}, got.Partitions[0].OfflineReplicas); d != "" {
		t.Fatal(d)
	}
	if d := cmp.Diff([]int32{1, 2, 3}, got.Partitions[0].Replicas); d != "" {
		t.Fatal(d)
	}
	// A broker that misses most of the others may be the one that is cut off.
	n.Cluster.Mu.Lock()
	n.Cluster.Up[3] = false
	n.Cluster.Mu.Unlock()
	if resp := n.Call(t, req).(*kmsg.MetadataResponse); len(resp.Brokers) != 3 {
		t.Fatalf("a broker that is cut off tells of %d brokers", len(resp.Brokers))
	}
}

func TestMetadataOfNamedTopics(t *testing.T) {
	n := newTestNode(t, 1, nil)
	here := n.Topic(t, "here", 1, nil)
	ask := func(name string, id segment.TopicID, create bool) kmsg.MetadataResponseTopic {
		req := kmsg.NewPtrMetadataRequest()
		req.SetVersion(12)
		req.AllowAutoTopicCreation = create
		topic := kmsg.NewMetadataRequestTopic()
		topic.TopicID = id
		if id.IsZero() {
			topic.Topic = &name
		}
		req.Topics = append(req.Topics, topic)
		return n.Call(t, req).(*kmsg.MetadataResponse).Topics[0]
	}
	if got := ask("", here.ID, false); got.ErrorCode != 0 || *got.Topic != "here" {
		t.Errorf("by id: %+v", got)
	}
	if got := ask("", segment.NewTopicID(), true); got.ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("unknown id: %+v", got)
	}
	if got := ask("new", segment.TopicID{}, false); got.ErrorCode != kerr.UnknownTopicOrPartition.Code || *got.Topic != "new" {
		t.Errorf("not allowed to create: %+v", got)
	}
	if got := ask("a/b", segment.TopicID{}, true); got.ErrorCode != kerr.InvalidTopicException.Code {
		t.Errorf("invalid name: %+v", got)
	}
	if got := ask("new", segment.TopicID{}, true); got.ErrorCode != 0 || len(got.Partitions) != 1 {
		t.Errorf("created: %+v", got)
	}
	// An empty list is no topics, and null is all, from version 1 on; before, the
	// empty list was all.
	none := kmsg.NewPtrMetadataRequest()
	none.SetVersion(5)
	none.Topics = []kmsg.MetadataRequestTopic{}
	if got := n.Call(t, none).(*kmsg.MetadataResponse); len(got.Topics) != 0 {
		t.Errorf("empty list: %d topics", len(got.Topics))
	}
	old := kmsg.NewPtrMetadataRequest()
	if got := n.Call(t, old).(*kmsg.MetadataResponse); len(got.Topics) != 2 {
		t.Errorf("version 0: %d topics", len(got.Topics))
	}
	off := newTestNode(t, 1, map[string]string{"auto.create.topics.enable": "false"})
	created := kmsg.NewPtrMetadataRequest()
	created.SetVersion(4)
	created.AllowAutoTopicCreation = true
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = kmsg.StringPtr("x")
	created.Topics = append(created.Topics, topic)
	if got := off.Call(t, created).(*kmsg.MetadataResponse).Topics[0]; got.ErrorCode != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("auto.create.topics.enable=false: code %d", got.ErrorCode)
	}
}

func TestFindCoordinator(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"offsets.topic.num.partitions": "3"})
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.SetVersion(4)
	req.CoordinatorKeys = []string{"g", strings.Repeat("x", maxCoordinatorKey+1)}
	got := n.Call(t, req).(*kmsg.FindCoordinatorResponse).Coordinators
	if got[0].ErrorCode != 0 || got[0].NodeID != 1 || got[0].Port <= 0 || got[1].ErrorCode != kerr.InvalidGroupID.Code {
		t.Fatalf("%+v", got)
	}
	topic, ok := n.Cluster.View().TopicNamed(offsetsTopic)
	if !ok || len(topic.Partitions) != 3 || !topic.Internal || topic.Configs["cleanup.policy"] != "compact" {
		t.Fatalf("%+v", topic)
	}
	req.CoordinatorType = 2 // share groups
	if got := n.Call(t, req).(*kmsg.FindCoordinatorResponse).Coordinators[0]; got.ErrorCode != kerr.InvalidRequest.Code {
		t.Fatalf("share groups: %+v", got)
	}
}

// /healthz counts as a client does that looks at Metadata (millrace cluster health).
func TestHealthCountsAsClientsDo(t *testing.T) {
	n := newTestNode(t, 3, nil)
	n.Topic(t, "well", 2, nil, 1, 2, 3)
	behind := n.Topic(t, "behind", 1, nil, 1, 2, 3)
	lost := n.Topic(t, "lost", 3, nil, 3, 1, 2)
	n.Cluster.Mu.Lock()
	n.Cluster.Up[3] = false
	n.Cluster.Leaders[apitest.PartitionName(behind.ID, 0)] = replication.LeaderInfo{Node: 1, Term: 9, InSync: []metadata.NodeID{1, 2}}
	n.Cluster.Leaders[apitest.PartitionName(lost.ID, 0)] = replication.LeaderInfo{Node: replication.NoLeader, Term: 9}
	delete(n.Cluster.Leaders, apitest.PartitionName(lost.ID, 1))
	n.Cluster.Mu.Unlock()

	recorder := httptest.NewRecorder()
	server := monitoring.New(t.Context(), monitoring.Config{Limits: n.dispatcher.Limits, Cluster: n.Cluster, Logger: n.Logger})
	server.ServeHTTP(recorder, httptest.NewRequest("GET", "/healthz", nil))
	var got monitoring.Health
	if err := json.Unmarshal(recorder.Body.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	want := monitoring.Health{Controller: 1, Brokers: 3, Topics: 3, Leaderless: 2, UnderReplicated: 3, BrokersDown: []int32{3}}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(12)
	leaderless, under := 0, 0
	for _, topic := range n.Call(t, req).(*kmsg.MetadataResponse).Topics {
		for _, p := range topic.Partitions {
			if p.Leader < 0 {
				leaderless++
			}
			if len(p.ISR) < len(p.Replicas) {
				under++
			}
		}
	}
	if leaderless != got.Leaderless || under != got.UnderReplicated {
		t.Errorf("a client counts %d leaderless and %d under-replicated, /healthz %+v", leaderless, under, got)
	}
}

// racked starts a node in a cluster of one broker for each of these racks.
func racked(t *testing.T, racks ...string) *testNode {
	t.Helper()
	n := newTestNode(t, len(racks), nil)
	for i, rack := range racks {
		id := i + 1
		n.Cluster.MustChange(&metadata.RegisterBroker{Node: metadata.NodeID(id), Incarnation: metadata.Incarnation(id), Session: uint64(id), Start: 2,
			RPCAddress: fmt.Sprintf("host%d:33145", id), KafkaAddress: fmt.Sprintf("host%d:9092", id), Rack: rack, Version: metadata.CurrentVersion("")})
	}
	return n
}

// Clients get each broker's rack, or null if it has none.
func TestRacksAreDescribed(t *testing.T) {
	n := racked(t, "eu-1a", "eu-1b", "")
	want := []string{"eu-1a", "eu-1b", "<nil>"}
	text := func(rack *string) string {
		if rack == nil {
			return "<nil>"
		}
		return *rack
	}
	meta := kmsg.NewPtrMetadataRequest()
	meta.SetVersion(12)
	for i, b := range n.Call(t, meta).(*kmsg.MetadataResponse).Brokers {
		if text(b.Rack) != want[i] {
			t.Errorf("Metadata: broker %d is in rack %s, want %s", b.NodeID, text(b.Rack), want[i])
		}
	}
	describe := kmsg.NewPtrDescribeClusterRequest()
	describe.SetVersion(2)
	for i, b := range n.Call(t, describe).(*kmsg.DescribeClusterResponse).Brokers {
		if text(b.Rack) != want[i] {
			t.Errorf("DescribeCluster: broker %d is in rack %s, want %s", b.NodeID, text(b.Rack), want[i])
		}
	}
}

// TestTopicsSpreadOverRacks: two replicas are never in one rack while there are two,
// however many topics there are.
func TestTopicsSpreadOverRacks(t *testing.T) {
	racks := []string{"a", "a", "a", "b", "b"}
	n := racked(t, racks...)
	for i := range 10 {
		n.Call(t, apitest.CreateRequest(fmt.Sprint("t", i), 3, 2))
	}
	replicas := map[metadata.NodeID]int{}
	for topic := range n.Cluster.View().Topics() {
		for i, p := range topic.Partitions {
			if a, b := p.Replicas[0].Node, p.Replicas[1].Node; racks[a-1] == racks[b-1] {
				t.Errorf("%s/%d is on brokers %d and %d, both in rack %s", topic.Name, i, a, b, racks[a-1])
			}
			for _, r := range p.Replicas {
				replicas[r.Node]++
			}
		}
	}
	// 30 replicas in each rack.
	for i, rack := range racks {
		node, want := metadata.NodeID(i+1), map[string]int{"a": 10, "b": 15}[rack]
		if got := replicas[node]; got < want-1 || got > want+1 {
			t.Errorf("broker %d in rack %s has %d replicas, want about %d", node, rack, got, want)
		}
	}
}

func TestMetadataDescribesATopicOnce(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	req := kmsg.NewPtrMetadataRequest()
	for range 10_000 {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new("t")})
	}
	if got := n.Call(t, req).(*kmsg.MetadataResponse); len(got.Topics) != 1 {
		t.Errorf("%d topics", len(got.Topics))
	}
}
