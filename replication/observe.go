package replication

import (
	"time"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// Observer hears what the partitions of a node do. Its methods are called concurrently, on the
// way of every batch, and must not wait.
type Observer interface {
	// Elected says that a replica here has become a ready leader.
	Elected()
	// Committed says how long a batch took from Propose until it was applied.
	Committed(took time.Duration)
	// Appended says how long a replica, leader or not, took to store some entries.
	Appended(took time.Duration)
	// Synced says how long a sync of appended frames took, with the wait for its turn.
	Synced(took time.Duration)
}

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
	for _, p := range h.allPartitions() {
		all.Bytes[p.group.Topic] += p.Log().Size()
		all.MaxLag = max(all.MaxLag, p.followerLag())
	}
	return all
}

// followerLag is the most records that a follower lacks, 0 unless this replica leads. Of one that
// has acknowledged nothing to this leader, it is only known that it lacks those of this term.
func (p *Partition) followerLag() (most int64) {
	in, role, l := p.current(), p.Leadership(), p.Log()
	if in == nil || !role.Ready {
		return 0
	}
	matches := in.facade.Matches(role.Term)
	if term, leads := in.leads(); !leads || segment.Term(term) != role.Term {
		return 0 // the matches are forgotten already
	}
	for _, r := range p.assigned() {
		id := transport.ServerID(r.Node, r.Incarnation)
		if match, known := matches[id]; known {
			most = max(most, l.RecordsBehind(match.Index))
		} else if id != p.local {
			_, begin, _ := l.OffsetForTerm(role.Term - 1)
			most = max(most, int64(l.NextOffset()-max(begin, l.StartOffset())))
		}
	}
	return most
}
