package recordtext

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/rules"
)

// base64Encoding says in a record or a header that its bytes are base64.
const base64Encoding = "base64"

// recordJSON is a record as -f json writes it. A null key or value is
// null. When key or value is not UTF-8, both are base64 and encoding says so; a
// header has its own encoding for its value, and key_encoding for its key.
type recordJSON struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// These two hide those of Content, whose timestamp cannot be a number.
	Offset    int64 `json:"offset"`
	Timestamp any   `json:"timestamp"`
	Content
	// KeyEncoding takes the place of encoding beside a value that is written as JSON.
	KeyEncoding string `json:"key_encoding,omitempty"`
}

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

// AppendJSON adds the record as one line of JSON.
func AppendJSON(line *bytes.Buffer, r *kgo.Record) error {
	return jsonOf(r).appendTo(line)
}

// IsEmbeddable reports whether --json-values writes a value as JSON: an object, an array, a number
// or a boolean. A JSON string or null stays text, quotes and all, so that a string in the output is
// always the stored text and null is always a tombstone.
func IsEmbeddable(value []byte) bool {
	trimmed := bytes.TrimSpace(value)
	return len(trimmed) > 0 && trimmed[0] != '"' && trimmed[0] != 'n' && json.Valid(value) && utf8.Valid(value)
}

// OnOneLine is valid JSON as it is stored, or without its white space if it has line breaks or
// white space around it, or if compact is set.
func OnOneLine(value []byte, compact bool) []byte {
	if !compact && !bytes.ContainsAny(value, "\r\n") && len(bytes.TrimSpace(value)) == len(value) {
		return value
	}
	var out bytes.Buffer
	_ = json.Compact(&out, value) // it is valid
	return out.Bytes()
}

// AppendWithJSONValue is AppendJSON with this JSON for the value. It goes around the encoder,
// which would take the spaces out of it.
func AppendWithJSONValue(line *bytes.Buffer, r *kgo.Record, value []byte) error {
	valueless := *r
	valueless.Value = nil
	out := jsonOf(&valueless)
	out.KeyEncoding, out.Encoding = out.Encoding, ""
	var encoded bytes.Buffer
	if err := out.appendTo(&encoded); err != nil {
		return err
	}
	const name = `,"value":` // within a string its quotes would be escaped
	before, after, _ := bytes.Cut(encoded.Bytes(), []byte(name+"null"))
	line.Write(before)
	line.WriteString(name)
	line.Write(value)
	line.Write(after)
	return nil
}

func jsonOf(r *kgo.Record) recordJSON {
	return recordJSON{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: rules.TimestampInJSON(r.Timestamp), Content: ContentOf(r)}
}

func (out recordJSON) appendTo(line *bytes.Buffer) error {
	encoder := json.NewEncoder(line)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(out); err != nil {
		return fmt.Errorf("encode record: %w", err)
	}
	return nil
}

// ContentOf returns the fields of a record as JSON has them.
func ContentOf(r *kgo.Record) Content {
	out := Content{Offset: r.Offset, Headers: make([]Header, len(r.Headers))}
	if utc, ok := rules.TimestampInJSON(r.Timestamp).(time.Time); ok {
		out.Timestamp = &utc
	}
	if !utf8.Valid(r.Key) || !utf8.Valid(r.Value) {
		out.Encoding = base64Encoding
	}
	out.Key, out.Value = toText(r.Key, out.Encoding), toText(r.Value, out.Encoding)
	for i, h := range r.Headers {
		header := Header{Key: h.Key}
		if !utf8.ValidString(h.Key) { // the encoder would replace bytes
			header.KeyEncoding = base64Encoding
			header.Key = *toText([]byte(h.Key), base64Encoding)
		}
		if !utf8.Valid(h.Value) {
			header.Encoding = base64Encoding
		}
		header.Value = toText(h.Value, header.Encoding)
		out.Headers[i] = header
	}
	return out
}

func toText(b []byte, encoding string) *string {
	if b == nil {
		return nil
	}
	text := string(b)
	if encoding == base64Encoding {
		text = base64.StdEncoding.EncodeToString(b)
	}
	return &text
}
