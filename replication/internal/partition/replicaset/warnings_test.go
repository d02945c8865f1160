package replicaset

import (
	"io/fs"
	"testing"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment/vfs"
)

func TestOnlyReplicasThatNeedAnOperatorAreNamed(t *testing.T) {
	s := New()
	s.SetFailed(transport.GroupID{Partition: 0}, Failure{Err: ErrLostReplica})
	s.SetCreateError(transport.GroupID{Partition: 1}, vfs.ErrNoSpace)
	if got := s.Warnings("/data"); got != nil {
		t.Errorf("for what the cluster mends: %+v", got)
	}

	s.SetFailed(transport.GroupID{Partition: 2}, Failure{Err: fs.ErrPermission})
	s.SetCreateError(transport.GroupID{Partition: 3}, fs.ErrPermission)
	if got := s.Warnings("/data"); len(got) != 1 || got[0].Message != "2 of its replicas cannot run: permission denied" {
		t.Errorf("for folders of another user: %+v", got)
	}
}
