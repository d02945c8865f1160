package search

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/server/recordfilter"
)

// ErrNotTested is wrapped by an Evaluate that has not run the filter on a record, which may thus match.
var ErrNotTested = errors.New("the filter was not run")

// Search tests records against a Query. One goroutine at a time may use it.
type Search struct {
	*Query
	Report
	// Evaluate runs the query's filter. A broker replaces it, to run the filter within its own bounds.
	Evaluate func(*kgo.Record) (bool, error)

	decoder   *schemacodec.Decoder
	finder    textFinder
	keyAsJSON any // nil unless the query's key is JSON
}

// New returns a Search, which takes the decoder over. With a nil decoder it searches the stored bytes.
func New(q *Query, decoder *schemacodec.Decoder) *Search {
	s := &Search{Query: q, decoder: decoder, finder: textFinder{text: q.text}, keyAsJSON: parseJSON(q.key)}
	if q.Filter != nil {
		s.Evaluate = q.Filter.Match
	}
	if decoder != nil {
		decoder.Registry = failingFast(decoder.Registry)
	}
	return s
}

// Match reports whether a record meets all conditions. It decodes only what they need. An error means
// that the search cannot go on.
func (s *Search) Match(ctx context.Context, r *kgo.Record) (bool, error) {
	if !s.covers(r.Timestamp) {
		return false, nil
	}
	s.Records++

	if s.trace != nil && !hasTrace(r, s.trace) {
		return false, nil
	}
	if len(s.key) > 0 && !s.matchKey(ctx, r) {
		return false, nil
	}
	if len(s.text) == 0 && s.Filter == nil {
		return true, nil
	}

	decoded, err := s.decode(ctx, r, keyAndValue)
	s.reportUndecoded(decoded, err)
	searchable := decoded.Searchable()

	// Decoding can hide a text, as when it turns a field of bytes into base64.
	wasDecoded := decoded.Record != r
	hasText := s.finder.in(searchable) || wasDecoded && s.finder.in(r)
	if !hasText {
		return false, nil
	}
	return s.passesFilter(ctx, searchable)
}

// matchKey compares the stored key, and then the decoded one.
func (s *Search) matchKey(ctx context.Context, r *kgo.Record) bool {
	if bytes.Equal(r.Key, s.key) {
		return true
	}

	decoded, err := s.decode(ctx, r, keyOnly)
	s.reportUndecoded(decoded, err)
	if decoded.IDs[schemas.Key] == 0 {
		return false
	}

	// A string may be typed without its quotes, and a record with its fields in any order.
	if bytes.Equal(decoded.Searchable().Key, s.key) {
		return true
	}
	return s.keyAsJSON != nil && reflect.DeepEqual(parseJSON(decoded.Key), s.keyAsJSON)
}

// parseJSON returns nil for null, and for what is not JSON. Numbers stay exact.
func parseJSON(data []byte) any {
	if !json.Valid(data) {
		return nil
	}

	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var value any
	_ = decoder.Decode(&value) // it is valid
	return value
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
		// The registry is down, or denies the schema.
		s.MarkUnfinished(d.Topic, &SchemaError{Err: err})
	case d.SchemaUnusable:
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

var errSchemaDenied = errors.New("the registry denies access to the schema")

// failingFast returns a client that waits only once for a registry that is down. It also turns a
// denial into an error of the transport, which a Decoder tells apart from a damaged record.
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
		case response.Status == http.StatusForbidden, response.Status == http.StatusUnauthorized:
			return schemas.Response{}, errSchemaDenied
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
	if response.Status == http.StatusOK {
		return true
	}

	var rejection schemas.Error
	hasOwnCode := json.Unmarshal(response.Body, &rejection) == nil && rejection.Code > response.Status
	return hasOwnCode && response.Status < http.StatusInternalServerError
}

// Place names a record as TOPIC/PARTITION/OFFSET.
func Place(r *kgo.Record) string { return fmt.Sprintf("%s/%d/%d", r.Topic, r.Partition, r.Offset) }
