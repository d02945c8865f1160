package keyed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// ErrHistoryChanged ends a history whose next page does not continue the last.
var ErrHistoryChanged = errors.New("records of the key were deleted while its history was read; read it again")

// Page is one response to a read.
type Page struct {
	tags.KeyResponse
	Records []*kgo.Record // by offset
}

// Get returns a key's last record, whose offset is its version, or nil if the key is absent.
func (t *Topic) Get(ctx context.Context, key []byte) (*kgo.Record, error) {
	page, err := t.read(ctx, tags.KeyRequest{Key: key}, 0)
	if err != nil || len(page.Records) == 0 {
		return nil, err
	}
	return page.Records[0], nil
}

// History yields a key's records since its last tombstone, from an offset up to the version of the
// first page. That page may be empty, and an error comes last. Each page has the timeout.
func (t *Topic) History(ctx context.Context, key []byte, from int64, timeout time.Duration) iter.Seq2[Page, error] {
	read := func(from int64) (Page, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return t.read(ctx, tags.KeyRequest{Key: key, History: true}, from)
	}
	return func(yield func(Page, error) bool) {
		page, err := read(max(from, 0))
		for version := page.Version; err == nil; {
			page.Version, page.Records = version, slices.DeleteFunc(page.Records, func(r *kgo.Record) bool { return r.Offset > version })
			last := version
			if len(page.Records) > 0 {
				last = page.Records[len(page.Records)-1].Offset
			}
			if !yield(page, nil) || last == version {
				return
			}
			if page, err = read(last + 1); err == nil && page.Previous != last {
				err = ErrHistoryChanged
			}
		}
		yield(Page{}, err)
	}
}

func (t *Topic) read(ctx context.Context, query tags.KeyRequest, from int64) (page Page, err error) {
	err = t.retry(ctx, func(l *layout) (err error) {
		page, err = t.fetch(ctx, l, l.partitionOf(query.Key), query, from)
		return err
	})
	return page, err
}

var codecs = sync.OnceValue(func() kgo.Decompressor { return kgo.DefaultDecompressor() })

func (t *Topic) fetch(ctx context.Context, l *layout, partition int32, query tags.KeyRequest, from int64) (page Page, _ error) {
	if l.leaders[partition] < 0 {
		return page, errNoLeader
	}
	request, want := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	want.Partition, want.FetchOffset = partition, from
	request.Topics = []kmsg.FetchRequestTopic{{Topic: t.name, TopicID: l.id, Partitions: []kmsg.FetchRequestTopicPartition{want}}}
	content, _ := json.Marshal(query) // no field can fail
	request.UnknownTags.Set(tags.KeyRead, content)
	response, err := t.ask(ctx, l.leaders[partition], request)
	if err != nil {
		return page, err
	}
	got := response.(*kmsg.FetchResponse)
	if len(got.Topics) != 1 || len(got.Topics[0].Partitions) != 1 || json.Unmarshal(tags.Get(&got.UnknownTags, tags.KeyRead), &page.KeyResponse) != nil {
		return page, cmp.Or(errorOf(got.ErrorCode, nil), errMalformed)
	}
	p := &got.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return page, errorOf(p.ErrorCode, &page.Message)
	}
	decoded, _ := ops.DecodeRecords(kgo.ProcessFetchPartitionOpts{Topic: t.name, Partition: partition}, p, codecs())
	page.Records = decoded.Records
	return page, decoded.Err
}
