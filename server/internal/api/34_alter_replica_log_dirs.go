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
				t, here := view.TopicNamed(want.Topic)
				if here {
					_, here = h.router.Replica(t.ID, number)
				}
				result := kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: number}
				if filepath.Clean(dir.Dir) != h.dataDir {
					result.ErrorCode = kerr.LogDirNotFound.Code
				} else if !here {
					result.ErrorCode = kerr.ReplicaNotAvailable.Code
				}
				entry.Partitions = append(entry.Partitions, result)
			}
			resp.Topics = append(resp.Topics, entry)
		}
	}
	return resp, nil
}
