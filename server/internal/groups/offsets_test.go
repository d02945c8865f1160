package groups

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// TestOffsetInARecreatedTopic has a group at offset 7 in a topic, while the coordinator's metadata
// shows a topic of that name that was created at a lower index.
func TestOffsetInARecreatedTopic(t *testing.T) {
	early := &Topic{Name: "t", ID: segment.TopicID{1}, Created: 10, Partitions: 1}
	late := &Topic{Name: "t", ID: segment.TopicID{2}, Created: 20, Partitions: 1}
	for name, row := range map[string]struct {
		truth              *Topic
		unreachable        error
		version            int16
		fetched, committed int16
		after              int64
	}{
		"behind, by name": {late, nil, 9, codeUnknownTopicID, codeNone, 8},
		"behind, by id":   {late, nil, 10, codeUnknownTopicID, codeUnknownTopicID, 7},
		"cut off":         {late, context.DeadlineExceeded, 9, codeUnknownTopicID, codeNotAvailable, 7},
		"recovered":       {early, nil, 10, codeNone, codeNone, 8},
	} {
		synctest.Test(t, func(t *testing.T) {
			var known atomic.Pointer[Topic]
			c, _ := start(t, func(cfg *Config) {
				cfg.Topics = func(string) (Topic, bool) { return *known.Load(), true }
				cfg.TopicsByID = func(id segment.TopicID) (Topic, bool) { return *known.Load(), known.Load().ID == id }
				cfg.CatchUp = func(context.Context) error {
					if row.unreachable == nil {
						known.Store(row.truth)
					}
					return row.unreachable
				}
			})
			defer c.Close()
			synctest.Wait() // loaded
			commit := func(in *Topic, offset int64, want int16) {
				known.Store(in)
				r := commitRequest("g", offset, 0)
				r.Version, r.Topics[0].TopicID = row.version, in.ID
				if got := commitCode(c.Handle(t.Context(), r, ClientInfo{})); got != want {
					t.Errorf("%s: commit of %d: %s, want %s", name, offset, codeName(got), codeName(want))
				}
			}
			fetch := func(in *Topic, offset int64, want int16) {
				known.Store(in)
				r := &kmsg.OffsetFetchRequest{Version: 10, Groups: []kmsg.OffsetFetchRequestGroup{
					{Group: "g", Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: in.ID, Partitions: []int32{0}}}}}}
				got := c.Handle(t.Context(), r, ClientInfo{}).(*kmsg.OffsetFetchResponse).Groups[0].Topics[0].Partitions[0]
				if got.Offset != offset || got.ErrorCode != want {
					t.Errorf("%s: fetched %d, %s; want %d, %s", name, got.Offset, codeName(got.ErrorCode), offset, codeName(want))
				}
			}
			commit(late, 7, codeNone)
			fetch(early, -1, row.fetched)
			commit(early, 8, row.committed)
			fetch(row.truth, row.after, codeNone)
		})
	}
}

func TestStaleMetadataHidesNoOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stale, cutOff atomic.Bool
		topic := Topic{Name: "t", ID: segment.TopicID{1}, Created: 10, Partitions: 1}
		c, _ := start(t, func(cfg *Config) {
			cfg.Topics = func(string) (Topic, bool) { return topic, !stale.Load() }
			cfg.TopicsByID = func(segment.TopicID) (Topic, bool) { return topic, !stale.Load() }
			cfg.CatchUp = func(context.Context) error {
				if cutOff.Load() {
					return context.DeadlineExceeded
				}
				stale.Store(false)
				return nil
			}
		})
		defer c.Close()
		synctest.Wait() // loaded
		c.Handle(t.Context(), commitRequest("g", 7, 0), ClientInfo{})
		for _, fails := range []bool{true, false} {
			stale.Store(true)
			cutOff.Store(fails)
			r := &kmsg.OffsetFetchRequest{Version: 10, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}}
			got := c.Handle(t.Context(), r, ClientInfo{}).(*kmsg.OffsetFetchResponse).Groups[0]
			if (got.ErrorCode != codeNone) != fails || !fails && (len(got.Topics) != 1 || got.Topics[0].Partitions[0].Offset != 7) {
				t.Errorf("cut off %v: %+v", fails, got)
			}
		}
	})
}
