// Package fetch serves Fetch requests. Its [Handler] owns the fetch sessions, waits for records,
// and encodes responses whose record sets stay in their segment files.
//
//	handler := fetch.New(deps)
//	response, err := handler.Handle(ctx, request, fetch.Client{Session: session, ...})
//
// A fetch waits until min_bytes are available, a partition has an error, or its time is up. It waits
// only at the end of its logs, and reads nothing meanwhile. Records are served by a ready leader,
// or by a follower in the client's rack (see package nearest), and never from above the high watermark.
//
// The first partition with records gets at least one batch, however small the limits (KIP-74).
// Apart from that batch, the limits apply to the bytes that the consumer will hold: see sizes.go.
// A fetch with read_committed ends at the last stable offset, and lists the aborted transactions in
// its records.
//
// The handler claims the memory for its responses itself, so its route must be [network.LongPoll].
package fetch

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/auth/quota"
	"github.com/millrace/millrace/server/internal/keyindex"
	"github.com/millrace/millrace/server/internal/nearest"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
)

// Meter counts what consumers read.
type Meter interface {
	// Fetched counts the record bytes of a response. The topic is nil only if bytes is 0.
	Fetched(t *metadata.Topic, bytes int64)
}

// Deps is what a Handler needs.
type Deps struct {
	Router  *routing.Router
	Nearest *nearest.Selector
	Keys    *keyindex.Set
	Configs *configs.Live
	Memory  *admission.Memory
	Meter   Meter
	Logger  *slog.Logger
	// Draining is done once the broker has transferred its leaderships. It ends long polls; a client
	// whose poll ended earlier would only send it again.
	Draining context.Context
}

// Handler serves the Fetch requests of all connections of a broker.
type Handler struct {
	router   *routing.Router
	nearest  *nearest.Selector
	keys     *keyindex.Set
	keyReads chan struct{} // a semaphore, since their memory is known only afterwards
	configs  *configs.Live
	memory   *admission.Memory
	meter    Meter
	logger   *slog.Logger
	draining context.Context
	sessions *sessionCache
	buffers  network.FramePool // for inflated records
}

// New returns a Handler.
func New(d Deps) *Handler {
	return &Handler{
		router: d.Router, nearest: d.Nearest, configs: d.Configs, memory: d.Memory, meter: d.Meter, logger: d.Logger, draining: d.Draining,
		keys: d.Keys, keyReads: make(chan struct{}, 2*d.Configs.Static().Budgets().Codecs),
		sessions: newSessionCache(d.Configs.Static().SessionSlots, d.Configs.Static().Budgets().SessionPartitions),
	}
}

// Client is who has sent a request.
type Client struct {
	*network.Session
	// Caller asks the authorizer for the connection.
	Caller *access.Caller
	// Software is the client's name from ApiVersions, or "".
	Software string
	// Usage counts the request against the client's quotas.
	Usage *quota.Usage
	// Listing may be nil.
	Listing *Listing
}

// Handle serves a request. An error closes the connection. The caller must release the response,
// which holds memory and open files.
func (h *Handler) Handle(ctx context.Context, r *network.Request, client Client) (*network.Response, error) {
	body, usage := r.Body.(*kmsg.FetchRequest), client.Usage
	if tags.Has(&body.UnknownTags, tags.KeyRead) {
		return h.readKey(ctx, r, client)
	}
	session, code := h.sessions.open(body, client.Principal, time.Now())
	if code != 0 {
		return encodeFetch(r.Header, &fetchResponse{code: code, throttle: usage.ThrottleMillis()}), nil
	}
	f := &request{handler: h, body: body, client: client, wanted: session.wanted, results: *resultBuffers.Get().(*[]fetchResult)}
	f.incremental, f.watcher = session.incremental, session.watcher
	f.throttled, f.quotaBytes = usage.Exceeded(quota.FetchedBytes), usage.FetchLimit()
	f.memory = h.memory.NewResponseClaim(&client.Account)

	var encoded *network.Response
	defer func() {
		if encoded == nil { // after an error or a panic; else the response releases both
			f.close()
			session.done()
		}
	}()

	if err := f.gather(ctx); err != nil {
		return nil, err
	}
	left := func() time.Duration {
		return time.Duration(body.MaxWaitMillis)*time.Millisecond - time.Since(r.Received)
	}
	if f.failed && h.router.Stopping() && len(f.leaderless()) > 0 {
		f.awaitTransfer(ctx, left())
	}
	if f.failed && (f.bytes == 0 || h.router.Stopping()) && h.router.AwaitLeaders(ctx, f.leaderless(), left(), nil) { // records are not delayed, except at shutdown
		f.release()
		f.collect(ctx)
	}
	if f.incremental {
		// Even if this fetch has not waited, the next can then skip what is unchanged.
		f.watcher.subscribe(f.results, f.archive.loading())
	}
	usage.Charge(quota.FetchedBytes, float64(f.storedBytes()))
	client.Listing.noteFetch(f)
	response := f.response(session)
	response.throttle = usage.ThrottleMillis()
	encoded = encodeFetch(r.Header, response)
	return encoded, nil
}
