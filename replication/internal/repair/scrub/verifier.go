package scrub

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// verificationValid is how long a verification counts, and for how long after one replica of a
	// group was released no other is.
	verificationValid = 30 * time.Second
	// verificationWait is how long a request waits for the result. For a long log the peer retries.
	verificationWait = 500 * time.Millisecond
	// maxQueued bounds the logs that wait to be verified.
	maxQueued = 256
)

var errNotVerified = errors.New("the replica cannot vouch for that now")

// logVerifier reads whole logs at the request of peers, one at a time, at the rate of snapshots.
type logVerifier struct {
	config   *Config
	counters *counters
	queue    chan *verification

	mu       sync.Mutex // guards what follows, and verification.ended
	recent   map[*log.Log]*verification
	released map[transport.GroupID]time.Time // when a peer was last allowed to give its replica up
}

// verification is one read of a whole log.
type verification struct {
	log   *log.Log
	done  chan struct{}
	ended time.Time // zero until done is closed
	err   error     // valid once done is closed
}

func newLogVerifier(config *Config, counters *counters) *logVerifier {
	return &logVerifier{config: config, counters: counters, queue: make(chan *verification, maxQueued),
		recent: map[*log.Log]*verification{}, released: map[transport.GroupID]time.Time{}}
}

func (v *logVerifier) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case next := <-v.queue:
			pace := pacer(ctx, v.counters, v.config.Throttle.VerifyRate())
			next.err = next.log.Scrub(0, func(_ segment.Offset, bytes int64) error { return pace(bytes) })
			v.mu.Lock()
			next.ended = time.Now()
			v.mu.Unlock()
			close(next.done)
		}
	}
}

// read returns the result of a recent verification of a log. It queues one if there is none, and
// waits briefly for it.
func (v *logVerifier) read(ctx context.Context, l *log.Log) error {
	v.mu.Lock()
	maps.DeleteFunc(v.recent, func(_ *log.Log, r *verification) bool {
		return !r.ended.IsZero() && time.Since(r.ended) > verificationValid
	})
	r := v.recent[l]
	if r == nil {
		r = &verification{log: l, done: make(chan struct{})}
		select {
		case v.queue <- r:
			v.recent[l] = r
		default:
		}
	}
	v.mu.Unlock()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
	case <-time.After(verificationWait):
	}
	return errNotVerified
}

// release allows one follower to give its replica up, if all voters of the group are in sync.
func (v *logVerifier) release(p *replica.Replica) error {
	a, assigned := v.config.assignment(p.ID())
	voters := len(p.Voters())
	if !assigned || !a.Topic.Partitions[a.Partition].IsSettled() || !p.Leadership().Ready || voters < 3 || len(p.InSyncNodes(v.config.Peers.Up)) < voters {
		return errNotVerified
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.released, func(_ transport.GroupID, at time.Time) bool { return time.Since(at) > verificationValid })
	if _, lately := v.released[p.ID()]; lately {
		return errNotVerified
	}
	v.released[p.ID()] = time.Now()
	return nil
}

func (v *logVerifier) verify(ctx context.Context, group transport.GroupID, level replica.VerifyLevel) (err error) {
	p, runs := v.config.Replicas.Get(group)
	if !runs {
		return errNotVerified
	}
	l := p.Log()
	if level >= replica.VerifyRead && l.Health().Files == 0 {
		err = v.read(ctx, l)
	}
	if l.Health().Files > 0 {
		return &transport.RemoteError{Code: rpccode.Corrupt, Message: "the replica is being healed"}
	}
	if err == nil && level == replica.VerifyRemovable {
		return v.release(p)
	}
	return err
}

// HandleVerify serves transport.MethodVouch; see replica.RequestVerification.
func (s *Service) HandleVerify(r *transport.Request) {
	d := segment.NewDecoder(r.Body)
	group, level := raftutil.TakeGroup(d), replica.VerifyLevel(d.Uint8())
	if d.Finish() != nil || level > replica.VerifyRemovable {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: "malformed request to vouch"})
	} else if err := s.verifier.verify(r.Context(), group, level); err != nil {
		r.ReplyError(err)
	} else {
		r.Reply()
	}
}

// leaderVerifies reports whether another node leads a group and verifies its log at a level.
func leaderVerifies(ctx context.Context, c *Config, group transport.GroupID, level replica.VerifyLevel) bool {
	leader, known := c.Leader(group)
	return known && leader != c.Node.ID() && replica.RequestVerification(ctx, c.Peers, leader, group, level) == nil
}

// CorruptOn reports whether the replica on another node says that it is corrupt.
func (s *Service) CorruptOn(ctx context.Context, node metadata.NodeID, group transport.GroupID) bool {
	rejection, ok := errors.AsType[*transport.RemoteError](replica.RequestVerification(ctx, s.config.Peers, node, group, replica.VerifyKnown))
	return ok && rejection.Code == rpccode.Corrupt
}

// MayQuarantine reports whether a lost replica's directory may be moved to the quarantine. If the
// replica was lost to corruption of its own files, the other replicas may be corrupt too, and it
// serves them frames for as long as it stays; so the leader must verify its log first. A lost disk
// or vote file loses thousands of replicas at once, which cannot wait for that.
func (s *Service) MayQuarantine(ctx context.Context, group transport.GroupID) bool {
	c := &s.config
	a, assigned := c.assignment(group)
	if _, voted := c.Votes.Incarnation(group); !assigned || !voted || a.Replica.NodeIncarnation != c.Node.Incarnation() {
		return true
	}
	empty, err := log.HalfMade(c.Node.FS(), a.Dir(c.Node.Dir()))
	return err == nil && empty || leaderVerifies(ctx, c, group, replica.VerifyRead)
}
