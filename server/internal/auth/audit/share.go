package audit

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
)

func alterShareOffsets(q *kmsg.AlterShareGroupOffsetsRequest, r *kmsg.AlterShareGroupOffsetsResponse) (all []change) {
	if r.ErrorCode != 0 {
		return []change{{kind: onGroup, name: q.GroupID, code: r.ErrorCode}}
	}
	for _, t := range r.Topics {
		topic := pair("topic", cut(t.Topic))
		for _, p := range t.Partitions {
			all = append(all, change{onGroup, q.GroupID, p.ErrorCode, []string{topic, pair("partition", p.Partition)}})
		}
	}
	return all
}

func deleteShareOffsets(q *kmsg.DeleteShareGroupOffsetsRequest, r *kmsg.DeleteShareGroupOffsetsResponse) (all []change) {
	if r.ErrorCode != 0 {
		return []change{{kind: onGroup, name: q.GroupID, code: r.ErrorCode}}
	}
	for _, t := range r.Topics {
		all = append(all, change{onGroup, q.GroupID, t.ErrorCode, []string{pair("topic", cut(t.Topic))}})
	}
	return all
}

// redriveQueue lists the partitions in which a redrive has requeued records, or has failed. The others
// are left out, since a client asks again and again while a queue is full.
func redriveQueue(q *kmsg.ShareAcknowledgeRequest, r *kmsg.ShareAcknowledgeResponse) (all []change) {
	var group string
	if q.GroupID != nil {
		group = *q.GroupID
	}
	if r.ErrorCode != 0 {
		return []change{{onGroup, group, r.ErrorCode, []string{"redrive"}}}
	}

	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			partition := pair("partition", p.Partition)
			if p.ErrorCode != 0 {
				topic := pair("topic_id", segment.TopicID(t.TopicID).Kafka())
				all = append(all, change{onGroup, group, p.ErrorCode, []string{"redrive", topic, partition}})
				continue
			}

			topic, records := requeuedIn(&p)
			if records > 0 {
				all = append(all, change{onGroup, group, 0, []string{"redrive", pair("topic", topic), partition, pair("records", records)}})
			}
		}
	}
	return all
}

// requeuedIn returns the name of a partition's topic, and how many of its records were requeued.
func requeuedIn(p *kmsg.ShareAcknowledgeResponseTopicPartition) (topic string, records int) {
	var result tags.RedriveResult
	_ = json.Unmarshal(tags.Get(&p.UnknownTags, tags.Originals), &result) // this broker has encoded it

	for _, outcome := range result.Outcomes {
		if outcome == tags.Requeued {
			records++
		}
	}
	return result.Topic, records
}
