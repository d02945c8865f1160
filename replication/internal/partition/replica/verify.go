package replica

import (
	"context"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// VerifyLevel says what a replica is asked to confirm; each level includes the lower ones. The
// request is topic id (16), partition (4) and the level (1). The response is empty, or an error.
type VerifyLevel uint8

const (
	// VerifyKnown confirms that the replica knows of no corruption in its log.
	VerifyKnown VerifyLevel = 1
	// VerifyRead confirms that it has just read its whole log. If it has not, it starts to.
	VerifyRead VerifyLevel = 2
	// VerifyRemovable confirms that it leads and that its group can do without the requester. Two
	// replicas that stopped at once might leave no majority to replace them.
	VerifyRemovable VerifyLevel = 3
)

// RequestVerification returns nil if the group's replica on another node confirms the level.
func RequestVerification(ctx context.Context, network transport.Network, node metadata.NodeID, group transport.GroupID, asked VerifyLevel) error {
	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	var e segment.Encoder
	raftutil.PutGroup(&e, group)
	e.Uint8(uint8(asked))
	_, err := network.Call(ctx, node, transport.Control, transport.MethodVouch, e.Body())
	return err
}
