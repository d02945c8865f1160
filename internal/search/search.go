package search

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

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

	decoder *schemacodec.Decoder
}

// New returns a Search, which takes the decoder over. With a nil decoder it searches the stored bytes.
func New(q *Query, decoder *schemacodec.Decoder) *Search {
	s := &Search{Query: q, decoder: decoder}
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
	if len(s.key) > 0 && !s.hasKey(ctx, r) {
		return false, nil
	}
	if s.text == nil && s.Filter == nil {
		return true, nil
	}

	decoded := s.searchable(ctx, r, keyAndValue)
	if !s.text.In(decoded) {
		return false, nil
	}
	return s.passesFilter(decoded)
}

func (s *Search) hasKey(ctx context.Context, r *kgo.Record) bool {
	return bytes.Equal(r.Key, s.key) || bytes.Equal(s.searchable(ctx, r, keyOnly).Key, s.key)
}

func (s *Search) passesFilter(r *kgo.Record) (bool, error) {
	if s.Filter == nil {
		return true, nil
	}

	matches, err := s.Evaluate(r)
	switch {
	case err == nil:
		return matches, nil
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

// searchable returns the record as the conditions see it.
func (s *Search) searchable(ctx context.Context, r *kgo.Record, parts [2]bool) *kgo.Record {
	if s.decoder == nil {
		return r
	}

	s.decoder.Parts = parts
	decoded, err := s.decoder.Decode(ctx, r)
	switch {
	case err != nil:
		// The record has a decoded form, which may match, and the registry withholds it.
		s.MarkUnfinished(r.Topic, &SchemaError{Err: errors.Unwrap(err)})
	case decoded.Fault != "" && parts == keyAndValue:
		// No schema fits, so the stored bytes are all there is.
		s.searchedRaw.add(r, decoded.Fault)
	}
	return decoded.Searchable()
}

// Decode returns a match as it is shown. What cannot be decoded stays raw, and has a Fault.
func (s *Search) Decode(ctx context.Context, r *kgo.Record) schemacodec.Decoded {
	if s.decoder == nil {
		return schemacodec.Decoded{Record: r}
	}

	s.decoder.Parts = keyAndValue
	decoded, err := s.decoder.Decode(ctx, r)
	if err != nil {
		decoded.Fault = errors.Unwrap(err).Error()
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
		}
		return response, outage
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
