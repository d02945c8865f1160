package gateway

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/relay"
)

// keyedTopic returns a topic whose leader takes a while, and then responds so.
func keyedTopic(t *testing.T, respond func() (kmsg.Response, error)) *Topic {
	topic := endlessTopic(t, nil)
	topic.meta.Configs = map[string]string{protocol.KeyedKey: "true"}
	topic.gateway.config.Limits = func(*metadata.Topic) segment.Limits { return segment.Limits{} }
	topic.gateway.config.Request = func(ctx context.Context, _ metadata.NodeID, _ acl.Subject, request kmsg.Request, _ int64) (kmsg.Response, error) {
		if request.Key() == kmsg.Metadata.Int16() {
			topics := []kmsg.MetadataResponseTopic{{Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)}}
			topics[0].UnknownTags.Set(tags.Keyed, nil)
			return &kmsg.MetadataResponse{Topics: topics}, nil
		}
		if p, ok := request.(*kmsg.ProduceRequest); ok && len(p.Topics) == 0 {
			return p.ResponseKind(), nil
		}
		select {
		case <-time.After(3 * time.Second):
			return respond()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return topic
}

func TestKeyedWritesRepeatOnlyAfterDefiniteFailures(t *testing.T) {
	for _, row := range []struct {
		failure        error
		times          int
		fails, unknown bool
	}{{kerr.NotEnoughReplicas, 2, false, false}, {kerr.NotEnoughReplicas, 99, true, false}, {relay.ErrNotSent, 2, false, false}, {io.EOF, 1, true, true}} {
		synctest.Test(t, func(t *testing.T) {
			sent, records := 0, []*kgo.Record{{Key: []byte("k")}}
			topic := keyedTopic(t, func() (kmsg.Response, error) {
				partitions := make([]kmsg.ProduceResponseTopicPartition, 1)
				if sent++; sent <= row.times {
					code, coded := errors.AsType[*kerr.Error](row.failure)
					if !coded {
						return nil, row.failure
					}
					partitions[0].ErrorCode = code.Code
				}
				return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: partitions}}}, nil
			})
			_, err := topic.Append(t.Context(), -1, records)
			if failure, ok := errors.AsType[*Error](err); (err != nil) != row.fails || (ok && failure.Unknown) != row.unknown {
				t.Errorf("%+v: Append gives %v", row, err)
			}
			sent = 0
			if failure, ok := topic.Produce(t.Context(), records)[records[0]]; ok != row.fails || (ok && failure.Unknown) != row.unknown {
				t.Errorf("%+v: Produce gives %v", row, failure)
			}
		})
	}
}

func TestReadsByKeyShareTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := keyedTopic(t, func() (kmsg.Response, error) {
			batch := segment.Build([]segment.Record{{Headers: make([]segment.RecordHeader, 10_000)}}, segment.BuildOptions{})
			response := &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: batch}}}}}
			response.UnknownTags.Set(tags.KeyRead, []byte("{}"))
			return response, nil
		})
		read := func(meanwhile func() error) error {
			return topic.WithKey(t.Context(), KeyRead{}, func(int64, []*kgo.Record) error { return meanwhile() })
		}
		alone := func() error { return read(func() error { return nil }) }
		if second, later := read(alone), alone(); !errors.Is(second, errNoReadMemory) || later != nil {
			t.Errorf("a second read gives %v, and a later one %v", second, later)
		}
	})
}
