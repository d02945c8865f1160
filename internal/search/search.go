package search

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/rules/typedkey"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// ErrNotTested is wrapped by an Evaluate that has not run the filter on a record, which may thus match.
var ErrNotTested = errors.New("the filter was not run")

// Search tests records against a Query. One goroutine at a time may use it.
type Search struct {
	*Query
	Report
	// Evaluate runs the query's filter. A broker replaces it, to run the filter within its own bounds.
	Evaluate func(*kgo.Record) (bool, error)

	decoder    *schemacodec.Decoder
	keyFinder  *typedkey.Finder
	textFinder *TextFinder
	pending    pendingMatches
	claims     claims
}

// New returns a Search that decodes records with a codec. With nil it searches the stored bytes.
func New(q *Query, codec *schemacodec.Codec) *Search {
	s := &Search{Query: q, keyFinder: typedkey.NewFinder(q.key), textFinder: NewTextFinder(q.text)}
	if q.Filter != nil {
		s.Evaluate = q.Filter.Match
	}
	if codec != nil {
		s.decoder = &schemacodec.Decoder{Codec: *codec, Mixed: true, Automatic: true}
		s.decoder.Registry = failingFast(codec.Registry)
	}
	return s
}

// Match reports whether a record meets all conditions. It decodes only what they need. An error means
// that the search cannot go on. The matches in the schedules of AddSchedules come from Pending instead.
func (s *Search) Match(ctx context.Context, r *kgo.Record) (bool, error) {
	if s.pending.schedules[r.Topic] {
		return false, s.noteScheduled(ctx, r)
	}

	if s.pending.targets[r.Topic] {
		s.claims.noteArrival(r)
	}
	return s.matchInPeriod(ctx, r)
}

// matchInPeriod is Match for a record to which the whole period applies.
func (s *Search) matchInPeriod(ctx context.Context, r *kgo.Record) (bool, error) {
	if !s.covers(r.Timestamp) {
		return false, nil
	}
	s.Records++
	return s.meetsConditions(ctx, r)
}

// meetsConditions is Match without the period.
func (s *Search) meetsConditions(ctx context.Context, r *kgo.Record) (bool, error) {
	if s.trace != nil && !hasTrace(r, s.trace) {
		return false, nil
	}
	if len(s.key) > 0 && !s.matchKey(ctx, r) && !s.matchScheduledKey(ctx, r) {
		return false, nil
	}
	if len(s.text) == 0 && s.Filter == nil {
		return true, nil
	}

	decoded, err := s.decode(ctx, r, keyAndValue)
	s.reportUndecoded(decoded, err)
	if !s.textFinder.In(r, decoded) {
		return false, nil
	}
	return s.passesFilter(ctx, decoded.Searchable())
}

// matchKey compares the stored key, and then the decoded one.
func (s *Search) matchKey(ctx context.Context, r *kgo.Record) bool {
	return s.keyFinder.IsStored(r.Key) || s.keyFinder.IsDecoded(s.DecodeKey(ctx, r))
}

func (s *Search) passesFilter(ctx context.Context, r *kgo.Record) (bool, error) {
	if s.Filter == nil {
		return true, nil
	}

	matches, err := s.Evaluate(r)
	switch {
	case err == nil:
		if mismatch := s.Filter.Mismatch(); mismatch != "" {
			s.mismatches.add(r, mismatch)
		}
		return matches, nil
	case ctx.Err() != nil:
		// The search has ended while the filter waited for its turn.
		return false, context.Cause(ctx)
	case errors.Is(err, recordfilter.ErrTooSlow):
		// The filter may still be running, and is of no more use.
		return false, fmt.Errorf("the filter stops at %s: %w", Place(r), err)
	case errors.Is(err, ErrNotTested):
		s.MarkUnfinished(r.Topic, err)
	default:
		s.filterFailures.add(r, err.Error())
	}
	return false, nil
}

// The parts of a record to decode.
var (
	keyOnly     = [2]bool{schemas.Key: true}
	keyAndValue = [2]bool{schemas.Key: true, schemas.Value: true}
)

// decode decodes some parts of a record. With the registry's error it still returns the record.
func (s *Search) decode(ctx context.Context, r *kgo.Record, parts [2]bool) (schemacodec.Decoded, error) {
	if s.decoder == nil {
		return schemacodec.Decoded{Record: r}, nil
	}

	s.decoder.Parts = parts
	decoded, err := s.decoder.Decode(ctx, r)

	// The wrapper names the record, and topics are to share a reason.
	return decoded, errors.Unwrap(err)
}

// reportUndecoded takes the results of decode for a record that a condition needs decoded.
func (s *Search) reportUndecoded(d schemacodec.Decoded, err error) {
	switch {
	case err != nil:
		// The registry is down.
		s.MarkUnfinished(d.Topic, &SchemaError{Err: err})
	case d.SchemaUnusable:
		// The registry denies the schema, or has none that can be parsed.
		s.MarkUnfinished(d.Topic, &SchemaError{Err: errors.New(d.Fault)})
	case d.Fault != "":
		// The record is damaged, or only begins like a schema's id. Its stored bytes are all there is.
		s.searchedRaw.add(d.Record, d.Fault)
	}
}

// Decode returns a match as it is shown. What cannot be decoded stays raw, and has a Fault.
func (s *Search) Decode(ctx context.Context, r *kgo.Record) schemacodec.Decoded {
	decoded, err := s.decode(ctx, r, keyAndValue)
	if err != nil {
		decoded.Fault = err.Error()
	}
	if err != nil || decoded.SchemaUnusable {
		s.shownRaw.add(r, decoded.Fault)
	}
	return decoded
}

// SchemaError is why a topic is unfinished whose records were searched without their schemas.
type SchemaError struct{ Err error }

// Error gives the registry's reason.
func (e *SchemaError) Error() string {
	return "records were searched without their schemas: " + e.Err.Error()
}

// Unwrap returns the registry's error.
func (e *SchemaError) Unwrap() error { return e.Err }

// failingFast returns a client that waits only once for a registry that is down, or rejects the login.
func failingFast(registry schemaclient.Client) schemaclient.Client {
	var outage error
	return func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
		if outage != nil {
			return schemas.Response{}, outage
		}

		response, err := registry(ctx, request)
		switch {
		case ctx.Err() != nil:
			// The search has ended, which says nothing about the registry.
			return response, err
		case err != nil:
			outage = err
		case response.Status == http.StatusUnauthorized:
			outage = errors.New("the registry rejects the login")
		case !isAboutTheSchema(response):
			outage = fmt.Errorf("the registry responds with status %d", response.Status)
		default:
			return response, nil
		}
		return schemas.Response{}, outage
	}
}

// isAboutTheSchema reports whether a response has a schema, or says what is wrong with it. The bare
// 404 of a wrong URL does not.
func isAboutTheSchema(response schemas.Response) bool {
	if response.Status == http.StatusOK || response.Status == http.StatusForbidden {
		return true
	}

	var rejection schemas.Error
	hasOwnCode := json.Unmarshal(response.Body, &rejection) == nil && rejection.Code > response.Status
	return hasOwnCode && response.Status < http.StatusInternalServerError
}

// Place names a record as TOPIC/PARTITION/OFFSET.
func Place(r *kgo.Record) string { return fmt.Sprintf("%s/%d/%d", r.Topic, r.Partition, r.Offset) }
