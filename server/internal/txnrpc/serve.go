package txnrpc

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/replication"
)

// Handlers serve the calls at this broker. Each must return one code for each partition, soon after
// its context ends.
type Handlers struct {
	// Verify is the transaction coordinator's.
	Verify func(context.Context, VerifyRequest) VerifyResponse
	// WriteMarkers appends a marker to partitions that this broker leads, and returns 0 for those
	// that have applied it, do not need it, or are gone.
	WriteMarkers func(context.Context, MarkersRequest) []int16
}

const (
	// methodMemory bounds the requests of one method that are being handled, at an eighth of a
	// connection's memory. Without it, handlers that wait could stall the connection: held adds would
	// keep out the markers that they wait for, and both would keep out votes.
	methodMemory = replication.DefaultPeerMemory / 8
	// requestMemory is what the transport counts for a request beside its body.
	requestMemory = 4 << 10
)

var errBusy = errors.New("too many calls of this method are in flight")

// Serve sets this broker's handlers, for its own calls and those of other brokers. The owner must
// call it once.
func (c *Client) Serve(h Handlers) {
	c.local = h
	close(c.serving)
	c.cluster.Handle(replication.MethodVerifyTxn, serve(decodeVerify, h.Verify))
	c.cluster.Handle(replication.MethodTxnMarkers, serve(decodeMarkers, func(ctx context.Context, r MarkersRequest) VerifyResponse {
		return VerifyResponse{Codes: h.WriteMarkers(ctx, r)}
	}))
}

// serve returns the transport's handler for one method.
func serve[R any](decode func([]byte) (R, error), handle func(context.Context, R) VerifyResponse) replication.Handler {
	return Bounded(func(r *replication.Request) {
		request, err := decode(r.Body)
		if err != nil {
			r.ReplyError(&replication.RemoteError{Code: replication.CodeBadRequest, Message: err.Error()})
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		r.Reply(handle(ctx, request).encode())
	})
}

// Bounded rejects the calls of a method beyond methodMemory.
func Bounded(handle replication.Handler) replication.Handler {
	var used atomic.Int64
	return func(r *replication.Request) {
		cost := int64(requestMemory + len(r.Body))
		defer used.Add(-cost)
		if total := used.Add(cost); total > methodMemory && total > cost {
			r.ReplyError(errBusy)
			return
		}
		handle(r)
	}
}
