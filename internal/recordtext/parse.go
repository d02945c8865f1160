package recordtext

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/internal/rules"
)

const (
	byteOrderMark = "\ufeff"
	anyPartition  = -1
)

// CutShort ends the lines of a writer that has failed, since the next program in a pipeline sees no exit
// code. As it is unfinished and has no line feed, a reader of JSON fails on it, and a shell's read skips it.
const CutShort = `{"error":"millrace consume has failed, so its output is not to be used"`

// ErrCutShort is the error for an input that ends in [CutShort].
var ErrCutShort = errors.New("the millrace consume that wrote this input has failed")

// Input is a record that was read from JSON.
type Input struct {
	kgo.Record
	// HasPartition is true if the input gives Partition.
	HasPartition bool
	// Consumed is true if the input gives an offset. Topic and partition then tell where the record
	// was found, not where it is to go.
	Consumed bool
	// Shown says whether the key and the value were decoded. Such a part is JSON, with the quotes of a
	// string, and must be encoded before it is stored.
	Shown [2]schemas.Shown
}

var (
	recordFields = &fieldNames{
		of:       "a record",
		known:    []string{"topic", "partition", "offset", "timestamp", "key", "value", "headers", "encoding", "key_encoding"},
		unlisted: decoderFields,
	}
	headerFields = &fieldNames{of: "a header", known: []string{"key", "value", "encoding", "key_encoding"}}
)

// JSONHint recognizes the first line of a JSON document that is not in JSON Lines, or returns "".
func JSONHint(line []byte) string {
	switch line = bytes.TrimSpace(line); {
	case string(line) == CutShort:
		return "see its error; the records before this line may be stored, unless you give --transactional"
	case bytes.HasPrefix(line, []byte("[")):
		return "each line is one object; an array of them is converted by: jq -c '.[]'"
	case bytes.Contains(line, []byte("}\r{")):
		return `the lines end in \r alone; they are converted by: tr '\r' '\n'`
	case string(line) == "{":
		return "each line is one object; objects on several lines are converted by: jq -c ."
	}
	return ""
}

// ParseJSON reads a line; a blank one is no record. It rejects a record without "value", so that
// a misspelt name cannot delete a key, and anything else that it would have to drop or replace.
func ParseJSON(line []byte) (*Input, error) {
	line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte(byteOrderMark)))
	if len(line) == 0 {
		return nil, nil
	}
	if SaysIncomplete(line) {
		return nil, ErrIncomplete
	}

	index := indexes.Get().(*rawjson.Index)
	defer indexes.Put(index)
	defer index.Release()

	if !index.Read(line) {
		return nil, syntaxError(line)
	}

	fields, err := appendFields(make(jsonFields, 0, usualFields), index, recordFields)
	if err != nil {
		return nil, err
	}
	if fields.get("value") == nil {
		return nil, errors.New(`there is no "value", which may be null`)
	}

	r := &Input{}
	if r.Shown, err = fields.shown(); err != nil {
		return nil, err
	}

	keyEncoding := "encoding"
	if !isNull(fields.get("key_encoding")) {
		keyEncoding = "key_encoding"
	}
	if r.Key, err = fields.content(r.Shown[schemas.Key], "key", keyEncoding); err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	if r.Value, err = fields.content(r.Shown[schemas.Value], "value", "encoding"); err != nil {
		return nil, fmt.Errorf("value: %w", err)
	}
	if r.Headers, err = parseJSONHeaders(index, fields.get("headers")); err != nil {
		return nil, err
	}
	if err := fields.readGUIDs(r); err != nil {
		return nil, err
	}
	return r, fields.readCoordinates(r)
}

// syntaxError says why line is not JSON.
func syntaxError(line []byte) error {
	if string(line) == CutShort {
		return ErrCutShort
	}
	if !utf8.Valid(line) {
		return errors.New(`not UTF-8: convert the file, or give such bytes as base64, with "encoding":"base64"`)
	}

	decoder := json.NewDecoder(bytes.NewReader(line))
	var syntax *json.SyntaxError
	switch err := decoder.Decode(new(json.RawMessage)); {
	case errors.As(err, &syntax):
		return fmt.Errorf("not JSON: %w, at byte %d", err, syntax.Offset)
	case errors.Is(err, io.ErrUnexpectedEOF) && line[0] == '[':
		return errors.New("not JSON: this begins an array of several lines, but each record is an object on a line of its own")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("not JSON: the line ends before the object does")
	}
	return fmt.Errorf("not JSON: there is more after the object, at byte %d", decoder.InputOffset()+1)
}

func isNull(value json.RawMessage) bool { return value == nil || value[0] == 'n' }

// jsonKind names the type of a valid JSON value.
func jsonKind(value json.RawMessage) string {
	switch value[0] {
	case '{':
		return "an object"
	case '[':
		return "an array"
	case '"':
		return "a string"
	case 't', 'f':
		return "a boolean"
	case 'n':
		return "null"
	}
	return "a number"
}

// jsonBytes is nil for null, the text of a string, and any other value as it was typed: its
// numbers keep all their digits and its members their order.
func jsonBytes(value json.RawMessage) ([]byte, error) {
	switch {
	case isNull(value):
		return nil, nil
	case value[0] != '"':
		return value, nil
	case !bytes.Contains(value, []byte(`\`)):
		return value[1 : len(value)-1], nil
	}
	if err := rawjson.CheckStrings(value); err != nil {
		return nil, fmt.Errorf(`%w: give such bytes as base64, with "encoding":"base64"`, err)
	}
	return rawjson.Text(value), nil
}

// bytes is the content of a field, decoded as the field named encodedBy says.
func (f jsonFields) bytes(name, encodedBy string) ([]byte, error) {
	content, err := jsonBytes(f.get(name))
	if err != nil {
		return nil, err
	}
	encoding, err := jsonBytes(f.get(encodedBy))
	switch {
	case err != nil:
		return nil, err
	case content == nil || len(encoding) == 0:
		return content, nil
	case string(encoding) != base64Encoding:
		return nil, fmt.Errorf("unknown encoding %.40q", encoding)
	case f.get(name)[0] != '"':
		return nil, fmt.Errorf("not base64: it is %s", jsonKind(f.get(name)))
	}
	decoded, err := base64.StdEncoding.AppendDecode([]byte{}, content)
	if err != nil {
		return nil, fmt.Errorf("not base64: %w", err)
	}
	return decoded, nil
}

// readCoordinates reads topic, partition, offset and timestamp into r.
func (f jsonFields) readCoordinates(r *Input) error {
	for _, name := range []string{"topic", "partition", "offset", "timestamp"} {
		content, err := jsonBytes(f.get(name))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if content == nil {
			continue
		}
		switch text := string(content); name {
		case "topic":
			r.Topic = text
		case "partition":
			n, err := strconv.ParseInt(strings.TrimSuffix(text, ".0"), 10, 32) // pandas writes 2.0
			if err != nil || n < anyPartition {
				return fmt.Errorf(`"partition" is %.40s, want the number of a partition`, f.get(name))
			}
			r.Partition, r.HasPartition = int32(n), n != anyPartition
		case "offset":
			if _, err := strconv.ParseInt(strings.TrimSuffix(text, ".0"), 10, 64); err != nil {
				return fmt.Errorf(`"offset" is %.40s, want a whole number`, f.get(name))
			}
			r.Consumed = true
		case "timestamp":
			if r.Timestamp, err = rules.ParseTimestamp(text); err != nil {
				return err
			}
		}
	}
	return nil
}

// parseJSONHeaders reads a list of {"key","value"}, or an object with a member for each header.
// Either may repeat a key, as Kafka's records may.
func parseJSONHeaders(index *rawjson.Index, value json.RawMessage) ([]kgo.RecordHeader, error) {
	switch {
	case isNull(value):
		return nil, nil
	case value[0] == '{':
		return parseHeaderMembers(value)
	case value[0] != '[':
		return nil, fmt.Errorf(`"headers" is %s, want an array or an object`, jsonKind(value))
	}

	headers := slices.Grow([]kgo.RecordHeader(nil), rawjson.Len(value))
	for object := range rawjson.Elements(value) {
		index.Read(object) // a part of a valid line is valid
		header, err := parseJSONHeader(index)
		if err != nil {
			return nil, fmt.Errorf("header %d: %w", len(headers)+1, err)
		}
		headers = append(headers, header)
	}
	return headers, nil
}

// parseHeaderMembers reads an object with a member for each header.
func parseHeaderMembers(object json.RawMessage) ([]kgo.RecordHeader, error) {
	headers := slices.Grow([]kgo.RecordHeader(nil), rawjson.Len(object))
	for name, value := range rawjson.Members(object) {
		key, err := jsonBytes(name)
		if err != nil {
			return nil, err
		}
		content, err := jsonBytes(value)
		if err != nil {
			return nil, err
		}
		headers = append(headers, kgo.RecordHeader{Key: string(key), Value: content})
	}
	return headers, nil
}

// parseJSONHeader reads the header that index has read.
func parseJSONHeader(index *rawjson.Index) (kgo.RecordHeader, error) {
	fields, err := appendFields(make(jsonFields, 0, usualFields), index, headerFields)
	if err != nil {
		return kgo.RecordHeader{}, err
	}
	if isNull(fields.get("key")) {
		return kgo.RecordHeader{}, errors.New(`there is no "key", which may be empty but not null`)
	}
	key, err := fields.bytes("key", "key_encoding")
	if err != nil {
		return kgo.RecordHeader{}, fmt.Errorf("key: %w", err)
	}
	value, err := fields.bytes("value", "encoding")
	if err != nil {
		return kgo.RecordHeader{}, fmt.Errorf("value: %w", err)
	}
	return kgo.RecordHeader{Key: string(key), Value: value}, nil
}
