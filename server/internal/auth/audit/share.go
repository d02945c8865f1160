package audit

import (
	"github.com/twmb/franz-go/pkg/kmsg"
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
