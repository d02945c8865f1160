package produce

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestLeaderWithStaleMetadataLearnsOfThePromotion(t *testing.T) {
	imports, writes := apitest.ImportRequest("t", "a/b", 0, apitest.Batch(0)), apitest.ProduceRequest("t", 0, apitest.Batch(0))
	for _, c := range []struct {
		request *kmsg.ProduceRequest
		cutOff  bool
		want    error
	}{{imports, false, kerr.PolicyViolation}, {imports, true, kerr.NotEnoughReplicas}, {writes, false, nil}, {writes, true, kerr.NotEnoughReplicas}} {
		synctest.Test(t, func(t *testing.T) {
			n := newPipedNode(t, 1000, nil)
			topic := n.Topic(t, "t", 1, map[string]string{protocol.ImportSourceKey: "a/b", protocol.TimestampTypeKey: "LogAppendTime"})
			n.handler.caughtUp = func(context.Context) error {
				if c.cutOff {
					return context.DeadlineExceeded
				}
				n.Cluster.MustChange(&metadata.AlterTopicConfigs{ID: topic.ID, Remove: []string{protocol.ImportSourceKey}})
				return nil
			}
			code := n.Dial().Request(t, c.request).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
			if written := n.Cluster.Replica("t", 0).Records.NextOffset() > 0; kerr.ErrorForCode(code) != c.want || written != (c.want == nil) {
				t.Errorf("code %d, written %v; want %v", code, written, c.want)
			}
		})
	}
}
