package restproxy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/jsonkey"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

// format is how keys and values are embedded in JSON.
type format string

const asBinary, asJSON, asString format = "binary", "json", "string"

func (f format) mediaType() string { return "application/vnd.kafka." + string(f) + ".v2+json" }

// failureMemory is about what the error of one record takes, in the response too.
const failureMemory = 1 << 10

// bytesOf returns nil for a member that is missing.
func (f format) bytesOf(member []byte) ([]byte, error) {
	switch {
	case member == nil:
		return nil, nil
	case f == asJSON, schemaTypes[f] != "":
		return recordtext.OnOneLine(member, true), nil
	case f == asString && member[0] == '"':
		if err := rawjson.CheckStrings(member); err != nil {
			return nil, unprocessable("%v: send such bytes with the type BINARY", err)
		}
		return rawjson.Text(member), nil
	case f == asString:
		return nil, isNot(member, "a string")
	case f != asBinary:
		return nil, unprocessable("the type is %.20q, want BINARY, JSON, STRING, AVRO, PROTOBUF or JSONSCHEMA", f)
	}
	data, err := base64Of(member)
	if err != nil {
		return nil, fmt.Errorf("%w; send JSON as %s", err, asJSON.mediaType())
	}
	return data, nil
}

func (f format) keyOf(member []byte) ([]byte, error) {
	if f == asJSON && member != nil {
		return jsonkey.AsJackson(member), nil
	}
	return f.bytesOf(member)
}

// headerOf takes the name as key, as in version 2, or as name, as in version 3.
func headerOf(entry []byte) (h kgo.RecordHeader, err error) {
	var name, value []byte
	if err := (fields{"key": raw(&name), "name": raw(&name), "value": raw(&value)}).read(entry); err != nil || name == nil {
		return h, cmp.Or(err, unprocessable(`it needs a "key", or in version 3 a "name"`))
	}
	if h.Key, err = textOf(name); err != nil || value == nil || value[0] == '[' && json.Unmarshal(value, &h.Value) == nil {
		return h, err
	}
	h.Value, err = base64Of(value)
	return h, err
}

func readRecord(record []byte, members fields) error {
	if record[0] != '{' {
		return isNot(record, "an object")
	}
	return members.read(record)
}

func (f format) decodeV2(record []byte) (*kgo.Record, error) {
	r := &kgo.Record{Partition: gateway.AnyPartition}
	err := readRecord(record, fields{"key": raw(&r.Key), "value": raw(&r.Value), "partition": whole(&r.Partition), "headers": list(&r.Headers, headerOf)})
	var badKey, badValue error
	r.Key, badKey = f.keyOf(r.Key)
	r.Value, badValue = f.bytesOf(r.Value)
	return r, cmp.Or(err, badKey, badValue)
}

// checkDeletion rejects a record that would delete its key only because its text lacks the value, as when a
// variable was undefined. The original takes that for null, and so do topics in which null deletes nothing.
func checkDeletion(topic *gateway.Topic, r *kgo.Record, text []byte) error {
	deletes := r.Key != nil && r.Value == nil && topic.KeepsLatestOfKey()
	if !deletes || hasNullValue(text) {
		return nil
	}
	return unprocessable(`it has no value, which in topic %q would delete its key; to do that, write "value": null`, topic.Name())
}

// hasNullValue reports whether a record's value is written as null, or in version 3 the data of its value.
func hasNullValue(record []byte) bool {
	value := memberOf(record, "value")
	if len(value) > 0 && value[0] == '{' {
		value = memberOf(value, "data")
	}
	return string(value) == "null"
}

// memberOf returns nil if an object has no member of a name.
func memberOf(object []byte, name string) []byte {
	for quoted, value := range rawjson.Members(object) {
		if strings.EqualFold(string(rawjson.Text(quoted)), name) {
			return value
		}
	}
	return nil
}

// result is where a record was written, or why not.
type result struct {
	Partition *int32  `json:"partition"`
	Offset    *int64  `json:"offset"`
	Code      *int    `json:"error_code"`
	Error     *string `json:"error"`
}

func (p *Proxy) produce(c *web.Call) (any, error) {
	topic, partition, err := open(c, acl.Write)
	if err != nil {
		return nil, err
	}
	if err := c.CheckWriteHeaders(topic); err != nil {
		return nil, err
	}

	f := asBinary
	if i := slices.IndexFunc(formatsV2, func(f format) bool { return f.mediaType() == c.MediaType() }); i >= 0 {
		f = formatsV2[i]
	} else if c.MediaType() != plainType {
		return nil, web.Errorf(http.StatusUnsupportedMediaType, "Content-Type is %.60q, want %s, or that of another format of %v", c.MediaType(), asJSON.mediaType(), formatsV2)
	}
	shared := &schemasV2{encoders: newEncoders(c, topic)}
	batch := c.NewBatch(topic)
	batch.Given.Partition = partition
	failures := map[*kgo.Record]*gateway.Error{}
	records, err := f.readRecords(c, topic, batch, shared, failures)
	if err != nil {
		return nil, err
	}
	if maps.Copy(failures, batch.Send()); len(failures) == len(records) { // many tools look only at the status
		return nil, web.WriteProblem(records, failures)
	}
	results := make([]result, len(records))
	for i, r := range records {
		switch failure := failures[r]; {
		case failure == nil:
			results[i] = result{Partition: &r.Partition, Offset: &r.Offset}
		case failure.Code.Retriable, failure.Code == kerr.OperationNotAttempted:
			results[i] = result{Code: new(codeRetriable), Error: new(messageOf(web.ProblemOf(failure)))}
		default:
			results[i] = result{Code: new(codeKafka), Error: new(messageOf(web.ProblemOf(failure)))}
		}
	}
	return object{
		"offsets":                       results,
		schemas.IDFields[schemas.Key]:   shared.ids[schemas.Key],
		schemas.IDFields[schemas.Value]: shared.ids[schemas.Value],
	}, nil
}

// readRecords decodes one record at a time, so that the batch's limits bound the memory. As in the
// original, a record that the topic does not take fails alone: it goes into failures.
func (f format) readRecords(c *web.Call, topic *gateway.Topic, batch *web.Batch, shared *schemasV2, failures map[*kgo.Record]*gateway.Error) (all []*kgo.Record, _ error) {
	var array []byte
	body, err := jsonBody(c)
	if err == nil {
		err = shared.addFields(f, fields{"records": raw(&array)}).read(body)
	}
	if err != nil || array == nil || array[0] != '[' {
		return nil, cmp.Or(err, errNoRecords)
	}

	for record := range rawjson.Elements(array) {
		r, err := web.Parse(c, f.decodeV2, record)
		if all = append(all, r); err == nil {
			err = checkDeletion(topic, r, record)
		}
		if err == nil {
			err = shared.encodeRecord(r)
		}
		if err == nil {
			err = batch.Add(r)
		}

		if rejected, ok := errors.AsType[*gateway.Error](err); ok && rejected.Code != kerr.InvalidPartitions {
			failures[r], err = rejected, c.Reserve(failureMemory)
		}
		if err != nil {
			return nil, fmt.Errorf("record %d: %w", len(all), err)
		}
	}

	if len(all) == 0 {
		return nil, errNoRecords
	}
	return all, nil
}

var errNoRecords = unprocessable(`the body has no records: want {"records": [{"value": ...}]}`)
