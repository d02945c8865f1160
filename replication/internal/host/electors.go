package host

import "github.com/millrace/millrace/replication/transport"

// electors are the replicas of this node as the failure detector sees them.
func (h *Host) electors(group *transport.GroupID) []elector {
	switch {
	case group == nil:
		h.mu.RLock()
		defer h.mu.RUnlock()
		all := make([]elector, 0, len(h.partitions)+1)
		for _, p := range h.partitions {
			all = append(all, p)
		}
		return append(all, h.meta)
	case *group == transport.GroupID{}:
		return []elector{h.meta}
	}
	if p, ok := h.Partition(group.Topic, group.Partition); ok {
		return []elector{p}
	}
	return nil
}
