// Package relay sends a Kafka request to any broker, for a client that this broker has logged in. The
// request passes the same chain as one from a listener, so ACLs, quotas and the audit apply.
//
// Another broker is reached through the RPC port, whose peers are trusted. No listener ever accepts a
// principal that is only claimed.
package relay

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/wire"
)

// ClientID is the client id of every request, by which a quota can name them.
const ClientID = "millrace-http"

// ErrNotSent reports that no handler has seen a request. After any other error one may have.
var ErrNotSent = errors.New("the broker is down or busy")

// ErrTooLarge reports a response above the caller's limit.
var ErrTooLarge = network.ErrResponseTooLarge

// Peers is the RPC port.
type Peers interface {
	Node() metadata.NodeID
	View() *metadata.View
	// Alive reports whether a broker is this one, or one that it reaches.
	Alive(metadata.NodeID) bool
	Call(ctx context.Context, node metadata.NodeID, class replication.Class, method replication.Method, body []byte) ([]byte, error)
	Handle(method replication.Method, handler replication.Handler)
}

// Relay is one broker's end. It is safe for concurrent use.
type Relay struct {
	peers    Peers
	handler  network.Handler
	logger   *slog.Logger
	services map[string]func(context.Context, []byte) ([]byte, error) // constant after Start
	ctx      context.Context
	cancel   context.CancelFunc
	inFlight sync.WaitGroup
	// memory bounds the requests of other brokers. It is half of the transport's own bound, at which
	// snapshots and repairs would wait behind them.
	memory *semaphore.Weighted
	size   int64 // of memory
	groups acl.GroupNames

	mu               sync.Mutex // guards the rest
	started, stopped bool
}

// caller precedes the request in a call, as JSON after its length.
type caller struct {
	Principal  []byte `json:"principal"` // bytes, since JSON would alter a name that is not UTF-8
	ByPassword bool   `json:"by_password"`
	Client     string `json:"client"`
	Listener   string `json:"listener"`
	Limit      int64  `json:"limit"` // of the response, in bytes
	// Groups are those of the client's token.
	Groups principals.TokenGroups `json:"groups,omitzero"`
	// Service, if set, names who gets the body in place of the Kafka handlers; see Register.
	Service string `json:"service,omitempty"`
}

// New returns a Relay that serves nothing before Start. Its requests end with ctx.
func New(ctx context.Context, peers Peers, handler network.Handler, peerMemory int64, logger *slog.Logger) *Relay {
	r := &Relay{peers: peers, handler: handler, logger: logger, services: map[string]func(context.Context, []byte) ([]byte, error){}, size: peerMemory / 2}
	r.memory = semaphore.NewWeighted(r.size)
	r.ctx, r.cancel = context.WithCancel(ctx)
	peers.Handle(replication.MethodRelay, r.handle)
	return r
}

// Start begins to serve. The metadata, with its ACLs, must have caught up.
func (r *Relay) Start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.started = true
}

// Serving reports whether Start was called, and Stop was not.
func (r *Relay) Serving() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.started && !r.stopped
}

// Stop rejects new requests, and waits for those in flight. It cancels them after grace.
func (r *Relay) Stop(grace time.Duration) {
	r.mu.Lock()
	r.stopped = true
	r.mu.Unlock()
	defer r.cancel()
	defer time.AfterFunc(grace, r.cancel).Stop()
	r.inFlight.Wait()
}

// Request returns a broker's response of up to limit bytes. A request of version 0 gets the highest that
// this broker serves. The caller honors the throttle time.
func (r *Relay) Request(ctx context.Context, node metadata.NodeID, who acl.Subject, request kmsg.Request, limit int64) (kmsg.Response, error) {
	if request.GetVersion() == 0 {
		request.SetVersion(min(request.MaxVersion(), r.handler.Route(request.Key()).MaxVersion))
	}

	framed := kmsg.NewRequestFormatter(kmsg.FormatterClientID(ClientID)).AppendRequest(nil, request, 0)
	if framed == nil {
		return nil, fmt.Errorf("a name or a setting has more than %d bytes: %w", wire.MaxStringBytes, kerr.InvalidRequest)
	}
	frame := framed[4:] // without its length

	// A stream outlasts the ACLs by which its groups were named.
	who.Groups = r.groups.Resolve(r.peers.View(), who.Groups)

	from := caller{Principal: []byte(who.Principal), ByPassword: who.ByPassword, Groups: who.Groups, Client: who.Client, Listener: who.Listener, Limit: limit}
	reply, err := r.send(ctx, node, from, frame)
	header := 4 + 4 // length and correlation id
	if request.IsFlexible() && request.Key() != int16(kmsg.ApiVersions) {
		header++ // no tagged fields
	}
	if err != nil || len(reply) < header {
		return nil, cmp.Or(err, io.ErrUnexpectedEOF)
	}
	response := request.ResponseKind()
	return response, response.ReadFrom(reply[header:])
}

func (r *Relay) send(ctx context.Context, node metadata.NodeID, from caller, body []byte) (reply []byte, err error) {
	if node == r.peers.Node() {
		reply, err = r.serve(ctx, from, body)
	} else {
		reply, err = r.call(ctx, node, from, body)
	}
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", node, err)
	}
	return reply, nil
}

// call uses the connection for segment files: on those of Raft, requests that wait for a commit could
// fill the memory that its entries need.
func (r *Relay) call(ctx context.Context, node metadata.NodeID, from caller, frame []byte) ([]byte, error) {
	head, _ := json.Marshal(from) // no field can fail
	reply, err := r.peers.Call(ctx, node, replication.Seed, replication.MethodRelay, slices.Concat(binary.AppendUvarint(nil, uint64(len(head))), head, frame))
	remote, _ := errors.AsType[*replication.RemoteError](err)
	switch {
	case errors.Is(err, replication.ErrPeerDown), err == nil && len(reply) == 0:
		return nil, ErrNotSent
	case remote != nil && remote.Code == replication.CodeTooLarge:
		return nil, ErrTooLarge
	case remote != nil && remote.Code == replication.CodeUnknownMethod:
		return nil, fmt.Errorf("%w: it is starting", ErrNotSent)
	}
	return reply, err
}

// handle serves a peer's call. An empty reply stands for ErrNotSent.
func (r *Relay) handle(call *replication.Request) {
	var from caller
	size, n := binary.Uvarint(call.Body)
	if call.Peer.Cluster == "" || n <= 0 || size > uint64(len(call.Body)-n) || json.Unmarshal(call.Body[n:n+int(size)], &from) != nil {
		call.ReplyError(errors.New("not a request that a member of the cluster has relayed"))
		return
	}
	const callOverhead = 4 << 10
	cost := min(int64(len(call.Body)+callOverhead), r.size)
	if !r.memory.TryAcquire(cost) {
		call.Reply()
		return
	}
	defer r.memory.Release(cost)
	switch reply, err := r.serve(call.Context(), from, call.Body[n+int(size):]); err {
	case nil, ErrNotSent:
		call.Reply(reply)
	case ErrTooLarge:
		call.ReplyError(&replication.RemoteError{Code: replication.CodeTooLarge})
	default:
		call.ReplyError(err)
	}
}

func (r *Relay) serve(ctx context.Context, from caller, frame []byte) ([]byte, error) {
	r.mu.Lock()
	if !r.started || r.stopped {
		r.mu.Unlock()
		return nil, ErrNotSent
	}
	r.inFlight.Add(1)
	r.mu.Unlock()
	defer r.inFlight.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	if from.Service != "" {
		if serve := r.services[from.Service]; serve != nil {
			return serve(ctx, frame)
		}
		return nil, ErrNotSent
	}
	session := &network.Session{Listener: from.Listener, Principal: string(from.Principal), ByPassword: from.ByPassword, Groups: from.Groups, RemoteAddr: from.Client}
	return network.Exchange(ctx, r.handler, session, frame, from.Limit, r.logger)
}
