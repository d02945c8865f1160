package rest

import (
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

const ndjson = "application/x-ndjson"

// lineTypes are the names that people use for one JSON object a line.
var lineTypes = []string{ndjson, "application/ndjson", "application/jsonl", "application/x-jsonl", "application/jsonlines", "application/x-jsonlines"}

var lineHints = web.LineHints{
	Gzip:   "the body is gzip: say so with Content-Encoding: gzip",
	Joined: "each line is one object; curl -d drops the line breaks of a file, and --data-binary keeps them",
}

// result is where a record was written, or why not.
type result struct {
	Partition int32  `json:"partition"`
	Offset    *int64 `json:"offset,omitempty"`
	// ID is that of a scheduled record, whose partition and offset are those in the schedule.
	ID string `json:"id,omitempty"`
	// Code and Outcome are those of a problem. The messages would repeat a thousandfold.
	Code    string `json:"code,omitempty"`
	Outcome string `json:"outcome,omitempty"`
}

type batchResult struct {
	Written int      `json:"written"`
	Results []result `json:"results"`
}

// write is a POST of records.
type write struct {
	*call
	*web.Batch
	topic   *gateway.Topic
	content []byte
}

func (c *call) beginWrite() (*write, error) {
	topic, err := c.Open(acl.Write, c.R.PathValue("topic"))
	if err != nil {
		return nil, err
	}
	if err := c.CheckWriteHeaders(topic); err != nil {
		return nil, err
	}

	w := &write{call: c, Batch: c.NewBatch(topic), topic: topic}
	if w.Given.Partition, err = c.number("partition", gateway.AnyPartition, 0, topic.Partitions()-1); err != nil {
		return nil, err
	}
	if c.query.Has("key") {
		w.Given.Key = []byte(c.query.Get("key"))
	}
	for _, header := range c.query["header"] {
		name, value, ok := strings.Cut(header, ":")
		if !ok {
			return nil, web.Invalid("header is %.40q, want NAME:VALUE", header)
		}
		w.Given.Headers = append(w.Given.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	if err := w.applySchemas(); err != nil {
		return nil, err
	}
	if err := w.applyDelay(); err != nil {
		return nil, err
	}
	w.content, err = c.Body()
	return w, err
}

// applySchemas has the records encoded as the query says.
func (w *write) applySchemas() error {
	choice := schemacodec.Choice{Key: w.query.Get("key_schema"), Value: w.query.Get("schema"), Message: w.query.Get("message")}

	// A line of NDJSON can name its own schema.
	if w.avroJSON() && choice == (schemacodec.Choice{}) && !slices.Contains(lineTypes, w.MediaType()) {
		return web.Invalid("avro_json needs schema or key_schema")
	}
	return w.UseSchemas(choice, w.avroJSON())
}

func postRecords(c *call) error {
	w, err := c.beginWrite()
	switch {
	case err != nil:
		return err
	case !slices.Contains(lineTypes, c.MediaType()):
		return w.sendOne(&kgo.Record{Partition: gateway.AnyPartition, Value: w.content})
	}
	if err := w.AddLines(w.content, lineHints); err != nil {
		return err
	}
	return w.sendAll()
}

func (w *write) sendOne(r *kgo.Record) error {
	if err := w.Add(r); err != nil {
		return err
	}
	if failures, err := w.send(); err != nil {
		return err
	} else if failures[r] != nil {
		return failures[r]
	}
	w.succeed(result{Partition: r.Partition, Offset: &r.Offset, ID: w.idOf(r)})
	return nil
}

func (w *write) sendAll() error {
	failures, err := w.send()
	if err != nil {
		return err
	}
	all, p := summarize(w.Records, failures)
	for i, r := range w.Records {
		all.Results[i].ID = w.idOf(r)
	}
	if p != nil {
		w.fail(p, all)
	} else {
		w.succeed(all)
	}
	return nil
}

func (w *write) idOf(r *kgo.Record) string {
	if !w.schedules() {
		return ""
	}
	return string(r.Key)
}

func (w *write) succeed(results any) {
	if w.query.Get("response") == "empty" {
		w.W.WriteHeader(http.StatusAccepted)
	} else {
		w.Respond(http.StatusOK, results)
	}
}

// summarize returns the result of each record, and a problem unless all were written.
func summarize(records []*kgo.Record, failures map[*kgo.Record]*gateway.Error) (*batchResult, *web.Problem) {
	all := &batchResult{Written: len(records) - len(failures), Results: make([]result, len(records))}
	for i, r := range records {
		failure := failures[r]
		if failure == nil {
			all.Results[i] = result{Partition: r.Partition, Offset: &r.Offset}
			continue
		}
		if all.Results[i] = (result{Partition: r.Partition, Code: failure.Code.Message, Outcome: web.NotWritten}); failure.Unknown {
			all.Results[i].Outcome = web.Unknown
		}
	}
	return all, web.WriteProblem(records, failures)
}
