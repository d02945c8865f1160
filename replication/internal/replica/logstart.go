package replica

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// LogStart is where a leader's log begins. MethodLogStart asks with a list of them, and is
// answered with those that the node leads, filled in. The fields travel in this order,
// big-endian.
type LogStart struct {
	// Group is the partition.
	Group transport.GroupID
	// Replica is the incarnation that asks: one that a recovery has left out has another history.
	Replica uint64
	// Start is the log start.
	Start segment.Offset
	// Base is the last entry that was removed.
	Base segment.Index
	// BaseTerm is its term.
	BaseTerm segment.Term
}

// StartsTogether is how many are asked for in one message.
const StartsTogether = 1024

func EncodeStarts(starts []LogStart) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, starts) // fails only for types of no fixed size
	return b
}

func DecodeStarts(b []byte) ([]LogStart, error) {
	size := binary.Size(LogStart{})
	if len(b)%size != 0 || len(b)/size > StartsTogether {
		return nil, fmt.Errorf("a list of log starts of %d bytes", len(b))
	}
	starts := make([]LogStart, len(b)/size)
	_, err := binary.Decode(b, binary.BigEndian, starts)
	return starts, err
}

// AskStarts asks a node about replicas of this one. Who gets no answer asks again later.
func AskStarts(ctx context.Context, node metadata.NodeID, of ...*Replica) []LogStart {
	var asked []LogStart
	for _, p := range of {
		asked = append(asked, LogStart{Group: p.config.Group, Replica: p.config.Options.Identity.Incarnation})
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var known []LogStart
	answer, err := of[0].config.Network.Call(ctx, node, transport.Control, transport.MethodLogStart, EncodeStarts(asked))
	if err == nil {
		known, err = DecodeStarts(answer)
	}
	if err != nil {
		of[0].config.Logger.Debug("a leader did not say where its logs begin", "peer", node, "err", err)
	}
	return known
}

// shedAll gives up a log of which the leader that asks for a seed has removed every entry.
func (p *Replica) shedAll(ctx context.Context, r transport.SeedRequest) error {
	for _, s := range AskStarts(ctx, r.Node, p) {
		if s.Group == p.config.Group && s.Base > p.Log().LastIndex() && s.Base < r.Index {
			r.Index, r.IndexTerm = s.Base, s.BaseTerm
			return p.seed(ctx, r)
		}
	}
	return nil
}
