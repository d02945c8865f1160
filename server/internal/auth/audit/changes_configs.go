package audit

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
)

const onLogger = "logger"

type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

var configKinds = map[kmsg.ConfigResourceType]string{kmsg.ConfigResourceTypeTopic: onTopic, kmsg.ConfigResourceTypeBroker: onBroker,
	kmsg.ConfigResourceTypeBrokerLogger: onLogger, kmsg.ConfigResourceTypeGroupConfig: onGroup}

// change returns a change of the resource's configs.
func (r configResource) change(codes results[configResource]) change {
	c := change{kind: cmp.Or(configKinds[r.kind], "unknown"), name: r.name, code: codes.of(r)}
	if c.kind == onBroker && c.name == "" {
		c.kind = onCluster
	}
	return c
}

// edit adds an operation on a key to the details. It leaves out a value that was rejected or whose key
// may hold a secret: Kafka's tools send passwords this way.
func (c *change) edit(op kmsg.IncrementalAlterConfigOp, key string, value *string) {
	text := strings.ToLower(op.String()) + " " + key
	public := c.kind == onLogger && c.code == 0 || configs.IsPublic(key) && !c.rejected()
	if public && value != nil && op != kmsg.IncrementalAlterConfigOpDelete {
		text += "=" + *value
	}
	c.details = append(c.details, text)
}

// alterConfigs restates the request as an incremental one that sets each key.
func alterConfigs(q *kmsg.AlterConfigsRequest, r *kmsg.AlterConfigsResponse) []change {
	var request kmsg.IncrementalAlterConfigsRequest
	for _, resource := range q.Resources {
		restated := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: resource.ResourceType, ResourceName: resource.ResourceName}
		for _, config := range resource.Configs {
			restated.Configs = append(restated.Configs,
				kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: config.Name, Op: kmsg.IncrementalAlterConfigOpSet, Value: config.Value})
		}
		request.Resources = append(request.Resources, restated)
	}
	var response kmsg.IncrementalAlterConfigsResponse
	for _, result := range r.Resources {
		response.Resources = append(response.Resources, kmsg.IncrementalAlterConfigsResponseResource(result))
	}
	return incrementalAlterConfigs(&request, &response)
}

func incrementalAlterConfigs(q *kmsg.IncrementalAlterConfigsRequest, r *kmsg.IncrementalAlterConfigsResponse) (all []change) {
	codes := results[configResource]{}
	for _, result := range r.Resources {
		codes.add(configResource{result.ResourceType, result.ResourceName}, result.ErrorCode)
	}
	for _, resource := range q.Resources {
		c := configResource{resource.ResourceType, resource.ResourceName}.change(codes)
		for _, config := range resource.Configs {
			c.edit(config.Op, config.Name, config.Value)
		}
		all = append(all, c)
	}
	return all
}
