package replica

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// LogStart describes where a leader's log begins. A MethodLogStart request is a list of them, and
// the response holds those that the node leads, filled in. The fields are encoded in this order,
// big-endian.
type LogStart struct {
	// Group is the partition.
	Group transport.GroupID
	// Replica is the requester's incarnation. A replica that a forced recovery left out has a
	// divergent history.
	Replica uint64
	// Start is the log start offset.
	Start segment.Offset
	// Base is the last entry that was removed.
	Base segment.Index
	// BaseTerm is its term.
	BaseTerm segment.Term
}

// MaxLogStarts is the most log starts in one message.
const MaxLogStarts = 1024

// EncodeLogStarts encodes a MethodLogStart request or response.
func EncodeLogStarts(starts []LogStart) []byte {
	// fails only for types without a fixed size
	b, _ := binary.Append(nil, binary.BigEndian, starts)
	return b
}

// DecodeLogStarts decodes what EncodeLogStarts returned.
func DecodeLogStarts(b []byte) ([]LogStart, error) {
	size := binary.Size(LogStart{})
	if len(b)%size != 0 || len(b)/size > MaxLogStarts {
		return nil, fmt.Errorf("a list of log starts of %d bytes", len(b))
	}
	starts := make([]LogStart, len(b)/size)
	_, err := binary.Decode(b, binary.BigEndian, starts)
	return starts, err
}

// FetchLogStarts asks a node where its logs begin, for at least one local replica. After an error
// it returns nothing, and the caller retries later.
func FetchLogStarts(ctx context.Context, node metadata.NodeID, of ...*Replica) []LogStart {
	var request []LogStart
	for _, p := range of {
		request = append(request, LogStart{Group: p.config.Group, Replica: p.config.Options.Identity.Incarnation})
	}
	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	var known []LogStart
	response, err := of[0].config.Network.Call(ctx, node, transport.Control, transport.MethodLogStart, EncodeLogStarts(request))
	if err == nil {
		known, err = DecodeLogStarts(response)
	}
	if err != nil {
		of[0].config.Logger.Debug("a leader did not say where its logs begin", "peer", node, "err", err)
	}
	return known
}

// discardLog frees the space of a log whose entries the leader has all removed, by installing an
// empty snapshot at the leader's base. It is the fallback when the real snapshot does not fit.
func (p *Replica) discardLog(ctx context.Context, r raftgroup.SeedRequest) error {
	for _, s := range FetchLogStarts(ctx, r.Node, p) {
		if s.Group == p.config.Group && s.Base > p.Log().LastIndex() && s.Base < r.Index {
			r.Index, r.IndexTerm = s.Base, s.BaseTerm
			return p.receiveSnapshot(ctx, r)
		}
	}
	return nil
}
