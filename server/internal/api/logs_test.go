package api

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestListOffsets(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 2, nil)
	p := n.Cluster.Replica("t", 0)
	for i := range 5 {
		p.Fill(segment.Build([]segment.Record{{Timestamp: int64(1000 + i), Value: []byte("v")}}, segment.BuildOptions{}))
	}
	p.Set(func(p *apitest.Partition) { p.Records.Start, p.Records.Uncommitted = 1, 1 })
	notReady := n.Cluster.Replica("t", 1)
	notReady.Role.Store(&replication.Leadership{Leader: true, Term: 5})
	ask := func(number int32, timestamp int64, epoch int32) kmsg.ListOffsetsResponseTopicPartition {
		req := kmsg.NewPtrListOffsetsRequest()
		req.SetVersion(9)
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = "t"
		sp := kmsg.NewListOffsetsRequestTopicPartition()
		sp.Partition, sp.Timestamp, sp.CurrentLeaderEpoch = number, timestamp, epoch
		topic.Partitions = append(topic.Partitions, sp)
		req.Topics = append(req.Topics, topic)
		return n.Call(t, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	}
	for _, row := range []struct {
		name               string
		number             int32
		timestamp          int64
		epoch              int32
		offset, timestamp2 int64
		code               int16
	}{
		{"latest is the high watermark", 0, latestOffset, -1, 4, -1, 0},
		{"earliest", 0, earliestOffset, -1, 1, -1, 0},
		{"earliest local", 0, earliestLocalOffset, -1, 1, -1, 0},
		{"latest tiered", 0, latestTieredOffset, -1, -1, -1, 0},
		{"by time", 0, 1002, -1, 2, 1002, 0},
		{"by a time above all", 0, 9999, -1, -1, -1, 0},
		{"largest timestamp", 0, maxTimestampOffset, -1, 4, 1004, 0},
		{"no such question", 0, -77, -1, -1, -1, kerr.UnsupportedVersion.Code},
		{"fenced", 0, latestOffset, 4, -1, -1, kerr.FencedLeaderEpoch.Code},
		{"a leader that is not ready", 1, latestOffset, -1, -1, -1, kerr.OffsetNotAvailable.Code},
		{"no such partition", 7, latestOffset, -1, -1, -1, kerr.UnknownTopicOrPartition.Code},
	} {
		got := ask(row.number, row.timestamp, row.epoch)
		if got.ErrorCode != row.code || got.Offset != row.offset || got.Timestamp != row.timestamp2 {
			t.Errorf("%s: %+v", row.name, got)
		}
	}
}

func TestOffsetForLeaderEpoch(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	n.Cluster.Replica("t", 0).Fill(apitest.Batch(1), apitest.Batch(2))
	for _, row := range []struct {
		epoch, wantEpoch int32
		wantEnd          int64
	}{{5, 5, 2}, {4, 3, 1}, {1, -1, -1}, {6, -1, -1}, {-1, -1, -1}} {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.SetVersion(4)
		topic := kmsg.NewOffsetForLeaderEpochRequestTopic()
		topic.Topic = "t"
		sp := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		sp.CurrentLeaderEpoch, sp.LeaderEpoch = -1, row.epoch
		topic.Partitions = append(topic.Partitions, sp)
		req.Topics = append(req.Topics, topic)
		got := n.Call(t, req).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
		if got.ErrorCode != 0 || got.LeaderEpoch != row.wantEpoch || got.EndOffset != row.wantEnd {
			t.Errorf("epoch %d: %+v", row.epoch, got)
		}
	}
}

// TestDeleteRecords checks each outcome in every version.
func TestDeleteRecords(t *testing.T) {
	n := newTestNode(t, 3, nil)
	for name, policy := range map[string]string{"t": "delete", "both": "compact,delete", "compacted": "compact", "neither": "", "unready": "delete", "stuck": "delete"} {
		n.Topic(t, name, 1, map[string]string{"cleanup.policy": policy})
		for range 5 {
			n.Cluster.Replica(name, 0).Records.Append(apitest.Batch(1), 3)
		}
	}
	n.Topic(t, "elsewhere", 1, nil, 2, 3)
	n.Topic(t, offsetsTopic, 1, nil)
	n.Cluster.Replica("unready", 0).Role.Store(&replication.Leadership{Leader: true, Term: 3})
	n.Cluster.Replica("stuck", 0).Set(func(p *apitest.Partition) { p.TrimErr = replication.ErrUnknownOutcome })
	type outcome struct {
		low  int64
		code int16
	}
	for version := int16(0); version <= 2; version++ {
		for _, tt := range []struct {
			topic     string
			partition int32
			offset    int64
			want      outcome
		}{
			{"t", 0, 3, outcome{low: 3}},
			{"t", 0, 1, outcome{low: 3}},
			{"t", 0, 6, outcome{-1, kerr.OffsetOutOfRange.Code}},
			{"t", 0, -2, outcome{-1, kerr.OffsetOutOfRange.Code}},
			{"t", 1, 0, outcome{-1, kerr.UnknownTopicOrPartition.Code}},
			{"none", 0, 0, outcome{-1, kerr.UnknownTopicOrPartition.Code}},
			{"both", 0, -1, outcome{low: 5}},
			{"neither", 0, 2, outcome{low: 2}},
			{"compacted", 0, 1, outcome{-1, kerr.PolicyViolation.Code}},
			{"elsewhere", 0, 0, outcome{-1, kerr.NotLeaderForPartition.Code}},
			{"unready", 0, 0, outcome{-1, kerr.NotLeaderForPartition.Code}},
			{"stuck", 0, 1, outcome{-1, kerr.RequestTimedOut.Code}},
			{offsetsTopic, 0, 0, outcome{-1, kerr.InvalidTopicException.Code}},
		} {
			req := kmsg.NewPtrDeleteRecordsRequest()
			req.SetVersion(version)
			req.TimeoutMillis = 1000
			topic, p := kmsg.NewDeleteRecordsRequestTopic(), kmsg.NewDeleteRecordsRequestTopicPartition()
			topic.Topic, p.Partition, p.Offset = tt.topic, tt.partition, tt.offset
			topic.Partitions = append(topic.Partitions, p)
			req.Topics = append(req.Topics, topic)
			resp := n.Call(t, req).(*kmsg.DeleteRecordsResponse)
			sp := resp.Topics[0].Partitions[0]
			if got := (outcome{sp.LowWatermark, sp.ErrorCode}); got != tt.want || resp.Topics[0].Topic != tt.topic || sp.Partition != tt.partition {
				t.Errorf("version %d, %s/%d to %d: %+v, want %+v", version, tt.topic, tt.partition, tt.offset, got, tt.want)
			}
		}
	}
}

func TestTimestampLookupsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.Topic(t, "t", 1, nil)
		partition, disk := n.Cluster.Replica("t", 0), make(chan struct{})
		partition.Fill(apitest.Batch(1))
		var begun atomic.Int32
		partition.Records.OnSearch = func() {
			begun.Add(1)
			<-disk
		}
		ask := func(w *apitest.Client, timestamp int64) {
			defer w.Close()
			sp := kmsg.NewListOffsetsRequestTopicPartition()
			sp.Timestamp = timestamp
			request := &kmsg.ListOffsetsRequest{Version: 9, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{sp}}}}
			w.Send(t, request)
			_, body := w.Receive(t)
			if got := apitest.DecodeResponse(t, request, body).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 || got.Offset != 0 {
				t.Errorf("timestamp %d: %+v", timestamp, got)
			}
		}
		var all sync.WaitGroup
		defer all.Wait()
		defer close(disk)
		for range 3 * searchSlots {
			w := n.Dial()
			all.Go(func() { ask(w, 0) })
		}
		if synctest.Wait(); begun.Load() != searchSlots {
			t.Errorf("%d searches are under way", begun.Load())
		}
		ask(n.Dial(), earliestOffset) // which reads no batch, and waits for none of them
	})
}
