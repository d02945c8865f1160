package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

const (
	// tailBurst is the most records that a tail shows in a second. Beyond that it skips to the end.
	tailBurst = 500
	keepAlive = 15 * time.Second
)

var errTooFast = errors.New("records arrive faster than a page can show them")

// follower sends rendered rows as server-sent events. Each has the cursor as its id, and a JSON string as
// its data, so no record can forge an event.
type follower struct {
	*page
	topic    *gateway.Topic
	cursor   *gateway.Cursor
	selected *gateway.Search
	columns  []string
	second   time.Time // in which sent counts
	sent     int
}

func tail(p *page) (err error) {
	f := &follower{page: p}
	if f.topic, err = p.openTopic(acl.Read); err != nil {
		return err
	}
	if f.selected, err = p.search(); err != nil {
		return err
	}
	if f.columns, err = p.columns(); err != nil {
		return err
	}
	if f.cursor, err = f.topic.Resume(p.ctx, p.query.Get("cursor")); err != nil {
		return err
	}
	end, err := p.BeginStream()
	if err != nil {
		return err
	}
	defer end()
	ctx, cancel := context.WithCancel(p.R.Context())
	defer cancel()
	defer context.AfterFunc(p.Server.Stopping, cancel)()
	p.status = 0
	p.W.Header().Set("Content-Type", "text/event-stream")
	p.W.Header().Set("X-Accel-Buffering", "no") // for nginx
	for err == nil {
		if err = f.follow(ctx); err == errTooFast {
			err = f.skip(ctx)
		}
	}
	if problem := web.ProblemOf(err); problem.Status < http.StatusInternalServerError { // after any other the script reconnects
		_ = f.event("failure", sentence(line(problem.Message)))
	}
	return nil
}

func (f *follower) follow(ctx context.Context) (err error) {
	reader := f.topic.NewReader(ctx, f.cursor)
	defer reader.Close()
	for due := time.Now(); err == nil; {
		if reader.Done() {
			return web.Invalid("the cursor has an end")
		}
		if !time.Now().Before(due) {
			due, err = time.Now().Add(keepAlive), f.event("row", "")
		}
		if err = cmp.Or(err, f.CheckLogin(), http.NewResponseController(f.W).Flush()); err == nil {
			err = reader.Poll(time.Until(due), f)
		}
	}
	return err
}

// Record implements gateway.Visitor.
func (f *follower) Record(r *kgo.Record) error {
	decoded := f.selected.Decode(f.R.Context(), r)
	if failures := f.selected.Failures; !f.selected.Match(r, decoded) {
		if failures == 0 && f.selected.Failures > 0 {
			return f.row("gap", "Records on which the expression fails are left out. At "+f.selected.FirstFailure)
		}
		return nil
	}
	if time.Since(f.second) > time.Second {
		f.second, f.sent = time.Now(), 0
	}
	if err := f.row("recordRow", newListedRecord(gateway.DecodedExcerpt(r, decoded), f.columns)); err != nil {
		return err
	}
	if f.sent += 1 + min(len(r.Value), gateway.ExcerptBytes)>>10; f.sent >= tailBurst { // a large one counts as several
		return errTooFast
	}
	return nil
}

// Gap implements gateway.Visitor.
func (f *follower) Gap(gap gateway.Gap) error {
	return f.row("gap", fmt.Sprintf("%s of partition %d deleted before they were read", plural(gap.Until-gap.From, "offset"), gap.Partition))
}

// skip waits for the next second, and goes on at the end.
func (f *follower) skip(ctx context.Context) error {
	_ = http.NewResponseController(f.W).Flush() // the next write fails too
	<-time.After(time.Until(f.second.Add(time.Second)))
	offsets := f.cursor.Offsets()
	ends, err := f.topic.Offsets(ctx, slices.Collect(maps.Keys(offsets)), gateway.End)
	var skipped int64
	for partition, end := range ends {
		skipped += max(end-offsets[partition], 0)
		offsets[partition] = max(end, offsets[partition])
	}
	if f.cursor, f.sent = f.topic.Growing(f.topic.CursorAt(offsets)), 0; skipped == 0 {
		return err
	}
	return f.row("gap", "Skipped "+plural(skipped, "offset")+": "+errTooFast.Error())
}

func (f *follower) row(name string, data any) error {
	var markup strings.Builder
	if err := cmp.Or(f.CheckLogin(), templates().ExecuteTemplate(&markup, name, data)); err != nil {
		return err
	}
	return f.event("row", markup.String())
}

func (f *follower) event(name, data string) error {
	text, _ := json.Marshal(data) // a string cannot fail
	_, err := fmt.Fprintf(f, "event: %s\nid: %s\ndata: %s\n\n", name, f.cursor, text)
	return err
}
