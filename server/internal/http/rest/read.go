package rest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

const (
	defaultLimit = 1000
	// pageBytes ends a page with the record that reaches it.
	pageBytes = 1 << 20
	// largePageBytes is the size from which a page gets the room of a full one.
	largePageBytes = 64 << 10
	maxWait        = time.Minute
	// pageTime ends a page whose leaders are slow, or whose caller is throttled.
	pageTime = 15 * time.Second

	cursorHeader, moreHeader, skippedHeader = "Millrace-Cursor", "Millrace-More", "Millrace-Skipped"
	failuresHeader                          = "Millrace-Filter-Failures"
)

var (
	errFull     = errors.New("the response is full")
	errStopping = errors.New("this broker is stopping")
)

// read is a GET of records.
type read struct {
	*call
	cursor     *gateway.Cursor
	reader     *gateway.Reader
	limit      int64 // 0 for none
	jsonValues bool
	decoder    *schemacodec.Decoder // nil without decode
	search     *gateway.Search
	count      int64
	out        bytes.Buffer
}

func (c *call) newRead() (*read, error) {
	decoder, err := c.newDecoder()
	if err != nil {
		return nil, err
	}
	return &read{call: c, jsonValues: c.query.Get("values") == "json", decoder: decoder}, nil
}

// avroJSON reports whether the query asks for Avro's own JSON encoding.
func (c *call) avroJSON() bool { return c.query.Get(avroJSONParameter.name) == "true" }

// newDecoder returns the decoder that the query asks for, or nil.
func (c *call) newDecoder() (*schemacodec.Decoder, error) {
	if !c.query.Has("decode") {
		// In a read by key, avro_json may be meant for that key alone.
		if c.avroJSON() && c.query.Get("key_schema") == "" {
			return nil, web.Invalid("avro_json needs decode").WithHint("add decode=value, or decode=value,key")
		}
		return nil, nil
	}

	parts, err := schemacodec.ParseParts(cmp.Or(c.query.Get("decode"), "value"))
	if err != nil {
		return nil, web.Invalid("decode: %v", err)
	}

	codec := c.Server.Gateway.Codec(c.Subject)
	codec.TagUnions = c.avroJSON()
	return &schemacodec.Decoder{Codec: codec, Parts: parts, Mixed: true}, nil
}

// newSearchDecoder returns the decoder for contains and filter, which see JSON whatever the response has.
func (c *call) newSearchDecoder() *schemacodec.Decoder {
	codec := c.Server.Gateway.Codec(c.Subject)
	codec.TagUnions = c.avroJSON()
	return &schemacodec.Decoder{Codec: codec, Parts: [2]bool{true, true}, Mixed: true, Automatic: true}
}

func getRecords(c *call) error {
	topic, err := c.Open(acl.Read, c.R.PathValue("topic"))
	if err != nil {
		return err
	}
	limit, badLimit := c.number("limit", 0, 1, math.MaxInt32)
	wait, badWait := c.wait()
	r, badDecode := c.newRead()
	if err := cmp.Or(badLimit, badWait, badDecode); err != nil {
		return err
	}
	r.limit = int64(limit)
	if r.search, err = c.Server.Gateway.NewSearch(c.R.Context(), c.query.Get("contains"), c.query.Get("filter")); err != nil {
		return err
	}
	r.search.Decoder = c.newSearchDecoder()
	if c.follows() || wait > 0 {
		end, err := c.BeginStream()
		if err != nil {
			return err
		}
		defer end()
	}
	ctx, cancel := context.WithCancelCause(c.R.Context())
	defer cancel(nil)
	defer context.AfterFunc(c.Server.Stopping, func() { cancel(errStopping) })()
	if r.cursor, err = c.seek(ctx, topic); err != nil {
		return err
	}
	r.reader = topic.NewReader(ctx, r.cursor)
	defer r.reader.Close()
	if c.follows() {
		stream{r}.serve()
		return nil
	}

	r.reader.Expect(cmp.Or(r.limit, defaultLimit))
	return (&page{read: r}).serve(wait)
}

// seek returns where a read begins. A cursor overrides the range, since a browser that reconnects
// sends it beside the first URL.
func (c *call) seek(ctx context.Context, topic *gateway.Topic) (*gateway.Cursor, error) {
	if text := cmp.Or(c.R.Header.Get("Last-Event-ID"), c.query.Get("cursor")); text != "" || c.query.Has("cursor") {
		return topic.Resume(ctx, text)
	}
	var partitions []int32
	for _, list := range c.query["partition"] {
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.ParseInt(text, 10, 32)
			if err != nil {
				return nil, web.Invalid("partition is %.40q, want numbers such as 0 or 0,2", list)
			}
			partitions = append(partitions, int32(n))
		}
	}
	from, badFrom := c.position("from", "start")
	until, badUntil := c.position("until", "")
	if err := cmp.Or(badFrom, badUntil); err != nil {
		return nil, err
	}
	return topic.Seek(ctx, partitions, *from, until)
}

// position returns nil if the parameter and its default are empty.
func (c *call) position(name, otherwise string) (*rules.Position, error) {
	text := cmp.Or(c.query.Get(name), otherwise)
	if text == "" {
		return nil, nil
	}

	now := c.Server.Gateway.Now()
	for _, text := range withPlusSigns(text) {
		p, ok := rules.ParsePosition(text, now)
		if !ok {
			continue
		}
		if err := rules.CheckZone(text, now); err != nil {
			return nil, web.Invalid("%s %s", name, err).WithHint(rules.AddZone)
		}
		return &p, nil
	}
	return nil, web.Invalid("%s is %.40q, which is no position", name, text).WithHint("give start, end, an offset, +10, -10, @-1h or @2026-11-01T10:00:00Z")
}

func (c *call) wait() (time.Duration, error) {
	text := cmp.Or(c.query.Get("wait"), "0")
	wait, err := rules.ParseDuration(text)
	if err != nil || wait < 0 || wait > maxWait {
		return 0, web.Invalid("wait is %.40q, want a time with its unit, such as 500ms or 30s, up to 60s", text)
	}
	return wait, nil
}

// appendLine adds a record to the output as one line, whatever it holds.
func (r *read) appendLine(d schemacodec.Decoded) error {
	r.count++
	return d.AppendLine(&r.out, func(out *bytes.Buffer, record *kgo.Record, decoded bool) error {
		if decoded || r.jsonValues && recordtext.IsEmbeddable(record.Value) {
			return recordtext.AppendWithJSONValue(out, record, recordtext.OnOneLine(record.Value, false))
		}
		return recordtext.AppendJSON(out, record)
	})
}

// appendRecord decodes a record, and adds its line.
func (r *read) appendRecord(record *kgo.Record) error {
	decoded, err := r.decoder.Decode(r.R.Context(), record)
	if err != nil {
		return err
	}
	return r.appendLine(decoded)
}

// sendLines responds with the output, whose memory counts until the client has taken it.
func (r *read) sendLines() {
	r.W.Header().Set("Content-Type", ndjson)
	r.W.Header().Set("Content-Length", strconv.Itoa(r.out.Len()))
	release, _ := r.Server.Gateway.Hold(r.out.Cap())
	defer release()
	if r.reader != nil {
		r.reader.Close() // a slow client holds only its page
	}
	_, _ = r.Write(r.out.Bytes()) // fails only if the client is gone
}

// page is a response in NDJSON. It is built in memory, since its cursor is a header.
type page struct {
	*read
	skipped int64
	// undecoded fails the whole page, since the cursor has passed its record.
	undecoded error
}

// Record implements gateway.Visitor.
func (p *page) Record(record *kgo.Record) error {
	decoded, err := p.decoder.Decode(p.R.Context(), record)
	if err != nil {
		p.undecoded = err
		return err
	}

	matches, err := p.search.MatchShown(record, decoded)
	if err != nil {
		p.undecoded = err
		return err
	}
	if !matches {
		return nil
	}

	if p.out.Len() > largePageBytes && p.out.Cap() < pageBytes {
		// To double the buffer again and again would allocate four times the page.
		p.out.Grow(pageBytes + largePageBytes - p.out.Len())
	}

	err = p.appendLine(decoded)
	if err == nil && (p.count == cmp.Or(p.limit, defaultLimit) || p.out.Len() >= pageBytes) {
		return errFull
	}
	return err
}

// Gap implements gateway.Visitor.
func (p *page) Gap(gap gateway.Gap) error {
	p.skipped += gap.Until - gap.From
	return nil
}

func (p *page) serve(wait time.Duration) (err error) {
	for began := time.Now(); err == nil && !p.reader.Done(); {
		var patience time.Duration
		if p.count == 0 {
			patience = wait
		}
		if !p.reader.CaughtUp() {
			patience += pageTime
		}
		left := patience - time.Since(began)
		if p.count == 0 && p.reader.LacksMemory() { // an empty page would look like an empty topic
			left = pageTime
		} else if left <= 0 {
			break
		}
		// A page that there is no memory to keep ends early.
		release, noMemory := p.Server.Gateway.Hold(p.out.Cap())
		if err = errFull; noMemory == nil || p.count == 0 {
			err = p.reader.Poll(left, p)
		}
		release()
	}
	if p.count > 0 { // what has failed fails again for the next page
		err = nil
	}
	if err := cmp.Or(p.CheckLogin(), p.undecoded, err); err != nil {
		return err
	}
	h := p.W.Header()
	h.Set(cursorHeader, p.cursor.String())
	h.Set(moreHeader, strconv.FormatBool(!p.reader.CaughtUp()))
	if p.search.Failures > 0 {
		h.Set(failuresHeader, strconv.Itoa(p.search.Failures))
	}
	if p.skipped > 0 {
		h.Set(skippedHeader, strconv.FormatInt(p.skipped, 10))
	}
	p.sendLines()
	return nil
}

func getTopics(c *call) error {
	type topic struct {
		Name       string `json:"name"`
		Partitions int    `json:"partitions"`
		Internal   bool   `json:"internal"`
	}
	all := []topic{}
	for _, t := range c.Server.Gateway.Topics(c.Subject) {
		all = append(all, topic{t.Name, t.Announced(), t.Internal})
	}
	c.Respond(http.StatusOK, map[string]any{"topics": all})
	return nil
}
