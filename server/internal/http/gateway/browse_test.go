package gateway

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// endlessTopic returns a topic that gives each fetch ten records, and notes where each began.
func endlessTopic(t *testing.T, fetched *[]int64) *Topic {
	cluster := apitest.NewCluster(t, 3)
	g := New(Config{Cluster: ledCluster{cluster}, ReadMemory: 1 << 20,
		Request: func(_ context.Context, _ metadata.NodeID, _ acl.Subject, request kmsg.Request, _ int64) (kmsg.Response, error) {
			asked := request.(*kmsg.FetchRequest).Topics[0]
			from, batch := asked.Partitions[0].FetchOffset, segment.Build(make([]segment.Record, 10), segment.BuildOptions{})
			binary.BigEndian.PutUint64(batch, uint64(from))
			*fetched = append(*fetched, from)
			return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{
				{TopicID: asked.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{{LastStableOffset: noEnd, RecordBatches: batch}}}}}, nil
		}})
	return &Topic{caller: caller{gateway: g}, meta: cluster.LeaderlessTopic(1, 0)}
}

func TestReadAheadReleasesItsMemoryAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := endlessTopic(t, new([]int64))
		defer func() {
			synctest.Wait()
			if g := topic.gateway; recover() == nil || !g.memory.TryAcquire(g.config.ReadMemory) {
				t.Error("want a panic, and all memory free")
			}
		}()
		_ = topic.readAhead(t.Context(), offsetRange{until: noEnd}, func(*kgo.Record) error {
			synctest.Wait() // for the next response
			panic("a bug")
		})
	})
}

func TestNeighborsShareAFetch(t *testing.T) {
	var fetched, got []int64
	want := []int64{3, 4, 12, 13, 500, 509}
	err := endlessTopic(t, &fetched).WithRecords(t.Context(), 0, want, func(r *kgo.Record) error {
		got = append(got, r.Offset)
		return nil
	})
	if err != nil || !slices.Equal(got, want) || !slices.Equal(fetched, []int64{3, 13, 500}) {
		t.Errorf("got %v (%v), by fetches at %v", got, err, fetched)
	}
}

func TestASearchOutOfTimeGoesOnAtItsCursor(t *testing.T) {
	for _, backward := range []bool{false, true} {
		topic := endlessTopic(t, new([]int64))
		search, err := topic.gateway.NewSearch(t.Context(), "", "offset % 400 == 1")
		apitest.Must(t, err)
		cursor, pages := &Cursor{topic: topic.meta.ID, ranges: []offsetRange{{until: 4 * searchWindow}}}, 0
		var got []int64
		for ; cursor.Left() > 0; pages++ {
			found, err := topic.Browse(t.Context(), cursor, Page{Search: search, Backward: backward, Limit: 50})
			apitest.Must(t, err)
			for _, e := range found {
				got = append(got, e.Offset)
			}
		}
		if slices.Sort(got); pages != 4 || !slices.Equal(got, []int64{1, 401, 801}) {
			t.Errorf("backward %t: %v on %d pages", backward, got, pages)
		}
	}
}

func TestASearchEndsWithItsRequest(t *testing.T) {
	t.Parallel()
	topic := endlessTopic(t, new([]int64))
	for name, read := range map[string]func(context.Context, recordsOnly) error{
		"console": func(ctx context.Context, visit recordsOnly) error {
			return topic.readAhead(ctx, offsetRange{until: noEnd}, visit)
		},
		"API": func(ctx context.Context, visit recordsOnly) error {
			reader := topic.NewReader(ctx, topic.CursorAt(map[int32]int64{0: 0}))
			defer reader.Close()
			return reader.Poll(leaderTimeout, visit)
		},
	} {
		ctx, leave := context.WithCancel(t.Context())
		search, err := topic.gateway.NewSearch(ctx, "", "true")
		apitest.Must(t, err)
		search.slots = nil // as if others held them all
		err = read(ctx, func(r *kgo.Record) error {
			leave()
			search.Match(r, search.Decode(ctx, r))
			return nil
		})
		if err == nil || search.Failures != 1 {
			t.Errorf("%s: %v after %d records, want an error after one", name, err, search.Failures)
		}
	}
}
