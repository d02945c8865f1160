package debug

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/segment"
)

// maxInflated bounds the bytes of one batch whose records are shown.
const maxInflated = 1 << 30

// frameOutput is one of "frames" in the JSON of debug dump-log.
type frameOutput struct {
	Position int64  `json:"position"`
	Bytes    int64  `json:"bytes"`
	Kind     string `json:"kind"` // "damage" for bytes that are no frame
	CRCOK    bool   `json:"crc_ok"`
	*frameFields
	Detail  string        `json:"detail,omitempty"`
	Records []frameRecord `json:"records,omitempty"`
}

// frameRecord hides the first two fields of Content, whose timestamp cannot be a number.
type frameRecord struct {
	Offset    int64 `json:"offset"`
	Timestamp any   `json:"timestamp"`
	recordtext.Content
}

// frameFields are what the header of a frame says; -1 stands for none, as there.
type frameFields struct {
	Index         segment.Index  `json:"index,omitempty"`
	Term          segment.Term   `json:"term"`
	BaseOffset    segment.Offset `json:"base_offset"`
	NextOffset    segment.Offset `json:"next_offset"`
	Count         int32          `json:"count"`
	Codec         string         `json:"codec"`
	MaxTimestamp  int64          `json:"max_timestamp"` // milliseconds since 1970
	ProducerID    int64          `json:"producer_id"`
	ProducerEpoch int16          `json:"producer_epoch"`
	BaseSequence  int32          `json:"base_sequence"`
	Transactional bool           `json:"transactional,omitempty"`
	Marker        *markerFields  `json:"marker,omitempty"`
}

// markerFields are what a transaction marker says.
type markerFields struct {
	Commit bool `json:"commit"`
	// FirstOffset is where the transaction began; -1 if the file shows nothing of it.
	FirstOffset segment.Offset `json:"first_offset"`
	// CoordinatorEpoch and CoordinatorOffset name the record of __transaction_state that decided
	// it. Both are 0 in a marker that no coordinator wrote.
	CoordinatorEpoch  segment.Term   `json:"coordinator_epoch"`
	CoordinatorOffset segment.Offset `json:"coordinator_offset"`
}

// describeFrame looks into a piece of a segment file as far as its checksum allows.
func describeFrame(p segment.Piece, index segment.Index, withRecords bool) frameOutput {
	out := frameOutput{Position: p.Position, Bytes: p.Size, Kind: "damage", CRCOK: p.Bad == "", Detail: p.Bad}
	if p.Frame == nil {
		return out
	}
	h := p.Header
	out.Kind, out.frameFields = h.Kind().String(), &frameFields{
		Index: index, Term: h.Term(), BaseOffset: h.BaseOffset, NextOffset: h.NextOffset(), Count: h.NumRecords,
		Codec: h.Attributes.Codec().String(), MaxTimestamp: h.MaxTimestamp,
		ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch, BaseSequence: h.BaseSequence,
		Transactional: h.Attributes.Transactional(),
	}
	var err error
	if out.CRCOK && h.Kind() != segment.KindRecords {
		err = out.addContent(p.Frame)
	} else if out.CRCOK && h.Attributes.Control() {
		err = out.addMarker(p.Frame)
	} else if out.CRCOK && withRecords {
		err = out.addRecords(p.Frame)
	}
	if err != nil {
		out.Detail = err.Error()
	}
	return out
}

// addContent says what an internal frame is, and holds.
func (f *frameOutput) addContent(frame []byte) error {
	kind, content, err := segment.DecodeInternal(frame)
	if err != nil {
		return err
	}
	switch f.Kind = kind.String(); kind {
	case segment.KindConfiguration:
		f.Detail = describeMembers(content)
	case segment.KindTrim:
		trim, err := segment.DecodeTrim(content)
		f.Detail = fmt.Sprintf("the log starts at offset %d; entries up to %d may go", trim.Start, trim.Through)
		return err
	case segment.KindHorizon:
		horizon, err := segment.DecodeHorizon(content)
		f.Detail = fmt.Sprintf("entries up to %d may be compacted", horizon.Through)
		return err
	case segment.KindVoid:
		void, err := segment.DecodeVoid(content)
		if f.Detail = void.Code.String(); void.Offset >= 0 {
			f.Detail += fmt.Sprintf(" of offset %d", void.Offset)
		}
		return err
	}
	return nil
}

// addMarker says what a control batch decides.
func (f *frameOutput) addMarker(frame []byte) error {
	m, err := segment.DecodeMarker(frame)
	if err != nil {
		return err
	}
	f.Marker = &markerFields{Commit: m.Commit, FirstOffset: -1, CoordinatorEpoch: m.Stamp.Term, CoordinatorOffset: m.Stamp.Offset}
	if f.Kind = "abort"; m.Commit {
		f.Kind = "commit"
	}
	return nil
}

// transactionStarts follows the frames of a file, to tell where each marker's transaction began.
type transactionStarts struct {
	open    map[int64]segment.Offset          // by producer
	aborted map[segment.Offset]segment.Offset // by marker, from the seal
}

// newTransactionStarts begins with what the segment's header says, which may be nil.
func newTransactionStarts(h *segment.FileHeader) transactionStarts {
	t := transactionStarts{open: map[int64]segment.Offset{}, aborted: map[segment.Offset]segment.Offset{}}
	if h == nil {
		return t
	}
	for _, p := range h.Producers {
		if p.Open && h.Compacted == nil { // compaction may have removed the marker that ends it
			t.open[p.ID] = p.First
		}
	}
	if h.Seal != nil {
		for _, a := range h.Seal.Aborted {
			t.aborted[a.Last] = a.First
		}
	}
	return t
}

// pass takes note of a frame. For a marker it returns the transaction's first offset, or -1.
func (t transactionStarts) pass(p segment.Piece) segment.Offset {
	h := p.Header
	if p.Bad != "" || !h.Attributes.Transactional() {
		return -1
	}
	first, open := t.open[h.ProducerID]
	if !h.Attributes.Control() {
		if !open {
			t.open[h.ProducerID] = h.BaseOffset
		}
		return -1
	}
	delete(t.open, h.ProducerID)
	if sealed, known := t.aborted[h.BaseOffset]; known {
		return sealed
	} else if !open {
		return -1
	}
	return first
}

// describeMembers lists a raft configuration, whose decoder has no error but a panic.
func describeMembers(content []byte) (text string) {
	defer func() {
		if cause := recover(); cause != nil {
			text = fmt.Sprint(cause)
		}
	}()
	var members []string
	for _, s := range raft.DecodeConfiguration(content).Servers {
		members = append(members, strings.ToLower(s.Suffrage.String())+" "+string(s.ID))
	}
	return strings.Join(members, ", ")
}

func (f *frameOutput) addRecords(frame []byte) error {
	records, err := segment.Records(frame, maxInflated)
	for _, r := range records {
		record := client.Record{Offset: int64(r.Offset), Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
		f.Records = append(f.Records, frameRecord{record.Offset, rules.TimestampInJSON(record.Timestamp), recordtext.ContentOf(&record)})
	}
	return err
}

// frameWriter writes one table or document a frame at a time: a segment has millions.
type frameWriter struct {
	format string
	w      *bufio.Writer // keeps its first error
	frames int
}

// frameRow lays the table out; it cannot wait to see how wide the columns are.
const frameRow = "%10v  %8v  %9v  %4v  %11v  %7v  %-3v  %-13v  %v"

// frameLayouts are, by format, what stands around the frames.
var frameLayouts = map[string]struct{ begin, between, end, empty string }{
	"text": {begin: fmt.Sprintf(frameRow+"\n", "POSITION", "BYTES", "INDEX", "TERM", "OFFSET", "RECORDS", "CRC", "KIND", "DETAIL"), empty: "no frames\n"},
	"json": {begin: "{\"frames\": [\n", between: ",\n", end: "\n]}\n", empty: "{\"frames\": []}\n"},
	"yaml": {begin: "frames:\n", empty: "frames: []\n"},
}

func (o *frameWriter) write(f frameOutput) error {
	text, err := o.encode(f)
	if err != nil {
		return fmt.Errorf("encode the frame at byte %d: %w", f.Position, err)
	}
	before := frameLayouts[o.format].between
	if o.frames++; o.frames == 1 {
		before = frameLayouts[o.format].begin
	}
	if _, err := fmt.Fprintf(o.w, "%s%s", before, app.EscapeLines(text)); err != nil {
		return app.OutputFailed(err)
	}
	return nil
}

func (o *frameWriter) encode(f frameOutput) ([]byte, error) {
	switch o.format {
	case "text":
		return f.text(), nil
	case "json":
		return json.Marshal(f)
	}
	list, err := json.Marshal([]frameOutput{f})
	if err != nil {
		return nil, err
	}
	return app.ToYAML(list)
}

// end completes the output.
func (o *frameWriter) end() error {
	if o.frames == 0 {
		fmt.Fprint(o.w, frameLayouts[o.format].empty)
	} else {
		fmt.Fprint(o.w, frameLayouts[o.format].end)
	}
	if err := o.w.Flush(); err != nil {
		return app.OutputFailed(err)
	}
	return nil
}

// text is a frame's row, and a line for each record.
func (f frameOutput) text() []byte {
	if f.frameFields == nil {
		return fmt.Appendf(nil, frameRow+"\n", f.Position, f.Bytes, "-", "-", "-", "-", "BAD", f.Kind, f.Detail)
	}
	index, crc := "-", "BAD"
	if f.Index > 0 {
		index = fmt.Sprint(f.Index)
	}
	if f.CRCOK {
		crc = "ok"
	}
	text := fmt.Appendf(nil, frameRow+"\n", f.Position, f.Bytes, index, f.Term, f.BaseOffset, f.Count, crc, f.Kind, cmp.Or(f.Detail, f.batch()))
	for _, r := range f.Records {
		text = fmt.Appendf(text, "    offset=%d key=%s value=%s", r.Offset, quoted(r.Key, r.Encoding), quoted(r.Value, r.Encoding))
		for _, h := range r.Headers {
			text = fmt.Appendf(text, " header=%s:%s", quoted(&h.Key, h.KeyEncoding), quoted(h.Value, h.Encoding))
		}
		text = append(text, '\n')
	}
	return text
}

// batch is the last column for a batch of records.
func (f *frameFields) batch() string {
	if f.NextOffset == f.BaseOffset {
		return "-"
	}
	at := ""
	if f.MaxTimestamp >= 0 {
		at = " time=" + time.UnixMilli(f.MaxTimestamp).UTC().Format("2006-01-02T15:04:05.000Z")
	}
	if m := f.Marker; m != nil {
		text := fmt.Sprintf("producer=%d epoch=%d", f.ProducerID, f.ProducerEpoch)
		if m.FirstOffset >= 0 {
			text += fmt.Sprintf(" first=%d", m.FirstOffset)
		}
		if m.CoordinatorEpoch > 0 {
			text += fmt.Sprintf(" coordinator=%d/%d", m.CoordinatorEpoch, m.CoordinatorOffset)
		}
		return text + at
	}
	text := "codec=" + f.Codec + at
	if f.ProducerID >= 0 {
		text += fmt.Sprintf(" producer=%d epoch=%d sequence=%d", f.ProducerID, f.ProducerEpoch, f.BaseSequence)
	}
	if f.Transactional {
		text += " transactional"
	}
	return text
}

// quoted shows a key or value so that no byte of it can steer a terminal.
func quoted(text *string, encoding string) string {
	switch {
	case text == nil:
		return "null"
	case encoding != "":
		return encoding + ":" + *text
	}
	return strconv.Quote(*text)
}
