package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestDescribeLogDirs(t *testing.T) {
	n := newTestNode(t, 2, nil)
	n.Topic(t, "t", 2, nil)
	n.Topic(t, "away", 1, nil, 2)
	size := int64(len(n.Cluster.Replica("t", 1).Fill(apitest.Batch(1))))
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.SetVersion(4)
	dir := n.Call(t, req).(*kmsg.DescribeLogDirsResponse).Dirs[0]
	if dir.Dir != "/data" || len(dir.Topics) != 1 || dir.Topics[0].Partitions[1].Size != size {
		t.Fatalf("%+v", dir)
	}
}
