package schemacodec

import (
	"context"
	"net/url"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// maxUnknownIDs is how many different unknown ids show that a topic has random numbers. Each of those
// begins like another id, and would cost a request to the registry.
const maxUnknownIDs = 100

// topicIDs is what a Decoder knows about the ids with which the possible numbers of one topic begin.
type topicIDs struct {
	unknown map[int32]bool // up to maxUnknownIDs that the registry lacks

	// Once unknown is full, the registry is asked for the ids of the subjects that begin with the
	// topic's name. listed stays nil if that fails.
	asked  bool
	listed map[int32]bool
}

// idsOf returns what is known of a topic, which may be nothing.
func (d *Decoder) idsOf(topic string) *topicIDs {
	if d.topics == nil {
		d.topics = map[string]*topicIDs{}
	}
	if d.topics[topic] == nil {
		d.topics[topic] = &topicIDs{unknown: map[int32]bool{}}
	}
	return d.topics[topic]
}

// noteUnknown records that a possible number has begun like an id which the registry lacks.
func (d *Decoder) noteUnknown(topic string, id int32) {
	ids := d.idsOf(topic)
	if len(ids.unknown) < maxUnknownIDs {
		ids.unknown[id] = true
	}
}

// isWorthAsking reports whether to look up the id with which a possible number begins. In a topic of
// random numbers, that is so only for the topic's own ids, and for schemas that were met before.
func (d *Decoder) isWorthAsking(ctx context.Context, topic string, id int32) bool {
	ids := d.idsOf(topic)
	if len(ids.unknown) < maxUnknownIDs {
		return true
	}

	if !ids.asked {
		ids.asked = true
		ids.listed = d.listIDs(ctx, topic)
	}

	_, wasMet := d.subjects[id]
	return ids.listed == nil || ids.listed[id] || wasMet
}

// listIDs returns the ids of all subjects with a prefix, or nil if the registry does not tell.
func (d *Decoder) listIDs(ctx context.Context, prefix string) map[int32]bool {
	target := "/schemas?deleted=true&subjectPrefix=" + url.QueryEscape(prefix)
	versions, err := schemaclient.Get[[]schemas.Version](ctx, d.Registry, target)
	if err != nil {
		return nil
	}

	ids := map[int32]bool{}
	for _, v := range versions {
		ids[v.ID] = true
	}
	return ids
}
