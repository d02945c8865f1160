package api

import (
	"context"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// alterReplicaLogDirs handles AlterReplicaLogDirs (key 34). Version 2 adds flexible encoding. A
// broker has one data directory, so a replica can only be moved to where it is.
func (h *logDirHandler) alterReplicaLogDirs(_ context.Context, r *request) (kmsg.Response, error) {
	resp, view := kmsg.NewPtrAlterReplicaLogDirsResponse(), h.router.View()
	for _, dir := range r.Body.(*kmsg.AlterReplicaLogDirsRequest).Dirs {
		for _, want := range dir.Topics {
			entry := kmsg.AlterReplicaLogDirsResponseTopic{Topic: want.Topic}
			for _, number := range want.Partitions {
				result := kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: number}
				if t, ok := view.TopicNamed(want.Topic); filepath.Clean(dir.Dir) != h.dataDir {
					result.ErrorCode = kerr.LogDirNotFound.Code
				} else if !ok || number < 0 || int(number) >= len(t.Partitions) {
					result.ErrorCode = kerr.UnknownTopicOrPartition.Code
				} else if _, here := h.router.Replica(t.ID, number); !here {
					result.ErrorCode = kerr.ReplicaNotAvailable.Code
				}
				entry.Partitions = append(entry.Partitions, result)
			}
			if len(entry.Partitions) > 0 {
				resp.Topics = append(resp.Topics, entry)
			}
		}
	}
	return resp, nil
}
