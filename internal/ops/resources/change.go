package resources

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
)

// Mode says whether a change is made, or only checked.
type Mode bool

// The modes.
const (
	ForReal      Mode = false
	ValidateOnly Mode = true
)

// Result is a broker's response about one topic or group.
type Result struct {
	Name    string
	Code    int16
	Message *string
}

// NewTopic is a topic to create. A number that is 0 is left to the brokers.
type NewTopic struct {
	Name                 string
	Partitions, Replicas int
	Configs              map[string]string
}

// CreateTopics creates topics. The controller waits for their leaders for the given time at most.
func CreateTopics(ctx context.Context, controller kmsg.Requestor, topics []NewTopic, how Mode, wait time.Duration) ([]Result, error) {
	var specs []ops.TopicSpec
	for _, t := range topics {
		specs = append(specs, ops.TopicSpec{
			Name:       t.Name,
			Partitions: int32(cmp.Or(t.Partitions, ops.BrokersDefault)),
			Replicas:   int16(cmp.Or(t.Replicas, ops.BrokersDefault)),
			Configs:    t.Configs,
		})
	}

	created, err := ops.Creation{ValidateOnly: bool(how), Wait: wait}.CreateAll(ctx, controller, specs)
	if err != nil {
		return nil, err
	}

	var results []Result
	for _, t := range created {
		results = append(results, Result{t.Topic, t.ErrorCode, t.ErrorMessage})
	}
	return results, nil
}

// Alteration has the new configurations of one topic or group. A nil value resets its key.
type Alteration struct {
	Kind   kmsg.ConfigResourceType
	Name   string
	Values map[string]*string
}

// AlterConfigs makes each alteration whole, or not at all.
func AlterConfigs(ctx context.Context, broker kmsg.Requestor, alterations []Alteration, how Mode) ([]Result, error) {
	request := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: bool(how)}
	for _, a := range alterations {
		resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: a.Kind, ResourceName: a.Name}
		for _, key := range slices.Sorted(maps.Keys(a.Values)) {
			edit := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: a.Values[key]}
			if edit.Value == nil {
				edit.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			resource.Configs = append(resource.Configs, edit)
		}
		request.Resources = append(request.Resources, resource)
	}

	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}

	var results []Result
	for _, r := range response.Resources {
		results = append(results, Result{r.ResourceName, r.ErrorCode, r.ErrorMessage})
	}
	return results, nil
}
