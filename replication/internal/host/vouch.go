package host

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/rpccode"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

const (
	// vouchLasts is how long a reading counts, and how long no second replica is spared.
	vouchLasts = 30 * time.Second
	// vouchWait is how long a request waits for the reading; a long log is asked for again.
	vouchWait = 500 * time.Millisecond
)

var errNotVouched = errors.New("the replica cannot vouch for that now")

// voucher reads whole logs at the request of peers, one at a time and as fast as seeds are given.
type voucher struct {
	host  *Host
	queue chan *reading

	mu       sync.Mutex
	readings map[*log.Log]*reading
	spared   map[transport.GroupID]time.Time
}

// reading is one look at all of a log.
type reading struct {
	log   *log.Log
	done  chan struct{}
	ended time.Time // zero until then; guarded by voucher.mu
	err   error     // read after done
}

func newVoucher(h *Host) *voucher {
	return &voucher{host: h, queue: make(chan *reading, askedTogether), readings: map[*log.Log]*reading{}, spared: map[transport.GroupID]time.Time{}}
}

func (v *voucher) run() {
	h := v.host
	for {
		select {
		case <-h.stop:
			return
		case r := <-v.queue:
			pace := h.scrubPace(int64(h.copying.Out.Limit()))
			r.err = r.log.Scrub(0, func(_ segment.Offset, bytes int64) error { return pace(bytes) })
			v.mu.Lock()
			r.ended = time.Now()
			v.mu.Unlock()
			close(r.done)
		}
	}
}

// read waits a moment for a recent reading of a log.
func (v *voucher) read(ctx context.Context, l *log.Log) error {
	v.mu.Lock()
	maps.DeleteFunc(v.readings, func(_ *log.Log, r *reading) bool { return !r.ended.IsZero() && time.Since(r.ended) > vouchLasts })
	r := v.readings[l]
	if r == nil {
		r = &reading{log: l, done: make(chan struct{})}
		select {
		case v.queue <- r:
			v.readings[l] = r
		default:
		}
	}
	v.mu.Unlock()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
	case <-time.After(vouchWait):
	}
	return errNotVouched
}

// spare lets one replica of a group go, if all are there.
func (v *voucher) spare(p *replica.Replica) error {
	a, assigned := v.host.assignmentOf(p.ID())
	voters := len(p.Voters())
	if !assigned || !a.Topic.Partitions[a.Partition].IsSettled() || !p.Leadership().Ready || voters < 3 || len(p.InSyncNodes(v.host.mux.Up)) < voters {
		return errNotVouched
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.spared, func(_ transport.GroupID, at time.Time) bool { return time.Since(at) > vouchLasts })
	if _, lately := v.spared[p.ID()]; lately {
		return errNotVouched
	}
	v.spared[p.ID()] = time.Now()
	return nil
}

// handle answers a peer.
func (v *voucher) handle(r *transport.Request) {
	d := segment.NewDecoder(r.Body)
	group, asked := replica.TakeGroup(d), replica.VerifyLevel(d.Uint8())
	if d.Finish() != nil || asked > replica.VerifySpare {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: "malformed request to vouch"})
	} else if err := v.vouch(r.Context(), group, asked); err != nil {
		r.ReplyError(err)
	} else {
		r.Reply()
	}
}

func (v *voucher) vouch(ctx context.Context, group transport.GroupID, asked replica.VerifyLevel) (err error) {
	p, runs := v.host.Partition(group.Topic, group.Partition)
	if !runs {
		return errNotVouched
	}
	l := p.Log()
	if asked >= replica.VerifyRead && l.Health().Files == 0 {
		err = v.read(ctx, l)
	}
	if l.Health().Files > 0 {
		return &transport.RemoteError{Code: rpccode.Corrupt, Message: "the replica is being healed"}
	}
	if err == nil && asked == replica.VerifySpare {
		return v.spare(p)
	}
	return err
}

// leaderVouches reports whether another replica leads, and vouches.
func (h *Host) leaderVouches(ctx context.Context, group transport.GroupID, asked replica.VerifyLevel) bool {
	leader, led := h.Leader(group.Topic, group.Partition)
	return led && leader.Node != h.node.ID() && replica.RequestVerification(ctx, h.mux, leader.Node, group, asked) == nil
}

// damagedOn reports whether the replica on another node says that it is damaged.
func (h *Host) damagedOn(node metadata.NodeID, group transport.GroupID) bool {
	refusal, ok := errors.AsType[*transport.RemoteError](replica.RequestVerification(h.context, h.mux, node, group, replica.VerifyKnown))
	return ok && refusal.Code == rpccode.Corrupt
}

// dispensable reports whether a lost replica's folder may be set aside. If it is lost for what
// happened to its own files, the like may have happened to the others', and it gives them frames
// for as long as it stays. Disks and votes are lost with thousands of replicas at once, which
// cannot wait until all their logs were read.
func (h *Host) dispensable(ctx context.Context, group transport.GroupID) bool {
	a, assigned := h.assignmentOf(group)
	if _, voted := h.votes.Incarnation(group); !assigned || !voted || a.Replica.NodeIncarnation != h.node.Incarnation() {
		return true
	}
	empty, err := log.HalfMade(h.config.FS, h.dir(a))
	return err == nil && empty || h.leaderVouches(ctx, group, replica.VerifyRead)
}
