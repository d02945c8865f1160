package balancer

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// sizeLifetime is how long the sizes of partitions are remembered.
const sizeLifetime = 10 * time.Second

// logSizes asks leaders how large their partitions are. Only one goroutine may use it.
type logSizes struct {
	config Config
	since  time.Time
	known  map[transport.GroupID]int64
	silent map[metadata.NodeID]bool // leaders that have not answered in time
}

// expire forgets what is too old. It must be called before the first lookup.
func (s *logSizes) expire(now time.Time) {
	if now.Sub(s.since) > sizeLifetime {
		s.since, s.known, s.silent = now, map[transport.GroupID]int64{}, map[metadata.NodeID]bool{}
	}
}

// lookup returns the size of a partition's log, or false if its leader does not tell. A local
// follower would not do, since it may have copied only a part.
func (s *logSizes) lookup(ctx context.Context, group transport.GroupID) (int64, bool) {
	c := &s.config
	if size, known := s.known[group]; known {
		return size, true
	}
	info, led := c.Leaders.Leader(group.Topic, group.Partition)
	if !led || s.silent[info.Node] {
		return 0, false
	}
	if p, runs := c.Replicas.Get(group); runs && info.Node == c.Node {
		return p.Log().Size(), true
	}

	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	response, err := c.Peers.Call(ctx, info.Node, transport.Control, transport.MethodLogSize, raftutil.EncodeGroup(group))
	if err != nil || len(response) != 8 {
		s.silent[info.Node] = ctx.Err() != nil
		return 0, false
	}

	s.known[group] = int64(binary.BigEndian.Uint64(response))
	return s.known[group], true
}

// HandleLogSize serves transport.MethodLogSize.
func (r *Rebalancer) HandleLogSize(request *transport.Request) {
	group, err := raftutil.DecodeGroup(request.Body)
	if err != nil {
		request.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	p, ok := r.config.Replicas.Get(group)
	if !ok {
		request.ReplyError(&transport.RemoteError{Code: rpccode.NotLeader, Message: replica.ErrNotLeader.Error()})
		return
	}
	request.Reply(binary.BigEndian.AppendUint64(nil, uint64(p.Log().Size())))
}
