package restproxy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
	"github.com/millrace/millrace/server/internal/rawjson"
)

type recordV3 struct {
	kgo.Record
	keyType, valueType string
	err                error
}

func decodeV3(record []byte) (*recordV3, error) {
	r := &recordV3{Record: kgo.Record{Partition: gateway.AnyPartition}}
	r.err = readRecord(record, fields{"partition_id": whole(&r.Partition), "headers": list(&r.Headers, headerOf), "timestamp": timestamp(&r.Timestamp),
		"key": dataV3(&r.Key, &r.keyType, format.keyOf), "value": dataV3(&r.Value, &r.valueType, format.bytesOf), "originalsize": ignore})
	if r.Timestamp.IsZero() {
		r.Timestamp = time.Now()
	}
	return r, nil
}

func dataV3(to *[]byte, kind *string, convert func(format, []byte) ([]byte, error)) reader {
	return func(value []byte) error {
		var data []byte
		schema := func([]byte) error { return unprocessable(noSchemas) } // generated clients send these as null
		err := fields{"type": text(kind), "data": raw(&data),
			"subject": schema, "subject_name_strategy": schema, "schema_id": schema, "schema_version": schema, "schema": schema}.read(value)
		if err == nil {
			*to, err = convert(format(strings.ToLower(*kind)), data)
		}
		return err
	}
}

// readV3 reads records that follow each other. One that is wrong, but JSON, fails alone.
func readV3(c *web.Call, batch *web.Batch) (all []*recordV3, _ error) {
	rest, err := textBody(c)
	if len(rest) == 0 {
		return nil, cmp.Or(err, unprocessable(`the body has no record: want {"value": {"type": "JSON", "data": ...}}`))
	}
	for len(rest) > 0 {
		var record []byte
		record, rest = rawjson.Cut(rest)
		if err := checkJSON(record); err != nil {
			return nil, fmt.Errorf("record %d: %w", len(all)+1, err)
		}
		r, err := web.Parse(c, decodeV3, record)
		if err != nil {
			return nil, err
		}
		if all = append(all, r); r.err == nil {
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
	batch := c.NewBatch(topic)
	all, err := readV3(c, batch)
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
		response["key"] = object{"type": r.keyType, "size": len(r.Key)}
	}
	if r.Value != nil {
		response["value"] = object{"type": r.valueType, "size": len(r.Value)}
	}
	return response
}
