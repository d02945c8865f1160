package ops

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// TrimEffects asks one broker what log starts would mean for its replicas of a topic. Both maps are
// by partition. The result is empty from Kafka.
func TrimEffects(ctx context.Context, broker kmsg.Requestor, topic string, starts map[int32]int64) (map[int32]tags.TrimEffect, error) {
	asked := kmsg.DescribeLogDirsRequestTopic{Topic: topic}
	for partition := range starts {
		asked.Partitions = append(asked.Partitions, partition)
	}
	text, _ := json.Marshal(starts) // numbers cannot fail
	asked.UnknownTags.Set(tags.Trim, text)

	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.Topics = append(request.Topics, asked)
	MarkOptional(ctx, &request.UnknownTags)
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}

	effects := map[int32]tags.TrimEffect{}
	for _, dir := range response.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				var effect tags.TrimEffect
				if json.Unmarshal(tags.Get(&p.UnknownTags, tags.Trim), &effect) == nil {
					effects[p.Partition] = effect
				}
			}
		}
	}
	return effects, kerr.ErrorForCode(response.ErrorCode)
}
