package apitest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/configs"
)

func CreateRequest(name string, partitions int32, factor int16, configs ...string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.SetVersion(7)
	req.TimeoutMillis = 5000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, factor
	for i := 0; i+1 < len(configs); i += 2 {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = configs[i], &configs[i+1]
		t.Configs = append(t.Configs, c)
	}
	req.Topics = append(req.Topics, t)
	return req
}

// NewClient is a franz-go client with the given options.
func NewClient(t testing.TB, brokers []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(brokers...)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// resourceNamed is a broker if the name is empty or begins with a digit, else a topic.
func resourceNamed(name string) kmsg.ConfigResourceType {
	if name == "" || name[0] >= '0' && name[0] <= '9' {
		return kmsg.ConfigResourceTypeBroker
	}
	return kmsg.ConfigResourceTypeTopic
}

// EditRequest has edits written as key=value, key+=item, key-=item, or key to delete it.
func EditRequest(resource string, edits ...string) *kmsg.IncrementalAlterConfigsRequest {
	req := AlterRequest(resource)
	r := &req.Resources[0]
	r.ResourceType = resourceNamed(resource)
	for _, text := range edits {
		key, value, set := strings.Cut(text, "=")
		e := configs.Edit{Name: strings.TrimRight(key, "+-"), Value: &value}
		switch {
		case !set:
			e.Op, e.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		case strings.HasSuffix(key, "+"):
			e.Op = kmsg.IncrementalAlterConfigOpAppend
		case strings.HasSuffix(key, "-"):
			e.Op = kmsg.IncrementalAlterConfigOpSubtract
		}
		r.Configs = append(r.Configs, e)
	}
	return req
}

func CreationOf(name string, partitions int32, factor int16) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: factor}}}
}

func AutomaticCreationOf(name string) *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
}

// OutcomeOf is the code and message for the first topic of a response.
func OutcomeOf(resp kmsg.Response) (int16, string) {
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		return resp.Topics[0].ErrorCode, Text(resp.Topics[0].ErrorMessage)
	case *kmsg.CreatePartitionsResponse:
		return resp.Topics[0].ErrorCode, Text(resp.Topics[0].ErrorMessage)
	case *kmsg.DeleteTopicsResponse:
		return resp.Topics[0].ErrorCode, Text(resp.Topics[0].ErrorMessage)
	}
	return resp.(*kmsg.MetadataResponse).Topics[0].ErrorCode, ""
}

// AlterRequest sets keys of a broker; a value of "-" deletes one.
func AlterRequest(broker string, pairs ...string) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.SetVersion(1)
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, broker
	for i := 0; i+1 < len(pairs); i += 2 {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value = pairs[i], &pairs[i+1]
		if pairs[i+1] == "-" {
			c.Op, c.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		}
		r.Configs = append(r.Configs, c)
	}
	req.Resources = append(req.Resources, r)
	return req
}

// QuorumRequest asks for the state of a topic's first partition.
func QuorumRequest(version int16, topic string) *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.SetVersion(version)
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = topic
	t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, t)
	return req
}

// FetchRequest asks for partitions of a topic from offset 0.
func FetchRequest(version int16, topic *kmsg.FetchRequestTopic) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(version)
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 0, 1, 50<<20
	req.SessionEpoch = -1 // without a session
	if topic != nil {
		req.Topics = append(req.Topics, *topic)
	}
	return req
}

func FetchTopic(name string, id segment.TopicID, numbers ...int32) *kmsg.FetchRequestTopic {
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = name, id
	for _, number := range numbers {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = number, 1<<20
		t.Partitions = append(t.Partitions, p)
	}
	return &t
}

// wireGroup is the group "big", whose members each have a connection. The first one leads.
type wireGroup struct {
	conns      []*Client
	ids        []string
	generation int32
}

// JoinWireGroup lets members with the same subscription join one generation.
func JoinWireGroup(t *testing.T, addr string, members int, subscription []byte) *wireGroup {
	t.Helper()
	g := &wireGroup{}
	join := &kmsg.JoinGroupRequest{
		Version: 5, Group: "big", ProtocolType: "consumer", SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
	var resp *kmsg.JoinGroupResponse
	for range members {
		c := Dial(t, addr)
		t.Cleanup(func() { c.Close() })
		Eventually(t, "the coordinator gives out a member id", func() bool {
			resp = c.Request(t, join).(*kmsg.JoinGroupResponse)
			return resp.ErrorCode == kerr.MemberIDRequired.Code
		})
		g.conns, g.ids = append(g.conns, c), append(g.ids, resp.MemberID)
	}
	join.Protocols[0].Metadata = subscription
	join.MemberID = g.ids[0]
	g.conns[0].Request(t, join) // generation 1; the next one waits for every id that was given out
	join.Protocols = append(join.Protocols, kmsg.JoinGroupRequestProtocol{Name: "other"})
	for i, c := range g.conns {
		join.MemberID = g.ids[i]
		c.Send(t, join)
	}
	for _, c := range g.conns {
		_, body := c.Receive(t)
		if resp = DecodeResponse(t, join, body).(*kmsg.JoinGroupResponse); resp.ErrorCode != 0 {
			t.Fatalf("join: %v", kerr.ErrorForCode(resp.ErrorCode))
		}
	}
	g.generation = resp.Generation
	return g
}

// Assign sends the leader's SyncGroup, with the same assignment for every member.
func (g *wireGroup) Assign(t *testing.T, assignment []byte) error {
	t.Helper()
	req := &kmsg.SyncGroupRequest{Version: 3, Group: "big", MemberID: g.ids[0], Generation: g.generation}
	for _, id := range g.ids {
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: assignment})
	}
	return kerr.ErrorForCode(g.conns[0].Request(t, req).(*kmsg.SyncGroupResponse).ErrorCode)
}

// leave takes all members out of the group.
func (g *wireGroup) Leave(t *testing.T) {
	t.Helper()
	leave := &kmsg.LeaveGroupRequest{Version: 3, Group: "big"}
	for _, id := range g.ids {
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: id})
	}
	g.conns[0].Request(t, leave)
}

func OKResult(base segment.Offset) replication.Result { return replication.Result{Base: base} }

// ProduceRequest writes one batch with acks=-1.
func ProduceRequest(topic string, number int32, frames ...[]byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(12)
	req.Acks, req.TimeoutMillis = -1, 10_000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = topic
	for _, frame := range frames {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = number, frame
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

func Text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func FetchAll(topic string, partitions int32) *kmsg.FetchRequest {
	var all []int32
	for p := range partitions {
		all = append(all, p)
	}
	return FetchRequest(12, FetchTopic(topic, segment.TopicID{}, all...))
}
