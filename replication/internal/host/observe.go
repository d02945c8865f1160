package host

import "github.com/millrace/millrace/segment"

// Holdings is what the replicas of a node amount to.
type Holdings struct {
	// Bytes is the size of their frames, by topic.
	Bytes map[segment.TopicID]int64
	// MaxLag is the most records that a follower lacks of a partition that is led here.
	MaxLag int64
}

// Holdings are those of this moment. Neither the disk nor a peer is asked.
func (h *Host) Holdings() Holdings {
	all := Holdings{Bytes: map[segment.TopicID]int64{}}
	for _, p := range h.replicas.All() {
		all.Bytes[p.ID().Topic] += p.Log().Size()
		all.MaxLag = max(all.MaxLag, p.FollowerLag())
	}
	return all
}
