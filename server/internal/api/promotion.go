package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

// checkPromotion rejects edits that would make a copy writable, unless a promotion has sent them. Tools
// delete the keys that they do not know, and a topic cannot become a copy again.
func checkPromotion(view *metadata.View, t *metadata.Topic, edits []configs.Edit, edited map[string]string) *apierror.Error {
	promotes := routing.ImportSource(t) != "" && edited[protocol.ImportSourceKey] == ""
	if !promotes {
		return nil
	}
	if view.Level() < metadata.SafeDefaultsLevel {
		// Below this level, tools may send no mark, and must work until the upgrade is final.
		return nil
	}
	if slices.ContainsFunc(edits, func(e configs.Edit) bool { return tags.Has(&e.UnknownTags, tags.Promote) }) {
		return nil
	}

	return apierror.New(kerr.InvalidConfig, protocol.ImportSourceKey+" marks a read-only copy, so leave the key alone; "+
		"to make the topic writable, run with a millrace as new as the brokers: "+rules.PromotedBy(t.Configs))
}
