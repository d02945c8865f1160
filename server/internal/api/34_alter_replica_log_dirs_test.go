package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

func TestMovingAReplicaOfAnotherBroker(t *testing.T) {
	inGuardedScene(t, []metadata.ACL{onCluster(acl.Alter)}, func(t *testing.T, s *guardedScene) {
		s.node.Topic(t, "elsewhere", 1, nil, 2)
		s.wantCodes(&kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/data",
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "elsewhere", Partitions: []int32{0}}}}}}, kerr.ReplicaNotAvailable)
	})
}
