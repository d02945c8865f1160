package apitest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
)

// CreateRequest creates one topic. configs alternates keys and values.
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

// CreationOf creates one topic with a timeout of a minute.
func CreationOf(name string, partitions int32, factor int16) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: factor}}}
}

// AutomaticCreationOf creates a topic through Metadata.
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

// FetchTopic asks for up to 1 MiB of each partition.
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

// Text returns the string, or "" for nil.
func Text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// FetchAll asks for all partitions of a topic, by name.
func FetchAll(topic string, partitions int32) *kmsg.FetchRequest {
	var all []int32
	for p := range partitions {
		all = append(all, p)
	}
	return FetchRequest(12, FetchTopic(topic, segment.TopicID{}, all...))
}

// ImportRequest imports batches into partition 0.
func ImportRequest(topic, source string, start int64, batches ...[]byte) *kmsg.ProduceRequest {
	req := ProduceRequest(topic, 0, slices.Concat(batches...))
	req.Topics[0].Partitions[0].UnknownTags.Set(tags.Import, fmt.Appendf(nil, `{"source":%q,"start":%d}`, source, start))
	return req
}
