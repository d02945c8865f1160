// Package share serves the APIs of share groups (KIP-932). A group's coordinator serves its heartbeats and
// offsets, and each partition's leader its fetches and acknowledgments, within share sessions.
package share

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/singleflight"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/fetch"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/logging"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharepartition"
	"github.com/millrace/millrace/server/internal/queue/sharerpc"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// Deps is what a Handler needs.
type Deps struct {
	fetch.Deps
	Cluster txnrpc.Cluster
	Groups  *groups.Coordinator
	Clock   replication.Clock
	// RecentView returns the metadata after a short wait for its latest changes.
	RecentView func(context.Context) *metadata.View
	// OffsetsTopic returns __consumer_offsets, and creates it if there is none.
	OffsetsTopic func(context.Context) (*metadata.Topic, *apierror.Error)
	// ChangeEverywhere alters the metadata, and waits until the reachable brokers have the change.
	ChangeEverywhere func(context.Context, metadata.Command) (metadata.Result, error)
	Letters          sharepartition.LetterTopics
}

// Handler serves all connections of a broker.
type Handler struct {
	deps       Deps
	rpc        *sharerpc.Client
	partitions *sharepartition.Manager
	sessions   sessions
	stop       context.CancelFunc
	resuming   sync.WaitGroup
	warnings   logging.Limiter

	// creating is read-locked from the setting of a group's defaults until the group exists, so
	// that forgetDefaults does not come between them.
	creating        sync.RWMutex
	settingDefaults singleflight.Group
}

// New returns a Handler, which the caller must close.
func New(d Deps) *Handler {
	h := &Handler{deps: d, warnings: logging.Limiter{Period: time.Minute, Lines: 10, OncePerSubject: true}}
	calls := &peerCalls{handler: h}
	h.rpc = sharerpc.New(d.Cluster, calls)
	h.partitions = sharepartition.NewManager(sharepartition.Config{
		Router: d.Router, Configs: d.Configs, Peers: h.rpc, Keys: d.Keys, Clock: d.Clock,
		Logger: d.Logger, RecentView: d.RecentView, Letters: d.Letters,
	})
	h.sessions = sessions{limit: func() int { return d.Configs.Limits().ShareSessions }, all: map[member]*session{},
		byConnection: map[context.Context]int{}, leave: h.leave}
	calls.Manager = h.partitions
	h.rpc.Serve()
	ctx, stop := context.WithCancel(context.Background())
	h.stop = stop
	h.resuming.Go(func() { h.resumeLetters(ctx) })
	h.resuming.Go(func() { h.forgetExpired(ctx) })
	return h
}

// Peers returns the client for calls to other brokers, which the scheduler shares.
func (h *Handler) Peers() *sharerpc.Client { return h.rpc }

// Close drops all locks.
func (h *Handler) Close() {
	h.stop()
	h.resuming.Wait()
	h.partitions.Close()
}

// resumeLetters has the leaders open the states with dead letters to write. A new leader would
// otherwise learn of them only at a fetch, which a queue without workers never sends.
func (h *Handler) resumeLetters(ctx context.Context) {
	const interval = 3 * time.Second
	for timeutil.Sleep(ctx, interval); ctx.Err() == nil; timeutil.Sleep(ctx, interval) {
		var states sharerpc.Resume
		for id, g := range h.deps.Groups.ShareGroups {
			for _, p := range g.Archiving() {
				states = append(states, sharerpc.State{Group: []byte(id), Partition: p})
			}
		}
		h.rpc.Resume(ctx, states)
	}
}

// GroupSettings connects the coordinator's share groups to the broker.
func GroupSettings(live *configs.Live, view func() *metadata.View) sharegroup.Settings {
	return sharegroup.Settings{View: view, MaxSize: int(live.Static().Number("group.share.max.size")),
		Timeouts: func(group string) (session, interval time.Duration) {
			s := live.ShareGroup(group)
			return s.SessionTimeout, s.HeartbeatInterval
		}}
}

// leave ends a member's locks, unless its session ends only because this broker stops.
func (h *Handler) leave(m member, id sharegroup.Partition) {
	if p, _ := h.partitions.Find(m.group, id); p != nil && !h.deps.Router.Stopping() {
		p.Leave(m.id)
	}
}

// peerCalls implements sharerpc.Handlers.
type peerCalls struct {
	*sharepartition.Manager
	handler *Handler
}

func (c *peerCalls) Open(ctx context.Context, r sharerpc.Open) (stored sharestate.Stored, failure *apierror.Error) {
	failure = c.handler.withGroup(ctx, string(r.Group), r.Create, true, func(g *sharegroup.Group) (failure *apierror.Error) {
		if r.Existing && !g.Has(r.Partition) {
			return apierror.New(kerr.FencedStateEpoch, "")
		}
		stored, failure = g.Open(r.Partition, r.Writer, r.Origin, r.Start)
		return failure
	})
	return stored, failure
}

func (c *peerCalls) Write(ctx context.Context, r sharerpc.Write) *apierror.Error {
	return c.handler.deps.Groups.WithShareGroup(ctx, string(r.Group), false, func(g *sharegroup.Group) *apierror.Error {
		return g.Write(r.Partition, r.Writer, r.Sequence, r.Change)
	})
}

// fields returns a failure, which may be nil, as a response has it.
func fields(failure *apierror.Error) (code int16, message *string) {
	if failure == nil {
		return 0, nil
	}
	return failure.Code, failure.Text()
}
