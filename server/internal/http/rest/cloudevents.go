package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

// The media types of CloudEvents' structured and batch modes. Any other means binary mode.
const (
	eventType      = "application/cloudevents+json"
	eventBatchType = "application/cloudevents-batch+json"
)

var (
	attributeName = regexp.MustCompile(`^[a-z0-9]+$`)
	// These two are of RFC 7230, 3.2.6.
	quotedString = regexp.MustCompile(`^"(?:[^"\\]|\\.)*"$`)
	quotedPair   = regexp.MustCompile(`\\(.)`)
)

// postEvents maps CloudEvents 1.0 from their HTTP binding to their Kafka binding.
func postEvents(c *call) error {
	w, err := c.beginWrite()
	if err != nil {
		return err
	}
	var r *kgo.Record
	switch mediaType, text := c.MediaType(), bytes.TrimPrefix(w.content, []byte("\ufeff")); {
	case mediaType == eventBatchType:
		return w.sendEvents(text)
	case mediaType == eventType:
		r, err = structuredEvent(text)
	case strings.HasPrefix(mediaType, "application/cloudevents"):
		err = web.Errorf(http.StatusUnsupportedMediaType, "%.60q is not supported: use %s, or binary mode", mediaType, eventType)
	default:
		r, err = binaryEvent(c.R.Header, w.content)
	}
	if err != nil {
		return err
	}
	return w.sendOne(r)
}

func (w *write) sendEvents(array []byte) error {
	if !json.Valid(array) {
		return notJSON(array)
	}
	if array = bytes.TrimSpace(array); array[0] != '[' {
		return web.Invalid("a batch is a JSON array of events").WithHint("send one event as " + eventType)
	}
	for event := range rawjson.Elements(array) {
		r, err := structuredEvent(event)
		if err == nil {
			err = w.Add(r)
		}
		if err != nil {
			return fmt.Errorf("event %d: %w", len(w.Records)+1, err)
		}
	}
	return w.sendAll()
}

func notJSON(text []byte) error {
	if bytes.IndexByte(text, 0) >= 0 {
		return web.Invalid("the body is not UTF-8")
	}

	err := json.Unmarshal(text, new(struct{}))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return web.Invalid("not JSON: %v, at byte %d", err, syntax.Offset)
	}
	return web.Invalid("an event is a JSON object").WithHint("send an array of them as " + eventBatchType)
}

// structuredEvent keeps the event's text as the value.
func structuredEvent(text []byte) (*kgo.Record, error) {
	if !utf8.Valid(text) {
		return nil, web.Invalid("the event is not UTF-8")
	}
	event := bytes.TrimSpace(text)
	if !json.Valid(text) || event[0] != '{' {
		return nil, notJSON(text)
	}
	attributes := map[string]string{}
	for quoted, value := range rawjson.Members(event) {
		switch name := rawjson.Text(quoted); string(name) {
		case "specversion", "id", "source", "type", "partitionkey":
			if value[0] == '"' {
				attributes[string(name)] = string(rawjson.Text(value))
			} else if value[0] != 'n' {
				return nil, web.Invalid("the attribute %s is %.40s, want a string", name, value)
			}
		}
	}
	return eventRecord(attributes, text, []kgo.RecordHeader{{Key: "content-type", Value: []byte(eventType)}})
}

// binaryEvent turns the headers ce-NAME into ce_NAME. An event without data gets an empty value: a
// null would delete its key from a compacted topic.
func binaryEvent(h http.Header, data []byte) (*kgo.Record, error) {
	attributes := map[string]string{}
	var headers []kgo.RecordHeader
	for _, key := range slices.Sorted(maps.Keys(h)) {
		name, isAttribute := strings.CutPrefix(strings.ToLower(key), "ce-")
		if !isAttribute {
			continue
		}
		value := h.Get(key)
		if quotedString.MatchString(value) {
			value = quotedPair.ReplaceAllString(value[1:len(value)-1], "$1")
		}
		if decoded, err := url.PathUnescape(value); err == nil { // some SDKs send a % as it is
			value = decoded
		}
		switch {
		case !attributeName.MatchString(name):
			return nil, web.Invalid("the header %.60q is no attribute: a name has only letters and digits", key)
		case len(h[key]) > 1:
			return nil, web.Invalid("the header %.60q is given twice", key)
		case !utf8.ValidString(value):
			return nil, web.Invalid("the header %.60q is not UTF-8 once it is percent-decoded", key)
		}
		attributes[name], headers = value, append(headers, kgo.RecordHeader{Key: "ce_" + name, Value: []byte(value)})
	}
	if contentType := h.Get("Content-Type"); contentType != "" {
		headers = append(headers, kgo.RecordHeader{Key: "content-type", Value: []byte(contentType)})
	}
	return eventRecord(attributes, data, headers)
}

func eventRecord(attributes map[string]string, value []byte, headers []kgo.RecordHeader) (*kgo.Record, error) {
	missing := slices.DeleteFunc([]string{"specversion", "id", "source", "type"}, func(name string) bool { return attributes[name] != "" })
	if len(missing) > 0 {
		return nil, web.Invalid("the event lacks %s", strings.Join(missing, ", ")).
			WithHint("attributes are headers such as ce-id, or members of a body with Content-Type: " + eventType)
	}
	if version := attributes["specversion"]; version != "1.0" {
		return nil, web.Invalid(`specversion is %.20q, want "1.0"`, version)
	}
	r := &kgo.Record{Partition: gateway.AnyPartition, Value: value, Headers: headers}
	if key := attributes["partitionkey"]; key != "" {
		r.Key = []byte(key)
	}
	return r, nil
}
