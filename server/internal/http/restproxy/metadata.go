package restproxy

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

func (p *Proxy) listBrokers(*web.Call) (any, error) {
	var up []metadata.NodeID
	for b := range p.cluster.View().Brokers() {
		if p.cluster.Alive(b.Node) {
			up = append(up, b.Node)
		}
	}
	return object{"brokers": up}, nil
}

func (p *Proxy) listClusters(c *web.Call) (any, error) {
	id, self := p.cluster.View().ClusterID(), c.Origin()+"/v3/clusters"
	return object{"kind": "KafkaClusterList", "metadata": object{"self": self, "next": nil},
		"data": []object{{"kind": "KafkaCluster", "metadata": object{"self": self + "/" + id}, "cluster_id": id}}}, nil
}

func (p *Proxy) listTopics(c *web.Call) (any, error) {
	names := []string{}
	for _, t := range p.server.Gateway.Topics(c.Subject) {
		if !t.Internal {
			names = append(names, t.Name)
		}
	}
	return names, nil
}

// open returns the topic of the path, and its partition or gateway.AnyPartition.
func open(c *web.Call, operation kmsg.ACLOperation) (*gateway.Topic, int32, error) {
	topic, err := c.Open(operation, c.R.PathValue("topic"))
	text := c.R.PathValue("partition")
	if err != nil || text == "" {
		return topic, gateway.AnyPartition, err
	}
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil || int32(n) >= topic.Partitions() {
		return nil, 0, coded(codeNoPartition, "topic %q has no partition %.20q", topic.Name(), text)
	}
	return topic, int32(n), nil
}

func (p *Proxy) describeTopic(c *web.Call) (any, error) {
	topic, _, err := open(c, acl.Describe)
	if err != nil {
		return nil, err
	}
	described, err := p.server.Gateway.Client(c.Subject).TopicConfigs(c.R.Context(), topic.Name())
	values := object{}
	for _, config := range described {
		values[config.Name] = config.Value
	}
	return object{"name": topic.Name(), "configs": values, "partitions": p.partitionsOf(topic)}, err
}

func (p *Proxy) describePartitions(c *web.Call) (any, error) {
	switch topic, partition, err := open(c, acl.Describe); {
	case err != nil:
		return nil, err
	case partition == gateway.AnyPartition:
		return p.partitionsOf(topic), nil
	default:
		return p.partitionsOf(topic)[partition], nil
	}
}

func (p *Proxy) partitionsOf(topic *gateway.Topic) (all []object) {
	for number := range topic.Partitions() {
		leader, known := p.cluster.Leader(topic.Metadata().ID, number)
		if !known {
			leader.Node = -1
		}
		var replicas []object
		for _, r := range topic.Metadata().Partitions[number].Replicas {
			replicas = append(replicas, object{"broker": r.Node, "leader": r.Node == leader.Node, "in_sync": slices.Contains(leader.InSync, r.Node)})
		}
		all = append(all, object{"partition": number, "leader": leader.Node, "replicas": replicas})
	}
	return all
}

func (p *Proxy) describeOffsets(c *web.Call) (any, error) {
	topic, partition, err := open(c, acl.Describe)
	if err != nil {
		return nil, err
	}
	whole, err := topic.Seek(c.R.Context(), []int32{partition}, gateway.Start, &gateway.End)
	if err != nil {
		return nil, err
	}
	return object{"beginning_offset": whole.Offsets()[partition], "end_offset": whole.Following().Offsets()[partition]}, nil
}
