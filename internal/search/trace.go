package search

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// traceHeader is the header of W3C Trace Context: VERSION-TRACEID-PARENTID-FLAGS.
const traceHeader = "traceparent"

var traceID = regexp.MustCompile(`^[[:xdigit:]]{32}$`)

// parseTrace reads a trace id, or takes it from a whole traceparent.
func parseTrace(text string) ([]byte, error) {
	id := traceIn([]byte(text))
	if id == nil {
		id = bytes.TrimSpace([]byte(text))
	}

	if !isTraceID(id) {
		hint := "give its 32 hex digits, not all zero, or a whole traceparent"
		return nil, &InputError{Field: "trace", Err: fmt.Errorf("%.80q is no trace id", text), Hint: hint}
	}
	return id, nil
}

// isTraceID also rejects the id of all zeros, which stands for no trace.
func isTraceID(id []byte) bool {
	return traceID.Match(id) && len(bytes.Trim(id, "0")) > 0
}

// traceIn returns the second field of a traceparent, or nil if the text has another form.
func traceIn(traceparent []byte) []byte {
	const start, end = 3, 35

	// Some frameworks write the values of headers as JSON strings.
	traceparent = bytes.Trim(traceparent, " \t\"")
	if len(traceparent) <= end || traceparent[start-1] != '-' || traceparent[end] != '-' {
		return nil
	}
	return traceparent[start:end]
}

// hasTrace reports whether a traceparent header of the record has this trace id.
func hasTrace(r *kgo.Record, id []byte) bool {
	for _, h := range r.Headers {
		if strings.EqualFold(h.Key, traceHeader) && bytes.EqualFold(traceIn(h.Value), id) {
			return true
		}
	}
	return false
}

// TraceOf returns the trace id by which a search finds the record, or "" if it has none.
func TraceOf(r *kgo.Record) string {
	for _, h := range r.Headers {
		id := traceIn(h.Value)
		if strings.EqualFold(h.Key, traceHeader) && isTraceID(id) {
			return strings.ToLower(string(id))
		}
	}
	return ""
}
