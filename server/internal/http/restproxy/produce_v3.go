package restproxy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

type recordV3 struct {
	kgo.Record
	key, value partV3
	err        error
}

func decodeV3(record []byte) (*recordV3, error) {
	r := &recordV3{Record: kgo.Record{Partition: gateway.AnyPartition}}
	r.err = readRecord(record, fields{"partition_id": whole(&r.Partition), "headers": list(&r.Headers, headerOf), "timestamp": timestamp(&r.Timestamp),
		"key": r.key.read(schemas.Key, &r.Key, format.keyOf), "value": r.value.read(schemas.Value, &r.Value, format.bytesOf), "originalsize": ignore})
	return r, nil
}

// partV3 is what a request says about a key or a value.
type partV3 struct {
	kind   string
	ref    *schemaRef       // nil without a schema
	schema *schemas.Version // once it is encoded
}

func (p *partV3) read(part schemas.Part, to *[]byte, convert func(format, []byte) ([]byte, error)) reader {
	return func(value []byte) error {
		var data []byte
		ref, strategy := schemaRef{part: part}, ""
		err := fields{"type": text(&p.kind), "data": raw(&data), "subject": text(&ref.subject), "subject_name_strategy": text(&strategy),
			"schema_id": whole(&ref.id), "schema_version": whole(&ref.version), "schema": text(&ref.text)}.read(value)
		named := ref != schemaRef{part: part} || strategy != ""
		switch ref.format = format(strings.ToLower(p.kind)); {
		case err != nil:
		case strategy != "" && strategy != "TOPIC_NAME":
			return unprocessable(`the only subject_name_strategy is TOPIC_NAME; name another subject with "subject"`)
		case data != nil && (ref.format == "" || schemaTypes[ref.format] != ""): // no type means the latest schema
			*to, p.ref = data, new(ref)
		case data != nil && named:
			return unprocessable("the type %.20q takes no schema", p.kind)
		default:
			*to, err = convert(ref.format, data)
		}
		return err
	}
}

func (p *partV3) encode(with *encoders, r *kgo.Record) (err error) {
	if p.ref != nil {
		if p.schema, err = with.encode(*p.ref, r); schemas.Has(err, schemas.SubjectNotFound) {
			return unprocessable("%v Data without a schema needs the type BINARY, JSON or STRING", err)
		}
	}
	return err
}

func (p *partV3) describe(data []byte) object {
	if v := p.schema; v != nil {
		return object{"type": strings.Replace(v.Type(), schemas.JSON, "JSONSCHEMA", 1), "size": len(data), "subject": v.Subject, "schema_id": v.ID, "schema_version": v.Version}
	}
	return object{"type": p.kind, "size": len(data)}
}

// betweenRecords are the characters that may separate the records of a body.
const betweenRecords = " \t\r\n,:"

// readV3 reads records that follow each other. One that is wrong, but JSON, fails alone.
func readV3(c *web.Call, topic *gateway.Topic, batch *web.Batch, with encoders) (all []*recordV3, _ error) {
	rest, err := textBody(c)
	if len(rest) == 0 {
		return nil, cmp.Or(err, unprocessable(`the body has no record: want {"value": {"type": "JSON", "data": ...}}`))
	}

	for len(rest) > 0 {
		var record []byte
		record, rest = rawjson.Cut(bytes.TrimLeft(rest, betweenRecords))
		if err := checkJSON(record); err != nil {
			return nil, fmt.Errorf("record %d: %w", len(all)+1, err)
		}
		r, err := web.Parse(c, decodeV3, record)
		if err != nil {
			return nil, err
		}
		if r.Timestamp.IsZero() {
			r.Timestamp = c.Server.Gateway.Now()
		}

		if all = append(all, r); r.err == nil {
			r.err = checkDeletion(topic, &r.Record, record)
		}
		if r.err == nil {
			r.err = cmp.Or(r.key.encode(&with, &r.Record), r.value.encode(&with, &r.Record))
		}
		if r.err == nil {
			if r.err = batch.Add(&r.Record); errors.As(r.err, new(*web.Problem)) { // a limit of the request
				return nil, r.err
			}
		}

		if r.err != nil {
			r.Record = kgo.Record{}
			if err := c.Reserve(failureMemory); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

func (p *Proxy) produceV3(c *web.Call) (any, error) {
	topic, _, err := open(c, acl.Write)
	if err != nil {
		return nil, err
	}
	id := p.cluster.View().ClusterID()
	if c.R.PathValue("cluster") != id {
		return nil, web.Errorf(http.StatusNotFound, "the id of this cluster is %s", id)
	}
	if err := c.CheckWriteHeaders(topic); err != nil {
		return nil, err
	}

	batch := c.NewBatch(topic)
	all, err := readV3(c, topic, batch, newEncoders(c, topic))
	if err != nil {
		return nil, err
	} else if len(batch.Records) == 0 {
		return nil, all[0].err
	}
	failures := batch.Send()
	if len(failures) == len(batch.Records) { // many tools look only at the status
		return nil, web.WriteProblem(batch.Records, failures)
	}
	c.W.Header().Set("Content-Type", "application/json")
	lines := json.NewEncoder(c)
	for _, r := range all {
		if failure := failures[&r.Record]; failure != nil {
			r.err = failure
		}
		if lines.Encode(r.response(id, topic.Name())) != nil { // the client is gone
			break
		}
	}
	return sent{}, nil
}

func (r *recordV3) response(cluster, topic string) object {
	if r.err != nil {
		return errorBody(web.ProblemOf(r.err))
	}
	response := object{"error_code": http.StatusOK, "cluster_id": cluster, "topic_name": topic, "partition_id": r.Partition, "offset": r.Offset,
		"timestamp": r.Timestamp.UTC().Truncate(time.Millisecond)}
	if r.Key != nil {
		response["key"] = r.key.describe(r.Key)
	}
	if r.Value != nil {
		response["value"] = r.value.describe(r.Value)
	}
	return response
}
