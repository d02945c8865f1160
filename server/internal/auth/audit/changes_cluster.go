package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
)

type partition struct {
	topic  string
	number int32
}

// change returns a change of the partition.
func (p partition) change(code int16, details ...string) change {
	return change{onTopic, p.topic, code, append([]string{pair("partition", p.number)}, details...)}
}

func pair(key string, value any) string { return fmt.Sprintf("%s=%v", key, value) }

func createTopics(q *kmsg.CreateTopicsRequest, r *kmsg.CreateTopicsResponse) (all []change) {
	codes := results[string]{}
	for _, t := range r.Topics {
		codes.add(t.Topic, t.ErrorCode)
	}
	for _, t := range q.Topics {
		c := change{kind: onTopic, name: t.Topic, code: codes.of(t.Topic)}
		if partitions := max(int(t.NumPartitions), len(t.ReplicaAssignment)); partitions > 0 {
			c.details = append(c.details, pair("partitions", partitions))
		}
		if t.ReplicationFactor > 0 {
			c.details = append(c.details, pair("replicas", t.ReplicationFactor))
		}
		for _, config := range t.Configs {
			c.edit(kmsg.IncrementalAlterConfigOpSet, config.Name, config.Value)
		}
		all = append(all, c)
	}
	return all
}

// deleteTopics goes by the response, which has the names of the topics that were given by id.
func deleteTopics(_ *kmsg.DeleteTopicsRequest, r *kmsg.DeleteTopicsResponse) (all []change) {
	for _, t := range r.Topics {
		c := change{kind: onTopic, code: t.ErrorCode}
		if t.Topic != nil {
			c.name = *t.Topic
		}
		if id := segment.TopicID(t.TopicID); !id.IsZero() {
			c.details = []string{pair("id", id)}
		}
		all = append(all, c)
	}
	return all
}

func deleteRecords(_ *kmsg.DeleteRecordsRequest, r *kmsg.DeleteRecordsResponse) (all []change) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			c := partition{t.Topic, p.Partition}.change(p.ErrorCode)
			if p.ErrorCode == 0 {
				c.details = append(c.details, pair("start", p.LowWatermark))
			}
			all = append(all, c)
		}
	}
	return all
}

func createPartitions(q *kmsg.CreatePartitionsRequest, r *kmsg.CreatePartitionsResponse) (all []change) {
	codes := results[string]{}
	for _, t := range r.Topics {
		codes.add(t.Topic, t.ErrorCode)
	}
	for _, t := range q.Topics {
		all = append(all, change{onTopic, t.Topic, codes.of(t.Topic), []string{pair("partitions", t.Count)}})
	}
	return all
}

func writeTxnMarkers(_ *kmsg.WriteTxnMarkersRequest, r *kmsg.WriteTxnMarkersResponse) (all []change) {
	for _, m := range r.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				all = append(all, partition{t.Topic, p.Partition}.change(p.ErrorCode, pair("producer", m.ProducerID)))
			}
		}
	}
	return all
}

func deleteGroups(_ *kmsg.DeleteGroupsRequest, r *kmsg.DeleteGroupsResponse) (all []change) {
	for _, g := range r.Groups {
		all = append(all, change{kind: onGroup, name: g.Group, code: g.ErrorCode})
	}
	return all
}

func offsetDelete(q *kmsg.OffsetDeleteRequest, r *kmsg.OffsetDeleteResponse) (all []change) {
	if r.ErrorCode != 0 {
		return []change{{kind: onGroup, name: q.Group, code: r.ErrorCode}}
	}
	deleted := map[partition]bool{} // a request may name one a million times
	for _, t := range r.Topics {
		topic := pair("topic", cut(t.Topic))
		for _, p := range t.Partitions {
			if id := (partition{t.Topic, p.Partition}); p.ErrorCode == 0 {
				if deleted[id] {
					continue
				}
				deleted[id] = true
			}
			all = append(all, change{onGroup, q.Group, p.ErrorCode, []string{topic, pair("partition", p.Partition)}})
		}
	}
	return all
}

// onlyReports reports whether a request asks what the recovery of a partition would discard.
func onlyReports(q *kmsg.ElectLeadersRequest) bool {
	accepted := false
	q.UnknownTags.Each(func(tag uint32, value []byte) {
		var recovery tags.RecoverRequest
		accepted = accepted || tag == tags.Recover && json.Unmarshal(value, &recovery) == nil && recovery.AcceptDataLoss
	})
	return q.ElectionType == tags.RecoverElection && !accepted
}

func electLeaders(q *kmsg.ElectLeadersRequest, r *kmsg.ElectLeadersResponse) (all []change) {
	election := pair("election", cmp.Or(map[int8]string{0: "preferred", 1: "unclean", tags.RecoverElection: "recover"}[q.ElectionType], "unknown"))
	if r.ErrorCode != 0 && len(r.Topics) == 0 {
		return []change{{kind: onCluster, code: r.ErrorCode, details: []string{election}}}
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if code := cmp.Or(p.ErrorCode, r.ErrorCode); code != kerr.ElectionNotNeeded.Code {
				all = append(all, partition{t.Topic, p.Partition}.change(code, election))
			}
		}
	}
	return all
}

// reassign goes by position, since the response has the order of the request.
func reassign(q *kmsg.AlterPartitionAssignmentsRequest, r *kmsg.AlterPartitionAssignmentsResponse) (all []change) {
	for i, t := range q.Topics {
		for j, p := range t.Partitions {
			code, target := noResult, "cancel"
			if i < len(r.Topics) && j < len(r.Topics[i].Partitions) {
				code = r.Topics[i].Partitions[j].ErrorCode
			}
			if p.Replicas != nil {
				target = pair("replicas", p.Replicas)
			}
			all = append(all, partition{t.Topic, p.Partition}.change(cmp.Or(r.ErrorCode, code), target))
		}
	}
	return all
}

func updateFeatures(q *kmsg.UpdateFeaturesRequest, r *kmsg.UpdateFeaturesResponse) (all []change) {
	codes := map[string]int16{} // empty from version 2 on
	for _, result := range r.Results {
		codes[result.Feature] = result.ErrorCode
	}
	for _, u := range q.FeatureUpdates {
		all = append(all, change{kind: onCluster, code: cmp.Or(r.ErrorCode, codes[u.Feature]), details: []string{pair(u.Feature, u.MaxVersionLevel)}})
	}
	return all
}

func unregisterBroker(q *kmsg.UnregisterBrokerRequest, r *kmsg.UnregisterBrokerResponse) []change {
	return []change{{kind: onBroker, name: strconv.Itoa(int(q.BrokerID)), code: r.ErrorCode}}
}

func adoptArchive(_ *kmsg.DescribeClusterRequest, r *kmsg.DescribeClusterResponse) []change {
	return []change{{kind: onCluster, code: r.ErrorCode, details: []string{"adopt the archive"}}}
}
