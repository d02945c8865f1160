package gateway

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/search"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

const (
	// maxExports bounds the exports of a broker, from their first read until they are closed.
	maxExports = 4
	// transactionWait is how long an export waits for the transactions that are open at its start.
	// Some topics always have one, and their exports would otherwise never be complete.
	transactionWait = 3 * time.Second
)

var errBusyExporting = errorf(kerr.BrokerNotAvailable, "this broker is busy with %d other exports", maxExports)

// ExportRequest says which records to export, and in what form.
type ExportRequest struct {
	Query *search.Query
	// Raw has no schema used, not even for the conditions.
	Raw bool
	// Exact has the matches written as they are stored, each partition's in their order.
	Exact bool
	// AppendLine writes a match.
	AppendLine func(*bytes.Buffer, schemacodec.Decoded) error
}

// Export has a line for every match of a search. What it has not read is in its Report. The caller
// must close it.
type Export struct {
	*search.Search
	Lines *search.All

	reader          *topicsReader
	transactionsDue time.Time
}

// ExportTopics is SearchTopics with all matches.
func (g *Gateway) ExportTopics(ctx context.Context, who acl.Subject, request ExportRequest) (*Export, error) {
	names, described, err := g.selectTopics(who, request.Query)
	if err != nil {
		return nil, err
	}

	e, err := g.beginExport(ctx, who, request)
	if err != nil {
		return nil, err
	}
	e.reader.readTopics(ctx, names, described, e.awaitBounds)
	return e, nil
}

// Export has the matches from a position on in some partitions, or in all if none is given. The
// query's globs do not count.
func (t *Topic) Export(ctx context.Context, partitions []int32, from rules.Position, request ExportRequest) (*Export, error) {
	for _, partition := range partitions {
		if err := t.checkPartition(partition); err != nil {
			return nil, err
		}
	}

	e, err := t.gateway.beginExport(ctx, t.who, request)
	if err != nil {
		return nil, err
	}

	find := func(ctx context.Context, t *Topic, partition int32, since time.Time) logreader.Bounds {
		if len(partitions) > 0 && !slices.Contains(partitions, partition) {
			return logreader.Bounds{}
		}

		bounds := e.awaitBounds(ctx, t, partition, since)
		if bounds.Err != nil || from == Start {
			return bounds
		}

		first, err := t.resolve(ctx, []int32{partition}, from)
		bounds.Start = max(bounds.Start, first[partition])
		bounds.Err = err
		return bounds
	}

	e.Topics = 1
	e.reader.readInTurns(ctx, e.reader.plan(ctx, []*Topic{t}, e.Since, find))
	return e, nil
}

// beginExport takes a slot, and returns an Export that has read nothing yet.
func (g *Gateway) beginExport(ctx context.Context, who acl.Subject, request ExportRequest) (*Export, error) {
	select {
	case g.exporting <- struct{}{}:
	default:
		return nil, errBusyExporting
	}

	var codec *schemacodec.Codec
	if !request.Raw {
		codec = new(g.Codec(who))
	}
	reader := g.newTopicsReader(ctx, who, request.Query, codec)
	lines := &search.All{Scratch: g.config.Scratch, KeepsPartitionOrder: request.Exact}

	identifier := g.AutomaticDecoder(who)

	var line bytes.Buffer
	reader.wholeTopics = true
	reader.keep = func(ctx context.Context, r *kgo.Record) error {
		var shown schemacodec.Decoded
		if request.Exact {
			shown = identified(ctx, identifier, r)
		} else {
			shown = reader.Decode(ctx, r)
		}

		line.Reset()
		if err := request.AppendLine(&line, shown); err != nil {
			return fmt.Errorf("write %s: %w", search.Place(r), err)
		}
		return lines.Add(r, line.Bytes())
	}
	return &Export{Search: reader.Search, Lines: lines, reader: reader, transactionsDue: time.Now().Add(transactionWait)}, nil
}

// identified returns a stored record with the GUIDs of its schemas, by which another cluster finds its own
// ids for them. If one is not to be had, the record's line says so.
func identified(ctx context.Context, identifier *schemacodec.Decoder, r *kgo.Record) schemacodec.Decoded {
	record, err := identifier.Identify(ctx, schemacodec.Decoded{Record: r})
	if err != nil {
		record.Fault = fmt.Sprintf("a schema's GUID is unknown: %v", err)
	}
	return record
}

// awaitBounds is findBounds, but waits for the transactions that are open now. Those that begin
// later hide nothing that was written before the export.
func (e *Export) awaitBounds(ctx context.Context, t *Topic, partition int32, since time.Time) logreader.Bounds {
	bounds := findBounds(ctx, t, partition, since)
	if !bounds.OpenTransaction {
		return bounds
	}

	written, err := t.listOffset(ctx, partition, latest, readUncommitted)
	if err != nil {
		return logreader.Bounds{Err: err}
	}
	for bounds.OpenTransaction && time.Now().Before(e.transactionsDue) && timeutil.Sleep(ctx, retryPause) {
		bounds = findBounds(ctx, t, partition, since)
		bounds.OpenTransaction = bounds.OpenTransaction && bounds.End < written
	}
	return bounds
}

// Close frees the export's slot, and its space on the disk.
func (e *Export) Close() {
	e.Lines.Close()
	<-e.reader.gateway.exporting
}
