package keyed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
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

// Reader reads the keys of a topic.
type Reader struct {
	Topic *Topic
	// Stale allows results that lack the writes of the last [tags.MaxStaleness], which spares the
	// leader a round trip to its followers. Otherwise reads are linearizable.
	Stale bool
}

// Get is a linearizable [Reader.Get].
func (t *Topic) Get(ctx context.Context, key []byte) (*kgo.Record, error) {
	return Reader{Topic: t}.Get(ctx, key)
}

// History is a linearizable [Reader.History].
func (t *Topic) History(ctx context.Context, key []byte, from int64, timeout time.Duration) iter.Seq2[Page, error] {
	return Reader{Topic: t}.History(ctx, key, from, timeout)
}

// Get returns a key's last record, whose offset is its version, or nil if the key is absent.
func (r Reader) Get(ctx context.Context, key []byte) (*kgo.Record, error) {
	page, err := r.Topic.read(ctx, tags.KeyRequest{Key: key, Stale: r.Stale}, 0)
	if err != nil || len(page.Records) == 0 {
		return nil, err
	}
	return page.Records[0], nil
}

// History yields a key's records since its last tombstone, from an offset up to the version of the
// first page. That page may be empty, and an error comes last. Each page has the timeout.
func (r Reader) History(ctx context.Context, key []byte, from int64, timeout time.Duration) iter.Seq2[Page, error] {
	read := func(from int64, stale bool) (Page, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return r.Topic.read(ctx, tags.KeyRequest{Key: key, History: true, Stale: stale}, from)
	}

	return func(yield func(Page, error) bool) {
		page, err := read(max(from, 0), r.Stale)
		version := page.Version

		for err == nil {
			last := page.endAt(version)
			if !yield(page, nil) || last == version {
				return
			}

			// Only the first page may be stale. A replaced leader could lack the rest of the
			// version that its successor has named, and the history would end too early.
			page, err = read(last+1, false)
			if err == nil && page.Previous != last {
				err = ErrHistoryChanged
			}
		}
		yield(Page{}, err)
	}
}

// endAt drops the records after a version. It returns the offset of the last one that is left, or
// the version if there is none.
func (p *Page) endAt(version int64) (last int64) {
	p.Version = version
	p.Records = slices.DeleteFunc(p.Records, func(r *kgo.Record) bool { return r.Offset > version })
	if len(p.Records) == 0 {
		return version
	}
	return p.Records[len(p.Records)-1].Offset
}

func (t *Topic) read(ctx context.Context, query tags.KeyRequest, from int64) (page Page, err error) {
	err = t.retry(ctx, func(l *layout) (err error) {
		page, err = t.fetch(ctx, l, l.partitionOf(query.Key), query, from)
		return err
	})
	return page, err
}

// fetch sends a query to a partition's leader, once.
func (t *Topic) fetch(ctx context.Context, l *layout, partition int32, query tags.KeyRequest, from int64) (page Page, _ error) {
	leader := l.leaders[partition]
	if leader < 0 {
		return page, errNoLeader
	}
	toLeader := func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		return t.ask(ctx, leader, request)
	}

	request := ops.Fetch{Reads: []ops.Read{{Topic: t.name, TopicID: l.id, Partition: partition, Offset: from}}}
	content, _ := json.Marshal(query) // no field can fail
	request.Tags.Set(tags.KeyRead, content)
	fetched, err := request.Send(ctx, ops.RequestorFunc(toLeader))
	if err != nil {
		return page, err
	}

	found := fetched.Pages[0]
	err = json.Unmarshal(tags.Get(&fetched.Response.UnknownTags, tags.KeyRead), &page.KeyResponse)
	if err != nil || found.Raw == nil {
		return page, cmp.Or(errorOf(fetched.Response.ErrorCode, nil), errMalformed)
	}
	if found.Err != nil {
		return page, errorOf(found.Raw.ErrorCode, &page.Message)
	}

	page.Records, _, err = found.Records()
	return page, err
}
