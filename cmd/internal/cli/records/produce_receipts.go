package records

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

const (
	// receiptQueue is how many records may wait for their line. It exceeds the client's buffer, since only
	// a full buffer ends the linger.
	receiptQueue = 64 << 10
	// receiptBytes is how large they may be together.
	receiptBytes = 64 << 20
)

// receiptFormatter appends to line what produce -o prints for an acknowledged record.
type receiptFormatter func(line []byte, r *inputRecord) []byte

// ReceiptJSON is a line of produce -o json.
type ReceiptJSON struct {
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Timestamp time.Time `json:"timestamp"`
	File      string    `json:"file,omitempty"`
	Line      int       `json:"line,omitempty"`
	Record    int       `json:"record,omitempty"`  // in place of line, in a layout without lines
	ID        string    `json:"id,omitempty"`      // with --at or --after
	Version   *int64    `json:"version,omitempty"` // with --expect: the key's, after all records
}

// receiptFormat checks -o and returns its formatter, which is nil without -o.
func (o *produceOptions) receiptFormat() (receiptFormatter, error) {
	switch strings.ToLower(o.output) {
	case "":
		return nil, nil
	case "text":
		return func(line []byte, r *inputRecord) []byte {
			if r.id != "" {
				return fmt.Appendf(line, "%s: id %s\n", app.Escape(r.place.String()), app.Escape(r.id))
			}
			return fmt.Appendf(line, "%s: partition %d, offset %d\n", app.Escape(r.place.String()), r.Partition, r.Offset)
		}, nil
	case jsonLayout, "jsonl", "ndjson":
		return appendReceipt, nil
	}
	whole, err := kgo.NewRecordFormatter(o.output)
	var format func([]byte, *kgo.Record) []byte
	if err == nil {
		format = whole.AppendRecord
		if parts := splitLayout(o.output); !parts.hasVerb() || parts.flattened().has("[|]") {
			err = errors.New("it prints nothing of a record")
		} else if o.app.OutTerminal {
			format, err = escapingFormatter(parts)
		}
	}
	if err != nil {
		return nil, app.Usagef("-o '%s': %s", o.output, err).WithHint(`-o is text, json, or a layout such as '%p %o\n'`)
	}
	return func(line []byte, r *inputRecord) []byte { return format(line, &r.Record) }, nil
}

func appendReceipt(line []byte, r *inputRecord) []byte {
	out := ReceiptJSON{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UTC().Truncate(time.Millisecond), File: r.place.file}
	out.ID, out.Version = r.id, r.version
	if r.place.unit == "line" {
		out.Line = r.place.number
	} else {
		out.Record = r.place.number
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(out) // the input takes only years that JSON has
	return append(line, app.EscapeLines(text.Bytes())...)
}

// receipt is a record that was sent.
type receipt struct {
	record       *inputRecord
	acknowledged chan bool // gets the outcome
}

// receipts prints the acknowledged records in the order of the input, although partitions answer
// in any order. It has a goroutine of its own, because the client's callbacks must not block.
type receipts struct {
	queue  chan receipt
	room   *semaphore.Weighted // for the bytes of the records in queue
	over   chan struct{}       // closed when no more outcomes come
	result chan error
}

// printReceipts starts the printer. It calls stop when the output fails.
func printReceipts(w io.Writer, format receiptFormatter, stop func()) *receipts {
	p := &receipts{queue: make(chan receipt, receiptQueue), room: semaphore.NewWeighted(receiptBytes), over: make(chan struct{}), result: make(chan error, 1)}
	go func() {
		out := bufio.NewWriter(w) // it keeps its first error
		var line []byte
		for r := range p.queue {
			if len(r.acknowledged) == 0 && out.Flush() != nil {
				stop()
			}
			if p.wait(r) {
				line = format(line[:0], r.record)
				if _, err := out.Write(line); err != nil || len(p.queue) == 0 && out.Flush() != nil {
					stop()
				}
			}
			p.room.Release(weight(r.record))
		}
		p.result <- out.Flush()
	}()
	return p
}

func (p *receipts) wait(r receipt) (acknowledged bool) {
	select {
	case acknowledged = <-r.acknowledged:
		return acknowledged
	case <-p.over:
		return len(r.acknowledged) > 0 && <-r.acknowledged
	}
}

// expect keeps a line for a record that is about to be sent, and returns where its outcome goes.
// It waits while the output lags, and returns nil if ctx ends first.
func (p *receipts) expect(ctx context.Context, record *inputRecord) chan<- bool {
	if p.room.Acquire(ctx, weight(record)) != nil {
		return nil
	}
	r := receipt{record, make(chan bool, 1)}
	p.queue <- r
	return r.acknowledged
}

// weight is the room that a record takes. Its least keeps the queue from getting full.
func weight(r *inputRecord) int64 {
	return int64(min(max(r.size(), receiptBytes/receiptQueue), receiptBytes))
}

// close prints what is left.
func (p *receipts) close() error {
	close(p.queue)
	close(p.over)
	if err := <-p.result; err != nil {
		return app.OutputFailed(err)
	}
	return nil
}
