package web

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/server/internal/http/gateway"
)

// Batch collects the records of a request. None is sent before all are checked.
type Batch struct {
	// Given overrides the key and the partition of all records, and adds its headers.
	Given   kgo.Record
	Records []*kgo.Record

	call    *Call
	topic   *gateway.Topic
	check   func(*kgo.Record) error
	encoder *schemacodec.LineEncoder // nil until a record needs it
	delay   *delay                   // nil without Schedule
}

// NewBatch returns an empty Batch.
func (c *Call) NewBatch(topic *gateway.Topic) *Batch {
	return &Batch{Given: kgo.Record{Partition: gateway.AnyPartition}, call: c, topic: topic, check: topic.Checker()}
}

// UseSchemas has Add encode the records from JSON. avroJSON selects Avro's own JSON encoding.
func (b *Batch) UseSchemas(choice schemacodec.Choice, avroJSON bool) (err error) {
	codec := b.call.Server.Gateway.Codec(b.call.Subject)
	codec.TagUnions = avroJSON

	b.encoder, err = codec.LineEncoder(b.call.R.Context(), b.topic.Name(), choice)
	return err
}

// encode encodes the parts of a record that have a schema, by UseSchemas or by their line.
func (b *Batch) encode(r *kgo.Record, shown [2]schemas.Shown) error {
	if b.encoder == nil && shown == [2]schemas.Shown{} {
		return nil
	}
	if b.encoder == nil {
		if err := b.UseSchemas(schemacodec.Choice{}, false); err != nil {
			return err
		}
	}

	encodedBytes, err := b.encoder.Encode(b.call.R.Context(), r, shown)
	if schemas.Has(err, schemas.SubjectNotFound) {
		return ProblemOf(err).WithHint(rules.WhatLatestMeans)
	}
	if err != nil {
		return err
	}
	return b.call.Reserve(encodedBytes)
}

// Add applies Given to a record, and checks it. A *gateway.Error is about this record alone.
func (b *Batch) Add(r *kgo.Record) error { return b.add(r, [2]schemas.Shown{}) }

// add is Add for a record that may have been decoded.
func (b *Batch) add(r *kgo.Record, shown [2]schemas.Shown) error {
	if len(b.Records) == maxRecords {
		return Errorf(http.StatusRequestEntityTooLarge, "a request may have %d records at most", maxRecords).WithHint(splitHint)
	}
	// A key in JSON may be three times as long as the text that Parse has counted.
	if err := b.call.Reserve(gateway.Memory(&b.Given) + gateway.HeaderOverhead*len(r.Headers) + len(r.Key)*2/3); err != nil {
		return err
	}
	if b.Given.Key != nil {
		r.Key = b.Given.Key
		shown[schemas.Key] = schemas.Shown{}
	}
	if b.Given.Partition != gateway.AnyPartition {
		r.Partition = b.Given.Partition
	}
	r.Headers = append(r.Headers, b.Given.Headers...)

	if err := b.encode(r, shown); err != nil {
		return err
	}
	if b.delay != nil {
		if err := b.wrap(r); err != nil {
			return err
		}
	}
	if err := b.check(r); err != nil {
		return err
	}
	b.Records = append(b.Records, r)
	return nil
}

// LineHints has the advice that depends on how NDJSON was sent: for content that is gzip, and for
// several objects on one line.
type LineHints struct{ Gzip, Joined string }

// AddLines adds a record for each line of NDJSON.
func (b *Batch) AddLines(content []byte, hints LineHints) error {
	number := 0
	for line := range bytes.Lines(content) {
		number++
		if err := b.addLine(line, hints); err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	return nil
}

func (b *Batch) addLine(line []byte, hints LineHints) error {
	in, err := Parse(b.call, recordtext.ParseJSON, line)
	switch {
	case errors.As(err, new(*Problem)):
		return err
	case err != nil:
		return Invalid("%v", err).WithHint(hints.of(line))
	case in == nil:
		return nil
	case in.Topic != "" && in.Topic != b.topic.Name() && !in.Consumed:
		return Invalid("it names the topic %.100q, and the path %q", in.Topic, b.topic.Name())
	case !in.HasPartition, in.Consumed && (in.Key != nil || b.Given.Key != nil || b.delay != nil || in.Partition >= b.topic.Partitions()):
		in.Partition = gateway.AnyPartition // as in the command line, a copy goes where its key belongs
	}
	return b.add(&in.Record, in.Shown)
}

func (h LineHints) of(line []byte) string {
	switch {
	case bytes.HasPrefix(line, []byte("\x1f\x8b")):
		return h.Gzip
	case bytes.HasPrefix(line, []byte("\xff\xfe")), bytes.HasPrefix(line, []byte("\xfe\xff")), bytes.Contains(line, []byte("{\x00")):
		return "the text is UTF-16 or UTF-32: convert it to UTF-8, such as with iconv"
	case bytes.Contains(line, []byte("}{")):
		return h.Joined
	}
	return cmp.Or(recordtext.JSONHint(line), `each line is one object, such as {"key":"k","value":"text"}; wrap your own objects with: jq -c '{value: .}'`)
}

// Send writes the records, as [gateway.Topic.Produce] does.
func (b *Batch) Send() map[*kgo.Record]*gateway.Error {
	if b.delay != nil {
		return b.delay.schedule.Produce(b.call.R.Context(), b.Records)
	}
	return b.topic.Produce(b.call.R.Context(), b.Records)
}

// WriteProblem returns nil if all records were written. Its status is that of the first failure only if
// none was, so that a caller may then send all again.
func WriteProblem(records []*kgo.Record, failures map[*kgo.Record]*gateway.Error) *Problem {
	var worst *gateway.Error
	for _, r := range records {
		if failure := failures[r]; failure != nil && (worst == nil || failure.Unknown && !worst.Unknown) {
			worst = failure
		}
	}
	if worst == nil {
		return nil
	}
	written := len(records) - len(failures)
	p := ProblemOf(fmt.Errorf("%d of %d records are acknowledged: %w", written, len(records), worst))
	if written > 0 && !worst.Unknown {
		p.Status, p.Outcome, p.Hint = http.StatusBadGateway, Partial, "send again only the records whose results have no offset"
	}
	return p
}
