package restproxy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/acl"
	"github.com/millrace/millrace/server/internal/gateway"
	"github.com/millrace/millrace/server/internal/web"
	"github.com/millrace/millrace/server/recordtext"
)

// format is how keys and values are embedded in JSON.
type format string

const asBinary, asJSON, asString format = "binary", "json", "string"

func (f format) mediaType() string { return "application/vnd.kafka." + string(f) + ".v2+json" }

const noSchemas = "formats with a schema need a registry, which Millrace does not have"

// bytesOf returns nil for a member that is null or missing.
func (f format) bytesOf(member json.RawMessage) (data []byte, err error) {
	switch {
	case member == nil || string(member) == "null":
		return nil, nil
	case f == asJSON:
		return recordtext.OnOneLine(member, true), nil
	case f == asString && member[0] == '"':
		var text exactString
		if err := text.UnmarshalJSON(member); err != nil {
			return nil, unprocessable("%v: send such bytes with the type BINARY", err)
		}
		return []byte(text), nil
	case f == asString:
		return nil, unprocessable("%.40q is not a string", member)
	case f != asBinary:
		return nil, unprocessable("the type is %.20q, want BINARY, JSON or STRING; %s", f, noSchemas)
	case member[0] != '"' || json.Unmarshal(member, &data) != nil:
		return nil, unprocessable("%.40q is not a string in base64; send JSON as %s", member, asJSON.mediaType())
	}
	return data, nil
}

// exactString is a string of a record, which must not be altered on its way in.
type exactString string

// UnmarshalJSON implements json.Unmarshaler.
func (s *exactString) UnmarshalJSON(text []byte) error {
	return cmp.Or(json.Unmarshal(text, (*string)(s)), recordtext.CheckEscapes(text))
}

// header has its name as key in version 2, and as name in version 3.
type header struct {
	Key   exactString `json:"key"`
	Name  exactString `json:"name,omitempty"`
	Value []byte      `json:"value"`
}

func newRecord(partition *int32, headers []header) *kgo.Record {
	r := &kgo.Record{Partition: *cmp.Or(partition, new(int32(gateway.AnyPartition)))}
	for _, h := range headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(cmp.Or(h.Key, h.Name)), Value: h.Value})
	}
	return r
}

type produceRequest struct {
	Records json.RawMessage `json:"records"`
	// Some clients send these with every format.
	KeySchema     json.RawMessage `json:"key_schema"`
	KeySchemaID   json.RawMessage `json:"key_schema_id"`
	ValueSchema   json.RawMessage `json:"value_schema"`
	ValueSchemaID json.RawMessage `json:"value_schema_id"`
}

type recordV2 struct {
	Key, Value json.RawMessage
	Partition  *int32
	Headers    []header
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
	f := map[string]format{asJSON.mediaType(): asJSON, asBinary.mediaType(): asBinary, plainType: asBinary}[c.MediaType()]
	if f == "" {
		return nil, web.Errorf(http.StatusUnsupportedMediaType, "Content-Type is %.60q, want %s or %s; %s", c.MediaType(), asJSON.mediaType(), asBinary.mediaType(), noSchemas)
	}
	batch := c.NewBatch(topic)
	batch.Given.Partition = partition
	if err := f.readRecords(c, batch); err != nil {
		return nil, err
	}
	failures := batch.Send()
	if len(failures) == len(batch.Records) { // many tools look only at the status
		return nil, web.WriteProblem(batch.Records, failures)
	}
	results := make([]result, len(batch.Records))
	for i, r := range batch.Records {
		switch failure := failures[r]; {
		case failure == nil:
			results[i] = result{Partition: &r.Partition, Offset: &r.Offset}
		case failure.Code.Retriable, failure.Code == kerr.OperationNotAttempted:
			results[i] = result{Code: new(codeRetriable), Error: new(messageOf(web.ProblemOf(failure)))}
		default:
			results[i] = result{Code: new(codeKafka), Error: new(messageOf(web.ProblemOf(failure)))}
		}
	}
	return object{"offsets": results, "key_schema_id": nil, "value_schema_id": nil}, nil
}

// readRecords decodes one record at a time, so that the batch's limits bound the memory.
func (f format) readRecords(c *web.Call, batch *web.Batch) error {
	body, err := jsonBody(c)
	if err != nil {
		return err
	}
	request, err := web.Parse(c, decode[produceRequest], body)
	records := json.NewDecoder(bytes.NewReader(request.Records))
	if first, _ := records.Token(); first != json.Delim('[') || !records.More() {
		return unprocessable(`the body has no records: want {"records": [{"value": ...}]}`)
	}
	for number := 1; err == nil && records.More(); number++ {
		var text json.RawMessage
		_ = records.Decode(&text) // the body is valid
		if err = f.addRecord(c, batch, text); err != nil {
			err = fmt.Errorf("record %d: %w", number, err)
		}
	}
	return err
}

func (f format) addRecord(c *web.Call, batch *web.Batch, text []byte) error {
	in, err := web.Parse(c, decode[*recordV2], text)
	if err != nil || in == nil {
		return cmp.Or(err, unprocessable("it is null"))
	}
	r := newRecord(in.Partition, in.Headers)
	if r.Key, err = f.bytesOf(in.Key); err != nil {
		return err
	}
	if r.Value, err = f.bytesOf(in.Value); err != nil {
		return err
	}
	return batch.Add(r)
}

type recordV3 struct {
	Partition  *int32 `json:"partition_id"`
	Headers    []header
	Key, Value dataV3
	Timestamp  *time.Time
}

type dataV3 struct {
	Type string
	Data json.RawMessage
}

func (d dataV3) content() ([]byte, error) { return format(strings.ToLower(d.Type)).bytesOf(d.Data) }

func (p *Proxy) produceV3(c *web.Call) (any, error) {
	topic, _, err := open(c, acl.Write)
	if err != nil {
		return nil, err
	}
	id := p.cluster.View().ClusterID()
	if c.R.PathValue("cluster") != id {
		return nil, web.Errorf(http.StatusNotFound, "the id of this cluster is %s", id)
	}
	body, err := jsonBody(c)
	if err != nil {
		return nil, err
	}
	in, err := web.Parse(c, decode[recordV3], body)
	key, badKey := in.Key.content()
	value, badValue := in.Value.content()
	r, batch := newRecord(in.Partition, in.Headers), c.NewBatch(topic)
	r.Key, r.Value, r.Timestamp = key, value, cmp.Or(in.Timestamp, new(time.Now())).UTC().Truncate(time.Millisecond)
	if bad := recordtext.CheckTimestamp(r.Timestamp); bad != nil {
		return nil, unprocessable("%v", bad)
	}
	if err := cmp.Or(err, badKey, badValue, batch.Add(r)); err != nil {
		return nil, err
	}
	if failure := batch.Send()[r]; failure != nil {
		return nil, failure
	}
	response := object{"error_code": http.StatusOK, "cluster_id": id, "topic_name": topic.Name(), "partition_id": r.Partition, "offset": r.Offset, "timestamp": r.Timestamp}
	if key != nil {
		response["key"] = object{"type": in.Key.Type, "size": len(key)}
	}
	if value != nil {
		response["value"] = object{"type": in.Value.Type, "size": len(value)}
	}
	return response, nil
}
