package rest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
)

const (
	queuePath = "topics/{topic}/queues/{group}"
	// maxReceipts bounds the records of a receive, and the receipts of an acknowledgment.
	maxReceipts = 1000
)

var receiveParameters = []parameter{
	{name: "max", kind: "integer", doc: "The most records: 1 by default, 1,000 at most. Fewer may come although more are waiting."},
	{name: "wait", kind: "string", doc: "How long to wait for a record, such as 30s; 60s at most."},
	valuesParameter, decodeParameter, avroJSONParameter,
}

var errorParameter = parameter{name: "error", kind: "string",
	doc: "Why the records have failed. Those that are dead after this request get its first 1,024 bytes in their dead letters."}

func acknowledgeRoute(verb string, outcome sharestate.Outcome, summary string, parameters ...parameter) route {
	return route{method: http.MethodPost, path: queuePath + "/" + verb, id: verb + "Records", summary: summary, parameters: parameters,
		takes: map[string]string{"text/plain": "Receipts"}, gives: map[string]string{"application/json": "Acknowledged"},
		handle: func(c *call) error { return c.acknowledge(outcome) }}
}

func (c *call) openQueue(operation kmsg.ACLOperation) (*gateway.Queue, error) {
	topic, err := c.Open(operation, c.R.PathValue("topic"))
	if err != nil {
		return nil, err
	}
	return topic.Queue(c.R.PathValue("group"))
}

func postReceive(c *call) error {
	queue, err := c.openQueue(acl.Read)
	limit, badLimit := c.number("max", 1, 1, maxReceipts)
	wait, badWait := c.wait()
	r, badDecode := c.newRead()
	if err := cmp.Or(err, badLimit, badWait, badDecode); err != nil {
		return err
	}
	if c.R.ContentLength != 0 { // beside an unread body the server would not notice a caller that hangs up
		if body, err := c.Body(); err != nil || len(body) > 0 {
			return web.Invalid("this route takes no body").WithHint("give max and wait in the query, as in receive?max=10&wait=30s")
		}
	}
	if wait > 0 {
		end, err := c.BeginStream()
		if err != nil {
			return err
		}
		defer end()
	}
	ctx, cancel := context.WithCancelCause(c.R.Context())
	defer cancel(nil)
	defer context.AfterFunc(c.Server.Stopping, func() { cancel(errStopping) })()
	c.W.Header().Set("Content-Type", ndjson)
	if err = queue.Receive(ctx, limit, wait, c.CheckLogin, func(all []gateway.Delivery) error { return c.deliver(r, queue, all) }); err != nil {
		c.W.Header().Del("Content-Type")
	}
	return err
}

// maxDecodedBytes bounds a receive, since a few bytes can decode to megabytes.
const maxDecodedBytes = 16 << 20

// deliver fails only if it has sent nothing. After a write that fails, the caller may be working
// on some of the records, so their locks are left to time out.
func (c *call) deliver(r *read, queue *gateway.Queue, all []gateway.Delivery) error {
	for _, d := range all {
		if r.out.Len() > maxDecodedBytes { // the records are locked by now, so they are sent all the same
			r.decoder = nil
		}
		decoded, err := r.decoder.Decode(c.R.Context(), d.Record)
		if err != nil { // with this code the records lose no delivery
			return &gateway.Error{Code: kerr.BrokerNotAvailable, Message: err.Error()}
		}
		if r.decoder == nil && c.query.Has("decode") {
			decoded.Fault = "the decoded records are too large for one response; ask for fewer with max"
		}
		if err := r.appendLine(decoded); err != nil {
			return err
		}
		r.out.Truncate(r.out.Len() - len("}\n"))
		fmt.Fprintf(&r.out, `,"delivery_count":%d,"locked_until":%q,"receipt":%q}`+"\n", d.Count, inMillis(d.LockedUntil).Format(time.RFC3339Nano), queue.Format(d.Receipt))
	}
	if err := c.R.Context().Err(); err != nil {
		return err
	}
	c.W.Header().Set("Content-Length", strconv.Itoa(r.out.Len()))
	_, _ = c.Write(r.out.Bytes())
	return nil
}

func inMillis(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// acknowledged is the response to an acknowledgment.
type acknowledged struct {
	Error   *web.Problem    `json:"error,omitempty"`
	Count   int             `json:"acknowledged"`
	Results []receiptResult `json:"results"`
}

type receiptResult struct {
	Partition   int32     `json:"partition"`
	Offset      int64     `json:"offset"`
	LockedUntil time.Time `json:"locked_until,omitzero"`
	Code        string    `json:"code,omitempty"`
	Outcome     string    `json:"outcome,omitempty"`
}

func (c *call) acknowledge(outcome sharestate.Outcome) error {
	// The leaders demand Read. To open with it would hold up, until its locks have ended, a worker
	// whose receive has used up its quota of bytes.
	queue, err := c.openQueue(acl.Describe)
	if err != nil {
		return err
	}
	receipts, err := c.receipts(queue)
	if err != nil {
		return err
	}

	results := queue.Acknowledge(c.R.Context(), receipts, outcome, c.query.Get(errorParameter.name))
	all := summarizeReceipts(receipts, results)

	status := http.StatusOK
	if all.Error != nil {
		status = all.Error.Status
		c.AdviseRetry(all.Error)
	}
	c.Respond(status, all)
	return nil
}

func (c *call) receipts(queue *gateway.Queue) (all []gateway.Receipt, err error) {
	const hint = "the body is the receipts as they came, without quotes, one on each line; curl keeps the lines of a file with --data-binary"
	body, err := c.Body()
	if err != nil {
		return nil, err
	}
	for text := range bytes.FieldsSeq(body) {
		r, ok := queue.Parse(string(text[:min(len(text), 100)]))
		if all = append(all, r); !ok {
			return nil, web.Invalid("receipt %d, %.60q, is cut off, altered, or of another topic or group", len(all), text).WithHint(hint)
		} else if len(all) > maxReceipts {
			return nil, web.Errorf(http.StatusRequestEntityTooLarge, "a request may have %d receipts at most", maxReceipts)
		}
	}
	if len(all) == 0 {
		return nil, web.Invalid("the body has no receipt").WithHint(hint)
	}
	return all, nil
}

// summarizeReceipts gives the statuses of a write: one below 500 promises that nothing has changed.
func summarizeReceipts(receipts []gateway.Receipt, results map[gateway.Receipt]gateway.Acknowledged) (all acknowledged) {
	var worst *gateway.Error
	for _, r := range receipts {
		out, failure := receiptResult{Partition: r.Partition, Offset: r.Offset, LockedUntil: inMillis(results[r].LockedUntil)}, results[r].Failure
		switch {
		case failure == nil:
			all.Count++
		case failure.Unknown:
			out.Code, out.Outcome, worst = failure.Code.Message, web.Unknown, failure
		default:
			out.Code, out.Outcome, worst = failure.Code.Message, web.NotWritten, cmp.Or(worst, failure)
		}
		all.Results = append(all.Results, out)
	}
	if worst == nil {
		return all
	}
	p := web.ProblemOf(worst)
	switch all.Error = p; {
	case worst.Unknown:
		p.Hint = "it may have taken effect; to send it again does no harm"
	case all.Count > 0:
		p.Status, p.Outcome, p.Hint = http.StatusBadGateway, web.Partial, "the receipts whose results have no code are acknowledged"
	default:
		p.Outcome = web.NotWritten
	}
	return all
}

func getQueue(c *call) error {
	queue, err := c.openQueue(acl.Describe)
	if err != nil {
		return err
	}
	figures, err := queue.Figures(c.R.Context())
	if err != nil {
		return err
	}
	if len(figures) == 0 {
		return web.Errorf(http.StatusNotFound, "no share group %.100q has read this topic", c.R.PathValue("group")).WithHint("a queue begins with its first receive")
	}
	type partition struct {
		Partition int32 `json:"partition"`
		tags.QueueFigures
	}
	var all struct {
		tags.QueueFigures
		Start      struct{}    `json:"start,omitzero"` // these two hide the offsets, which have no sum
		End        struct{}    `json:"end,omitzero"`
		Partitions []partition `json:"partitions"`
	}
	for _, number := range slices.Sorted(maps.Keys(figures)) {
		all.Add(figures[number])
		all.Partitions = append(all.Partitions, partition{number, figures[number]})
	}
	c.Respond(http.StatusOK, all)
	return nil
}
