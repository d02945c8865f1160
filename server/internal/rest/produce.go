package rest

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/acl"
	"github.com/millrace/millrace/server/internal/gateway"
	"github.com/millrace/millrace/server/recordtext"
)

const ndjson = "application/x-ndjson"

// lineTypes are the names that people use for one JSON object a line.
var lineTypes = []string{ndjson, "application/ndjson", "application/jsonl", "application/x-jsonl", "application/jsonlines", "application/x-jsonlines"}

// result is where a record was written, or why not.
type result struct {
	Partition int32  `json:"partition"`
	Offset    *int64 `json:"offset,omitempty"`
	// Code and Outcome are those of a problem. The messages would repeat a thousandfold.
	Code    string `json:"code,omitempty"`
	Outcome string `json:"outcome,omitempty"`
}

type batchResult struct {
	Written int      `json:"written"`
	Results []result `json:"results"`
}

// write collects the records of a request. None is sent before all are checked.
type write struct {
	*call
	topic   *gateway.Topic
	check   func(*kgo.Record) error
	content []byte
	given   kgo.Record // what the query says for all records
	records []*kgo.Record
}

func (c *call) beginWrite() (*write, error) {
	topic, err := c.open(acl.Write)
	if err != nil {
		return nil, err
	}
	w := &write{call: c, topic: topic, check: topic.Checker()}
	if w.given.Partition, err = c.number("partition", gateway.AnyPartition, 0, topic.Partitions()-1); err != nil {
		return nil, err
	}
	if c.query.Has("key") {
		w.given.Key = []byte(c.query.Get("key"))
	}
	for _, header := range c.query["header"] {
		name, value, ok := strings.Cut(header, ":")
		if !ok {
			return nil, invalid("header is %.40q, want NAME:VALUE", header)
		}
		w.given.Headers = append(w.given.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	w.content, err = c.body()
	return w, err
}

// add applies the query to a record, and checks it.
func (w *write) add(r *kgo.Record) error {
	if len(w.records) == maxRecords {
		return problemf(http.StatusRequestEntityTooLarge, "a request may have %d records at most", maxRecords).hint(splitHint)
	}
	if err := w.reserve(gateway.Memory(&w.given) + gateway.HeaderOverhead*len(r.Headers)); err != nil {
		return err
	}
	if w.given.Key != nil {
		r.Key = w.given.Key
	}
	if w.given.Partition != gateway.AnyPartition {
		r.Partition = w.given.Partition
	}
	r.Headers, w.records = append(r.Headers, w.given.Headers...), append(w.records, r)
	return w.check(r)
}

func postRecords(c *call) error {
	w, err := c.beginWrite()
	switch {
	case err != nil:
		return err
	case !slices.Contains(lineTypes, c.mediaType()):
		return w.sendOne(&kgo.Record{Partition: gateway.AnyPartition, Value: w.content})
	}
	number := 0
	for line := range bytes.Lines(w.content) {
		number++
		if err := w.addLine(line); err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	w.sendAll()
	return nil
}

func (w *write) addLine(line []byte) error {
	in, err := parse(w.call, recordtext.ParseJSON, line)
	switch {
	case err != nil:
		return invalid("%v", err).hint(lineHint(line))
	case in == nil:
		return nil
	case in.Topic != "" && in.Topic != w.topic.Name() && !in.Consumed:
		return invalid("it names the topic %.100q, and the path %q", in.Topic, w.topic.Name())
	case !in.HasPartition, in.Consumed && (in.Key != nil || w.given.Key != nil || in.Partition >= w.topic.Partitions()):
		in.Partition = gateway.AnyPartition // as in the command line, a copy goes where its key belongs
	}
	return w.add(&in.Record)
}

func lineHint(line []byte) string {
	switch {
	case bytes.HasPrefix(line, []byte("\x1f\x8b")):
		return "the body is gzip: say so with Content-Encoding: gzip"
	case bytes.HasPrefix(line, []byte("\xff\xfe")), bytes.HasPrefix(line, []byte("\xfe\xff")), bytes.Contains(line, []byte("{\x00")):
		return "the body is UTF-16 or UTF-32: convert it to UTF-8, such as with iconv"
	case bytes.Contains(line, []byte("}{")):
		return "each line is one object; curl -d drops the line breaks of a file, and --data-binary keeps them"
	}
	return cmp.Or(recordtext.JSONHint(line), `each line is one object, such as {"key":"k","value":"text"}; wrap your own objects with: jq -c '{value: .}'`)
}

func (w *write) sendOne(r *kgo.Record) error {
	if err := w.add(r); err != nil {
		return err
	}
	if failure := w.topic.Produce(w.r.Context(), w.records)[r]; failure != nil {
		return failure
	}
	w.respond(http.StatusOK, result{Partition: r.Partition, Offset: &r.Offset})
	return nil
}

func (w *write) sendAll() {
	if all, p := summarize(w.records, w.topic.Produce(w.r.Context(), w.records)); p != nil {
		w.fail(p, all)
	} else {
		w.respond(http.StatusOK, all)
	}
}

// summarize returns the result of each record, and a problem unless all were written. Its status is
// that of the first failure only if nothing was written, so that a caller may then send all again.
func summarize(records []*kgo.Record, failures map[*kgo.Record]*gateway.Error) (*batchResult, *problem) {
	all := &batchResult{Written: len(records) - len(failures), Results: make([]result, len(records))}
	var worst *gateway.Error
	for i, r := range records {
		failure := failures[r]
		if failure == nil {
			all.Results[i] = result{Partition: r.Partition, Offset: &r.Offset}
			continue
		}
		if all.Results[i] = (result{Partition: r.Partition, Code: failure.Code.Message, Outcome: notWritten}); failure.Unknown {
			all.Results[i].Outcome = unknown
		}
		if worst == nil || failure.Unknown && !worst.Unknown {
			worst = failure
		}
	}
	if worst == nil {
		return all, nil
	}
	p := problemOf(fmt.Errorf("%d of %d records are acknowledged: %w", all.Written, len(records), worst))
	if all.Written > 0 && !worst.Unknown {
		p.status, p.Outcome, p.Hint = http.StatusBadGateway, partial, "send again only the records whose results have no offset"
	}
	return all, p
}
