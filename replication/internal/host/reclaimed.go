package host

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// handleReclaimed tells a leader whether a replica has applied a trim and removed its files.
func (h *Host) handleReclaimed(r *transport.Request) {
	if len(r.Body) != raftutil.GroupSize+8 {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: fmt.Sprintf("a question about a trim of %d bytes, not %d", len(r.Body), raftutil.GroupSize+8)})
		return
	}
	group, _ := raftutil.DecodeGroup(r.Body[:raftutil.GroupSize]) // it checks only the length
	start := segment.Offset(binary.BigEndian.Uint64(r.Body[raftutil.GroupSize:]))
	if p, ok := h.Partition(group.Topic, group.Partition); ok && (p.Log().StartOffset() < start || !p.Log().Reclaimed()) {
		r.Reply([]byte{0})
		return
	}
	r.Reply([]byte{1})
}
