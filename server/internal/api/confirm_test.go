package api

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// A replica that believes it leads returns no leader-only state unless a majority confirms that. A
// confirmed leader returns all of it.
func TestUnconfirmedLeaderReturnsOnlyErrors(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	p.Fill(apitest.Batch(1), apitest.Batch(2))
	listed := func(timestamp int64) func(*testing.T) (int16, int64) {
		return func(t *testing.T) (int16, int64) {
			req, asked := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic()
			req.SetVersion(9)
			sp := kmsg.NewListOffsetsRequestTopicPartition()
			sp.Timestamp, sp.CurrentLeaderEpoch = timestamp, -1
			asked.Topic, asked.Partitions = "t", append(asked.Partitions, sp)
			req.Topics = append(req.Topics, asked)
			got := n.Call(t, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
			return got.ErrorCode, got.Offset
		}
	}
	ended := func(epoch int32) func(*testing.T) (int16, int64) {
		return func(t *testing.T) (int16, int64) {
			req, asked := kmsg.NewPtrOffsetForLeaderEpochRequest(), kmsg.NewOffsetForLeaderEpochRequestTopic()
			req.SetVersion(4)
			sp := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
			sp.CurrentLeaderEpoch, sp.LeaderEpoch = -1, epoch
			asked.Topic, asked.Partitions = "t", append(asked.Partitions, sp)
			req.Topics = append(req.Topics, asked)
			got := n.Call(t, req).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
			return got.ErrorCode, got.EndOffset
		}
	}
	fetched := func(offset int64) func(*testing.T) (int16, int64) {
		return func(t *testing.T) (int16, int64) {
			req := apitest.FetchRequest(12, apitest.FetchTopic("t", topic.ID, 0))
			req.Topics[0].Partitions[0].FetchOffset = offset
			got := n.Call(t, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			return got.ErrorCode, got.HighWatermark
		}
	}
	deleted := func(offset int64) func(*testing.T) (int16, int64) {
		return func(t *testing.T) (int16, int64) {
			req, asked := kmsg.NewPtrDeleteRecordsRequest(), kmsg.NewDeleteRecordsRequestTopic()
			req.SetVersion(2)
			req.TimeoutMillis = 1000
			sp := kmsg.NewDeleteRecordsRequestTopicPartition()
			sp.Offset = offset
			asked.Topic, asked.Partitions = "t", append(asked.Partitions, sp)
			req.Topics = append(req.Topics, asked)
			got := n.Call(t, req).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
			return got.ErrorCode, got.LowWatermark
		}
	}
	outOfRange, refused := kerr.OffsetOutOfRange.Code, kerr.NotLeaderForPartition.Code
	for _, row := range []struct {
		name  string
		ask   func(*testing.T) (code int16, offset int64)
		code  int16 // of a leader that is confirmed
		value int64
		free  bool // of confirmation
	}{
		{"the latest offset", listed(latestOffset), 0, 2, false},
		{"the earliest offset", listed(earliestOffset), 0, 0, false},
		{"an offset by time", listed(1 << 50), 0, -1, false},
		{"the end of its epoch", ended(5), 0, 2, false},
		{"the end of an older epoch", ended(4), 0, 1, false},
		{"an epoch that it does not know", ended(6), 0, -1, false},
		{"a fetch above the end", fetched(9), outOfRange, -1, false},
		{"a trim above the end", deleted(9), outOfRange, -1, false},
		{"records", fetched(0), 0, 2, true},
		{"a trim", deleted(0), 0, 0, true},
	} {
		t.Run(row.name, func(t *testing.T) {
			p.Deposed.Store(false)
			before := p.Confirmed.Load()
			if code, value := row.ask(t); code != row.code || value != row.value {
				t.Errorf("confirmed: %v, %d", kerr.ErrorForCode(code), value)
			}
			if asked := p.Confirmed.Load() > before; asked == row.free {
				t.Errorf("the group was asked: %v", asked)
			}
			p.Deposed.Store(true)
			code, value := row.ask(t)
			switch {
			case row.free && (code != row.code || value != row.value):
				t.Errorf("records that are committed need no confirmation: %v, %d", kerr.ErrorForCode(code), value)
			case !row.free && (code != refused || value != -1):
				t.Errorf("not confirmed: %v, %d", kerr.ErrorForCode(code), value)
			}
		})
	}
}

// TestUnconfirmedCoordinator: the groups' hook asks the partition of the offsets topic,
// in the coordinator's term.
func TestUnconfirmedCoordinator(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, offsetsTopic, 1, nil)
	p := n.Cluster.Replica(offsetsTopic, 0)
	store := offsetsStore(n.Cluster)
	for _, row := range []struct {
		name      string
		number    int32
		term      segment.Term
		overtaken bool
		want      error
	}{
		{"confirmed", 0, 5, false, nil},
		{"another term", 0, 4, false, coordinator.ErrNotCoordinator},
		{"overtaken", 0, 5, true, coordinator.ErrNotCoordinator},
		{"no such partition", 7, 5, false, coordinator.ErrNotCoordinator},
	} {
		p.Deposed.Store(row.overtaken)
		if err := store.Confirm(t.Context(), row.number, row.term); !errors.Is(err, row.want) {
			t.Errorf("%s: %v, want %v", row.name, err, row.want)
		}
	}
	// The coordinator has the hook.
	p.Deposed.Store(false)
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version, fetch.Group = 7, "g"
	code := func() int16 { return n.Call(t, fetch).(*kmsg.OffsetFetchResponse).ErrorCode }
	apitest.Eventually(t, "the coordinator has loaded", func() bool { return code() == 0 })
	p.Deposed.Store(true)
	if got := code(); got != kerr.NotCoordinator.Code {
		t.Errorf("positions of a coordinator that was overtaken: %v", kerr.ErrorForCode(got))
	}
	if l := p.Leadership(); l != (replication.Leadership{Leader: true, Ready: true, Term: 5}) {
		t.Errorf("it believes to be %+v: the test proves nothing", l)
	}
}
