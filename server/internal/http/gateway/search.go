package gateway

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/rules/typedkey"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/search"
)

// maxFiltered is the largest value that a filter gets. Decoded JSON can take twenty times its size.
const maxFiltered = 2 << 20

// Search selects records. One goroutine at a time may use it.
type Search struct {
	// Decoder may be nil. Browse searches and returns the records as it decodes them.
	Decoder *schemacodec.Decoder
	// Only, unless nil, is a further condition, on the stored record.
	Only func(*kgo.Record) bool
	// Failures counts the records that were left out because the filter failed on them.
	Failures     int
	FirstFailure string

	// Each condition is nil if it was not given.
	key        []byte
	keyFinder  *typedkey.Finder
	textFinder *search.TextFinder
	filter     *recordfilter.Filter

	text, expression string // as they were given

	ctx   context.Context // of the request
	slots chan struct{}
}

// NewSearch returns a Search for a text and an expression, either of which may be empty.
func (g *Gateway) NewSearch(ctx context.Context, text, expression string) (s *Search, err error) {
	s = &Search{text: text, expression: expression, ctx: ctx, slots: g.filtering}
	if text != "" {
		s.textFinder = search.NewTextFinder([]byte(text))
	}
	if expression != "" {
		if s.filter, err = recordfilter.CompileRestricted(expression, g.Now); err != nil {
			return nil, invalidFilter(err)
		}
	}
	return s, nil
}

// NewKeySearch returns a Search for a whole key, which is not empty.
func NewKeySearch(key []byte) *Search { return &Search{key: key, keyFinder: typedkey.NewFinder(key)} }

// invalidFilter is the error for an expression that does not compile, with a hint if there is one.
func invalidFilter(err error) error {
	if hint := recordfilter.Hint(err); hint != "" {
		return errorf(kerr.InvalidRequest, "the filter is invalid: %v; %s", err, hint)
	}
	return errorf(kerr.InvalidRequest, "the filter is invalid: %v", err)
}

// Request returns the same conditions as those of a search across topics, for records of any age.
func (s *Search) Request() search.Request {
	return search.Request{Key: string(s.key), Text: s.text, Filter: s.expression, Since: "all"}
}

// Selects reports whether the Search leaves anything out.
func (s *Search) Selects() bool {
	return s.Only != nil || s.key != nil || s.textFinder != nil || s.filter != nil
}

// Match reports whether a record is selected. Key and text count as in a search across topics.
func (s *Search) Match(r *kgo.Record, decoded schemacodec.Decoded) bool {
	if s.Only != nil && !s.Only(r) {
		return false
	}
	if s.key != nil && !s.keyFinder.IsStored(r.Key) && !s.keyFinder.IsDecoded(search.DecodedKey(decoded)) {
		return false
	}
	if s.textFinder != nil && !s.textFinder.In(r, decoded) {
		return false
	}
	if s.filter == nil {
		return true
	}

	matches, err := runFilter(s.ctx, s.slots, s.filter, decoded.Searchable())
	if err != nil {
		s.noteFailure(r, err.Error())
	}
	return matches
}

// MatchShown is Match for a record that is shown with fewer decoded parts than the Decoder has, or none.
// It fails if the registry is unavailable. A record that is left out for want of its schema is a failure.
func (s *Search) MatchShown(r *kgo.Record, shown schemacodec.Decoded) (bool, error) {
	if !s.Selects() {
		return true, nil
	}

	decoded, err := s.Decoder.DecodeRest(s.ctx, shown)
	if err != nil {
		return false, err
	}

	failures := s.Failures
	matches := s.Match(r, decoded)
	if !matches && decoded.SchemaUnusable && s.Failures == failures {
		s.noteFailure(r, decoded.Fault)
	}
	return matches, nil
}

func (s *Search) noteFailure(r *kgo.Record, reason string) {
	s.Failures++
	if s.Failures == 1 {
		s.FirstFailure = fmt.Sprintf("offset %d of partition %d: %s", r.Offset, r.Partition, reason)
	}
}

var errTooLargeToFilter = fmt.Errorf("the record has more than %d MiB", maxFiltered>>20)

// runFilter runs a filter on a record within a broker's bounds, in one of the slots.
func runFilter(ctx context.Context, slots chan struct{}, filter *recordfilter.Filter, r *kgo.Record) (bool, error) {
	done, err := admitToFilter(ctx, slots, r)
	if err != nil {
		return false, err
	}
	defer done()
	return filter.Match(r)
}

// AdmitToFilter waits until the broker has room to run a filter on a record, or rejects the record.
func (g *Gateway) AdmitToFilter(ctx context.Context, r *kgo.Record) (done func(), _ error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return admitToFilter(ctx, g.filtering, r)
}

func admitToFilter(ctx context.Context, slots chan struct{}, r *kgo.Record) (done func(), _ error) {
	if Memory(r) > maxFiltered {
		return nil, errTooLargeToFilter
	}

	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
