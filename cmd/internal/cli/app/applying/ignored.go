package applying

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/cmd/internal/cli/app/configedit"
	"github.com/millrace/millrace/cmd/internal/system/plan"
)

// noteIgnoredSettings says which of the keys that changes have set on topics have no effect, or another
// value in force. Topics with the same note share it.
func (r Run) noteIgnoredSettings(ctx context.Context, changes []plan.Change) {
	topicsByNote := map[string][]string{}
	for topic, configs := range r.Cluster.ChangedConfigs(ctx, changes) {
		for _, config := range configs {
			if why := configedit.WhyIgnored(config); why != "" {
				note := fmt.Sprintf("%s=%s %s", config.Key, config.Value, why)
				topicsByNote[note] = append(topicsByNote[note], topic)
			}
		}
	}

	for _, note := range slices.Sorted(maps.Keys(topicsByNote)) {
		topics := topicsByNote[note]
		which := slices.Min(topics)
		if len(topics) > 1 {
			which += fmt.Sprintf(" and %d more", len(topics)-1)
		}
		r.App.Notef("topic %s: %s", which, note)
	}
}
