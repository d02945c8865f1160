package gateway

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/relay"
)

type ledCluster struct{ Cluster }

func (ledCluster) Leader(segment.TopicID, int32) (replication.LeaderInfo, bool) {
	return replication.LeaderInfo{Node: 1}, true
}

// Two records, each a batch of its own. The first request fails, and all others succeed.
func TestOnlyDefiniteRejectionsAreSentAgain(t *testing.T) {
	for first, want := range map[error]string{
		relay.ErrNotSent:                  "3 requests, 0 failures",
		kerr.NotLeaderForPartition:        "3 requests, 0 failures",
		kerr.NotEnoughReplicas:            "1 requests, 2 failures",
		kerr.NotEnoughReplicasAfterAppend: "1 requests, 2 failures, unknown",
		kerr.RequestTimedOut:              "1 requests, 2 failures, unknown",
		replication.ErrConnectionLost:     "1 requests, 2 failures, unknown",
	} {
		synctest.Test(t, func(t *testing.T) {
			requests := 0
			g := New(Config{Cluster: ledCluster{}, Limits: func(*metadata.Topic) segment.Limits { return segment.Limits{MaxBatchBytes: 100} },
				Request: func(context.Context, metadata.NodeID, acl.Subject, kmsg.Request, int64) (kmsg.Response, error) {
					var p kmsg.ProduceResponseTopicPartition
					if requests++; requests == 1 {
						code, ok := first.(*kerr.Error)
						if !ok {
							return nil, first
						}
						p.ErrorCode = code.Code
					}
					return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: []kmsg.ProduceResponseTopicPartition{p}}}}, nil
				}})
			topic := &Topic{caller: caller{gateway: g}, meta: &metadata.Topic{Partitions: make([]metadata.Partition, 1)}}
			failures := topic.Produce(t.Context(), []*kgo.Record{{}, {}})
			got := fmt.Sprintf("%d requests, %d failures", requests, len(failures))
			for _, failure := range failures {
				if failure.Unknown {
					got += ", unknown"
				}
			}
			if got != want {
				t.Errorf("after %v: %s, want %s", first, got, want)
			}
		})
	}
}

func FuzzCursor(f *testing.F) {
	want := &Cursor{ranges: []offsetRange{{0, 0, 0}, {7, 1 << 40, noEnd}}}
	if got := parseCursor(want.String()); got == nil || !slices.Equal(got.ranges, want.ranges) {
		f.Fatalf("got %v", got)
	}
	for _, c := range []*Cursor{want, {}, {ranges: []offsetRange{{1, 0, 0}, {1, 0, 0}}}, {ranges: []offsetRange{{0, -1, 0}}}, {ranges: []offsetRange{{-1, 0, 0}}}} {
		b, _ := base64.RawURLEncoding.DecodeString(c.String())
		f.Add(b[:len(b)-crc32.Size])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		withSum := func(sum uint32) string {
			return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(slices.Clip(b), sum))
		}
		if parseCursor(withSum(crc32.ChecksumIEEE(b)+1)) != nil {
			t.Fatal("a wrong checksum passes")
		}
		if c := parseCursor(withSum(crc32.ChecksumIEEE(b))); c != nil {
			for i, r := range c.ranges {
				if r.partition < 0 || r.next < 0 || i > 0 && r.partition <= c.ranges[i-1].partition {
					t.Fatalf("%v passes", c.ranges)
				}
			}
		}
	})
}
