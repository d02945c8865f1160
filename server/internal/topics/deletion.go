package topics

import (
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/routing"
)

// LastTerm returns the highest known leader epoch of a topic, so that a later topic of the same
// name starts above it.
func LastTerm(router *routing.Router, t *metadata.Topic) uint64 {
	var last uint64
	for i := range t.Partitions {
		l, _ := router.Leader(t.ID, int32(i))
		last = max(last, uint64(l.Term))
	}
	return last
}
