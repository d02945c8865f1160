package nearest

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// reportInterval is how often a follower repeats a report while readers come.
	reportInterval = 2 * time.Second
	// reportLifetime is how long a leader acts on one.
	reportLifetime = 10 * time.Second
	// maxReports keeps a request small: it shares its connection with votes.
	maxReports = 1024
)

// Peers carries calls between brokers.
type Peers interface {
	Call(ctx context.Context, node metadata.NodeID, class replication.Class, method replication.Method, body []byte) ([]byte, error)
	Handle(method replication.Method, handler replication.Handler)
}

// report tells a leader that a follower has readers. A MethodReaders request is a list of them,
// big-endian: topic id (16), partition (4), serves (1). The response is empty.
type report struct {
	routing.PartitionID
	// Serves is false if the follower sends them back for a reason that the leader may not know.
	Serves bool
}

type reportInTerm struct {
	report
	term segment.Term
}

// outbox holds a follower's reports until Run sends them.
type outbox struct {
	wake chan struct{}

	mu      sync.Mutex
	pending map[metadata.NodeID][]report
	added   map[reportInTerm]bool // from since on
	since   time.Time
}

// add queues a report, unless it has done so in this interval.
func (o *outbox) add(leader replication.LeaderInfo, r report) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.since) >= reportInterval {
		o.added, o.since = map[reportInTerm]bool{}, time.Now()
	}
	key := reportInTerm{r, leader.Term}
	if o.added[key] {
		return
	}
	if o.pending == nil {
		o.pending = map[metadata.NodeID][]report{}
	}
	o.added[key], o.pending[leader.Node] = true, append(o.pending[leader.Node], r)
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

func (o *outbox) take() (pending map[metadata.NodeID][]report) {
	o.mu.Lock()
	defer o.mu.Unlock()
	pending, o.pending = o.pending, nil
	return pending
}

// Run sends this broker's reports until ctx ends.
func (s *Selector) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.outbox.wake:
		}
		var calls sync.WaitGroup
		for leader, reports := range s.outbox.take() {
			calls.Go(func() { s.send(ctx, leader, reports) })
		}
		calls.Wait()
	}
}

// send ignores failures: a lost report costs only time, and a later fetch repeats it.
func (s *Selector) send(ctx context.Context, leader metadata.NodeID, reports []report) {
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	for some := range slices.Chunk(reports, maxReports) {
		body, _ := binary.Append(nil, binary.BigEndian, some) // fails only without a fixed size
		_, _ = s.peers.Call(ctx, leader, replication.Control, replication.MethodReaders, body)
	}
}

// handle serves replication.MethodReaders.
func (s *Selector) handle(r *replication.Request) {
	if !s.receive(r.Peer.Node, r.Body) {
		r.ReplyError(&replication.RemoteError{Code: replication.CodeBadRequest, Message: "malformed list of partitions with readers"})
		return
	}
	r.Reply(nil)
}

// receive applies a follower's reports. It returns false if they are malformed.
func (s *Selector) receive(from metadata.NodeID, body []byte) bool {
	reports := make([]report, min(len(body)/binary.Size(report{}), maxReports))
	if n, err := binary.Decode(body, binary.BigEndian, reports); err != nil || n != len(body) {
		return false
	}
	for _, r := range reports {
		switch p, runs := s.router.Replica(r.Topic, r.Partition); {
		case !runs || !p.Leadership().Leader:
		case r.Serves:
			p.Expedite(from, reportLifetime)
		default:
			s.declines.add(r.PartitionID, from)
		}
	}
	return true
}

// declines holds the followers to which a leader sends no readers, since they would come back.
type declines struct {
	mu     sync.Mutex
	at     map[follower]time.Time
	pruned time.Time
}

type follower struct {
	routing.PartitionID
	node metadata.NodeID
}

func expired(at time.Time) bool { return time.Since(at) >= reportLifetime }

func (d *declines) add(id routing.PartitionID, node metadata.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.at == nil {
		d.at = map[follower]time.Time{}
	}
	if expired(d.pruned) {
		maps.DeleteFunc(d.at, func(_ follower, at time.Time) bool { return expired(at) })
		d.pruned = time.Now()
	}
	d.at[follower{id, node}] = time.Now()
}

func (d *declines) has(id routing.PartitionID, node metadata.NodeID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !expired(d.at[follower{id, node}])
}
