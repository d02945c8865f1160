package gateway

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// threeLeaders is a cluster in which the brokers 1 to 3 lead the partitions in turn.
type threeLeaders struct{ Cluster }

func (threeLeaders) Leader(_ segment.TopicID, partition int32) (replication.LeaderInfo, bool) {
	return replication.LeaderInfo{Node: metadata.NodeID(1 + partition%3)}, true
}

// lookupRig is a topic whose partition p ends at 1000+p. Each rejection is returned once.
type lookupRig struct {
	*Topic

	mu         sync.Mutex
	rejections map[int32]*kerr.Error
	sizes      []int // of the requests
}

func newLookupRig(partitions int, rejections map[int32]*kerr.Error) *lookupRig {
	r := &lookupRig{rejections: rejections}
	g := New(Config{Cluster: threeLeaders{}, Request: r.respond})
	r.Topic = &Topic{caller: caller{gateway: g}, meta: &metadata.Topic{Partitions: make([]metadata.Partition, partitions)}}
	return r
}

func (r *lookupRig) respond(_ context.Context, node metadata.NodeID, _ acl.Subject, request kmsg.Request, _ int64) (kmsg.Response, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	asked := request.(*kmsg.ListOffsetsRequest).Topics[0].Partitions
	r.sizes = append(r.sizes, len(asked))

	var topic kmsg.ListOffsetsResponseTopic
	for _, p := range slices.Backward(asked) {
		listed := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: 1000 + int64(p.Partition)}
		if node != metadata.NodeID(1+p.Partition%3) {
			listed.ErrorCode = kerr.NotLeaderForPartition.Code
		}
		if rejection := r.rejections[p.Partition]; rejection != nil {
			listed.ErrorCode = rejection.Code
			delete(r.rejections, p.Partition)
		}
		topic.Partitions = append(topic.Partitions, listed)
	}
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{topic}}, nil
}

func TestOffsetsAreAskedOfEachLeaderTogether(t *testing.T) {
	for name, c := range map[string]struct {
		partitions int
		rejections map[int32]*kerr.Error
		sizes      []int
	}{
		"few partitions":      {48, nil, []int{16, 16, 16}},
		"many partitions":     {120, nil, []int{8, 8, 8, 32, 32, 32}},
		"a change of leaders": {48, map[int32]*kerr.Error{7: kerr.NotLeaderForPartition}, []int{1, 16, 16, 16}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newLookupRig(c.partitions, c.rejections)
			offsets, err := r.Offsets(t.Context(), nil, End)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}

			for partition := range int32(c.partitions) {
				if offsets[partition] != 1000+int64(partition) {
					t.Errorf("%s: partition %d ends at %d", name, partition, offsets[partition])
				}
			}
			slices.Sort(r.sizes)
			if !slices.Equal(r.sizes, c.sizes) {
				t.Errorf("%s: the requests had %v partitions, want %v", name, r.sizes, c.sizes)
			}
		})
	}
}

func TestALookupWaitsForNoLeaderOnceAPartitionHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLookupRig(6, map[int32]*kerr.Error{0: kerr.NotLeaderForPartition, 5: kerr.KafkaStorageError})
		began := time.Now()

		_, err := r.Offsets(t.Context(), nil, End)
		failure, _ := errors.AsType[*Error](err)
		if failure == nil || failure.Code != kerr.KafkaStorageError || time.Since(began) > 0 {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestAHungLeaderCostsALookupOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLookupRig(MaxPartitions, nil)
		r.gateway.config.Request = func(ctx context.Context, _ metadata.NodeID, _ acl.Subject, _ kmsg.Request, _ int64) (kmsg.Response, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		began := time.Now()

		_, err := r.Offsets(t.Context(), nil, End)
		if err == nil || time.Since(began) != 11*time.Second {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}
