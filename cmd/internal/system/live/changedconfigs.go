package live

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/cmd/internal/system/plan"
)

// ChangedConfigs describes the keys that changes have set, by topic. It serves only notes, so it leaves
// out what it cannot read.
func (c *Cluster) ChangedConfigs(ctx context.Context, changes []plan.Change) map[string][]client.Config {
	var wanted []kmsg.DescribeConfigsRequestResource
	for _, change := range changes {
		if keys := topicKeysSetBy(change); len(keys) > 0 {
			wanted = append(wanted, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic,
				ResourceName: change.Name,
				ConfigNames:  keys,
			})
		}
	}

	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()

	configs := map[string][]client.Config{}
	for some := range slices.Chunk(wanted, topicsPerRequest) {
		request := kmsg.DescribeConfigsRequest{Resources: some, IncludeSynonyms: true, IncludeDocumentation: true}
		response, err := request.RequestWith(ctx, c)
		if err != nil {
			break
		}

		for _, topic := range response.Resources {
			for _, described := range topic.Configs {
				configs[topic.ResourceName] = append(configs[topic.ResourceName], clientConfig(described))
			}
		}
	}
	return configs
}

// topicKeysSetBy returns the keys to which a change of a topic gives a value.
func topicKeysSetBy(change plan.Change) (keys []string) {
	var settings []declared.Setting
	switch op := change.Operation.(type) {
	case plan.CreateTopic:
		settings = op.Settings
	case plan.ConfigureTopic:
		settings = op.Settings
	}

	for _, s := range settings {
		if !s.Absent {
			keys = append(keys, s.Name)
		}
	}
	return keys
}
