package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// hangUpWait is how long the end of a connection may take to follow its last request. After a
// retransmission it can take one more round trip.
const hangUpWait = 500 * time.Millisecond

// offsetCommit handles OffsetCommit (key 8), which stores committed offsets of a group, or of a
// consumer outside any group. The logic and the version notes are in
// server/internal/groups/08_offset_commit.go.
//
// The coordinator rejects a commit that may be late (see server/internal/groups/late.go), and the members of
// a group send it again. Clients that commit without a generation, such as admin clients, may not. So the
// broker repeats such a commit itself, provided that its client is still connected.
func (h *groupHandlers) offsetCommit(ctx context.Context, r *request) (kmsg.Response, error) {
	if r.Body.(*kmsg.OffsetCommitRequest).Generation >= 0 {
		return h.forward(ctx, r)
	}

	mayBeLate := false
	sender := r.sender()
	sender.Renew = func() { mayBeLate = true }
	resp := h.coordinator.Handle(ctx, r.Body, sender)
	if !mayBeLate {
		return resp, nil
	}

	if !r.client.staysConnected(ctx) {
		return resp, nil
	}

	// The client has not replaced this connection with another, so it is as good as a new one.
	r.client.number = r.client.dispatcher.accepted.Add(1)
	return h.forward(ctx, r)
}

// staysConnected waits for hangUpWait, and reports whether the connection is still open then. A
// client closes a connection that it gives up, so the end follows right behind a late request.
func (c *client) staysConnected(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(hangUpWait):
		// The reader may not have come to the end, since it reads only two requests ahead.
		return !c.HungUp()
	}
}
