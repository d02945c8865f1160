// Package recordtext reads and writes records as lines of JSON, and reads times as people type them.
//
// It keeps the names of release 0.3.0. Programs should use package client instead. The command line
// and the broker use internal/recordtext, which does the work.
package recordtext

import (
	"bytes"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/rules"
)

// Content is what a segment holds of a record.
type Content struct {
	Offset    int64      `json:"offset"`
	Timestamp *time.Time `json:"timestamp"` // milliseconds in UTC; null where a record has none
	Key       *string    `json:"key"`
	Value     *string    `json:"value"`
	Headers   []Header   `json:"headers"`
	Encoding  string     `json:"encoding,omitempty"`
}

// Header is a header in a Content.
type Header struct {
	Key         string  `json:"key"`
	Value       *string `json:"value"`
	Encoding    string  `json:"encoding,omitempty"`
	KeyEncoding string  `json:"key_encoding,omitempty"`
}

// ContentOf returns the fields of a record as JSON has them.
func ContentOf(r *kgo.Record) Content {
	c := recordtext.ContentOf(r)

	headers := make([]Header, len(c.Headers))
	for i, h := range c.Headers {
		headers[i] = Header(h)
	}
	return Content{Offset: c.Offset, Timestamp: c.Timestamp, Key: c.Key, Value: c.Value, Headers: headers, Encoding: c.Encoding}
}

// AppendJSON adds the record as one line of JSON.
func AppendJSON(line *bytes.Buffer, r *kgo.Record) error { return recordtext.AppendJSON(line, r) }

// AppendWithJSONValue is AppendJSON with this JSON for the value.
func AppendWithJSONValue(line *bytes.Buffer, r *kgo.Record, value []byte) error {
	return recordtext.AppendWithJSONValue(line, r, value)
}

// IsEmbeddable reports whether --json-values writes a value as JSON: an object, an array, a number
// or a boolean.
func IsEmbeddable(value []byte) bool { return recordtext.IsEmbeddable(value) }

// OnOneLine is valid JSON as it is stored, or without its white space if it has line breaks or
// white space around it, or if compact is set.
func OnOneLine(value []byte, compact bool) []byte { return recordtext.OnOneLine(value, compact) }

// EscapeExcept replaces control characters other than those in keep, and bytes that are not UTF-8,
// with escapes as in Go's strings.
func EscapeExcept(text, keep string) string { return recordtext.EscapeExcept(text, keep) }

// Input is a record that was read from JSON.
type Input struct {
	kgo.Record
	// HasPartition is true if the input gives Partition.
	HasPartition bool
	// Consumed is true if the input gives an offset. Topic and partition then tell where the record
	// was found, not where it is to go.
	Consumed bool
}

// ParseJSON reads a line; a blank one is no record. It rejects a record without "value", one that a
// schema has decoded, and anything else that it would have to drop or replace.
func ParseJSON(line []byte) (*Input, error) {
	in, err := recordtext.ParseJSON(line)
	if in == nil {
		return nil, err
	}

	// The caller cannot know that such a part must be encoded again.
	for part, shown := range in.Shown {
		if shown.Form == schemas.AsJSON {
			return nil, fmt.Errorf("it has %q, so it was decoded and would be stored as JSON; read records for a copy without decoding", schemas.IDFields[part])
		}
	}
	return &Input{Record: in.Record, HasPartition: in.HasPartition, Consumed: in.Consumed}, err
}

// JSONHint recognizes the first line of a JSON document that is not in JSON Lines, or returns "".
func JSONHint(line []byte) string { return recordtext.JSONHint(line) }

// CheckEscapes rejects the escape of half a surrogate pair, which the decoder would replace with
// U+FFFD.
func CheckEscapes(line []byte) error { return rules.CheckEscapes(line) }

// CheckTimestamp rejects a time that franz-go would send as another one, because it counts in
// 64-bit nanoseconds.
func CheckTimestamp(t time.Time) error { return rules.CheckTimestamp(t) }

// ParseTime reads a date, a time, a time span before now, or, if numbers are
// allowed, a Unix time in seconds or, with 13 digits, milliseconds.
func ParseTime(text string, now time.Time, numbers bool) (time.Time, bool) {
	return rules.ParseTime(text, now, numbers)
}
