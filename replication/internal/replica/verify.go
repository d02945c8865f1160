package replica

import (
	"context"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// VerifyLevel is what a replica is asked to vouch for; each includes those before it. The request
// is topic id (16), partition (4) and this (1); the answer is empty, or an error.
type VerifyLevel uint8

const (
	// VerifyKnown: it knows of no damage to its log.
	VerifyKnown VerifyLevel = 1
	// VerifyRead: it has just read all of its log. One that has not begins to.
	VerifyRead VerifyLevel = 2
	// VerifySpare: it leads, and its group can do without the replica that asks. Two that stopped
	// at once might leave no majority to replace them.
	VerifySpare VerifyLevel = 3
)

// RequestVerification is nil if the replica on another node does.
func RequestVerification(ctx context.Context, network transport.Network, node metadata.NodeID, group transport.GroupID, asked VerifyLevel) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var e segment.Encoder
	PutGroup(&e, group)
	e.Uint8(uint8(asked))
	_, err := network.Call(ctx, node, transport.Control, transport.MethodVouch, e.Body())
	return err
}

func PutGroup(e *segment.Encoder, group transport.GroupID) {
	e.Raw(group.Topic[:])
	e.Uint32(uint32(group.Partition))
}

func TakeGroup(d *segment.Decoder) (group transport.GroupID) {
	d.Raw(group.Topic[:])
	group.Partition = int32(d.Uint32())
	return group
}
