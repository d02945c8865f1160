package host

import (
	"github.com/millrace/millrace/replication/internal/failover"
	"github.com/millrace/millrace/replication/transport"
)

// candidates returns this node's member of one raft group, or of all groups if group is nil. The
// zero GroupID names the metadata group.
func (h *Host) candidates(group *transport.GroupID) []failover.Candidate {
	switch {
	case group == nil:
		replicas := h.replicas.All()
		all := make([]failover.Candidate, 0, len(replicas)+1)
		for _, p := range replicas {
			all = append(all, p)
		}
		return append(all, h.meta)
	case *group == transport.GroupID{}:
		return []failover.Candidate{h.meta}
	}
	if p, ok := h.replicas.Get(*group); ok {
		return []failover.Candidate{p}
	}
	return nil
}
