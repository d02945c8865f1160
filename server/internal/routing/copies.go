package routing

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// ImportSource returns what a topic is a copy of, or "". Only imports may take offsets in a copy. No
// topic becomes one after its creation, so "" is right even in a stale view.
func ImportSource(t *metadata.Topic) string { return t.Configs[protocol.ImportSourceKey] }

// CurrentImportSource is ImportSource once caughtUp has waited for the latest metadata.
func (r *Router) CurrentImportSource(t *metadata.Topic, caughtUp func() error) (string, *apierror.Error) {
	if ImportSource(t) == "" {
		return "", nil
	}
	if caughtUp() != nil {
		return "", apierror.New(kerr.NotEnoughReplicas, "the metadata group does not say in time whether the topic was promoted")
	}
	t, exists := r.View().Topic(t.ID)
	if !exists {
		return "", apierror.New(kerr.UnknownTopicOrPartition, "")
	}
	return ImportSource(t), nil
}

// NotPromoted is the rejection of a write to a copy.
func NotPromoted(t *metadata.Topic) *apierror.Error {
	return apierror.New(kerr.PolicyViolation, fmt.Sprintf("topic %s is a read-only copy; to write to it, first run: %s", t.Name, rules.PromotedBy(t.Configs)))
}
