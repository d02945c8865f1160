package live

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// mode says whether a change is made, or only checked.
type mode bool

const (
	forReal      mode = false
	validateOnly mode = true
)

// createTopics returns the result of each creation. A topic that exists counts as created: a response may
// have been lost, or another apply has been faster. The comparison after the apply tells if it differs.
func (c *Cluster) createTopics(ctx context.Context, batch []plan.CreateTopic, how mode) []error {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.ValidateOnly = bool(how)
	request.TimeoutMillis = int32(min((c.Timeout * 3 / 4).Milliseconds(), math.MaxInt32))

	var names []string
	for _, op := range batch {
		names = append(names, op.Spec.Name)
		request.Topics = append(request.Topics, creation(op.Spec))
	}

	return c.tryEach(ctx, names, func(ctx context.Context) (map[string]error, error) {
		response, err := request.RequestWith(ctx, c)
		if err != nil {
			return nil, err
		}

		results := map[string]error{}
		for _, t := range response.Topics {
			results[t.Topic] = ignoring(kerr.TopicAlreadyExists, rejection(t.ErrorCode, t.ErrorMessage, ""))
		}
		return results, nil
	})
}

func creation(spec client.TopicSpec) kmsg.CreateTopicsRequestTopic {
	const brokersDefault = -1
	t := kmsg.CreateTopicsRequestTopic{Topic: spec.Name, NumPartitions: brokersDefault, ReplicationFactor: brokersDefault}
	if spec.Partitions != 0 {
		t.NumPartitions = int32(spec.Partitions)
	}
	if spec.Replicas != 0 {
		t.ReplicationFactor = int16(spec.Replicas)
	}

	for _, key := range slices.Sorted(maps.Keys(spec.Configs)) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(spec.Configs[key])})
	}
	return t
}

// configureTopics returns the result for each topic.
func (c *Cluster) configureTopics(ctx context.Context, batch []plan.ConfigureTopic, how mode) []error {
	request := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: bool(how)}

	var names []string
	for _, op := range batch {
		names = append(names, op.Topic)
		request.Resources = append(request.Resources, alteration(kmsg.ConfigResourceTypeTopic, op.Topic, op.Settings))
	}
	return c.alterConfigs(ctx, names, &request)
}

// configureGroup sets and resets configurations of a group, all or none.
func (c *Cluster) configureGroup(ctx context.Context, group string, settings []declared.Setting, how mode) error {
	if len(settings) == 0 {
		return nil
	}

	request := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: bool(how)}
	request.Resources = append(request.Resources, alteration(kmsg.ConfigResourceTypeGroupConfig, group, settings))
	return c.alterConfigs(ctx, []string{group}, &request)[0]
}

func alteration(kind kmsg.ConfigResourceType, name string, settings []declared.Setting) kmsg.IncrementalAlterConfigsRequestResource {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for _, s := range settings {
		edit := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: s.Name, Op: kmsg.IncrementalAlterConfigOpDelete}
		if !s.Absent {
			edit.Op = kmsg.IncrementalAlterConfigOpSet
			edit.Value = &s.Value
		}
		resource.Configs = append(resource.Configs, edit)
	}
	return resource
}

func (c *Cluster) alterConfigs(ctx context.Context, names []string, request *kmsg.IncrementalAlterConfigsRequest) []error {
	return c.tryEach(ctx, names, func(ctx context.Context) (map[string]error, error) {
		response, err := request.RequestWith(ctx, c)
		if err != nil {
			return nil, err
		}

		results := map[string]error{}
		for _, r := range response.Resources {
			results[r.ResourceName] = rejection(r.ErrorCode, r.ErrorMessage, "")
		}
		return results, nil
	})
}

// tryEach repeats a request about several names while a result may pass, and returns the results in the
// order of the names.
func (c *Cluster) tryEach(ctx context.Context, names []string, send func(context.Context) (map[string]error, error)) []error {
	known := map[string]error{}
	failure := c.try(ctx, func(ctx context.Context) error {
		results, err := send(ctx)
		if err != nil {
			return err
		}

		maps.Copy(known, results)
		for _, result := range results {
			if client.Retryable(result) {
				return result
			}
		}
		return nil
	})
	if failure == nil {
		failure = errIncomplete
	}

	results := make([]error, len(names))
	for i, name := range names {
		result, answered := known[name]
		if !answered {
			result = failure
		}
		results[i] = result
	}
	return results
}

// ignoring returns nil for the error that says that there is nothing left to do.
func ignoring(harmless, err error) error {
	if errors.Is(err, harmless) {
		return nil
	}
	return err
}

func (c *Cluster) growTopic(ctx context.Context, op plan.GrowTopic, how mode) error {
	grow := c.Client.Admin().Grow
	if how == validateOnly {
		grow = c.Client.Admin().ValidateGrow
	}

	return c.try(ctx, func(ctx context.Context) error {
		err := grow(ctx, op.Topic, op.Partitions)
		if !errors.Is(err, kerr.InvalidPartitions) {
			return err
		}

		// Brokers also respond like this if another apply has just added the partitions.
		topic, _ := c.Client.Admin().Describe(ctx, op.Topic)
		if len(topic.Partitions) == op.Partitions {
			return nil
		}
		return err
	})
}

// validateTopicDeletion checks the caller's right, since the request has no dry run.
func (c *Cluster) validateTopicDeletion(ctx context.Context, name string) error {
	return c.try(ctx, func(ctx context.Context) error {
		described, err := c.metadata(ctx, []string{name}, true)
		if err != nil {
			return err
		}

		isDenied := described[0].ErrorCode == 0 && !operations(described[0].AuthorizedOperations).allow(kmsg.ACLOperationDelete)
		if isDenied {
			return c.lacks(kerr.TopicAuthorizationFailed, fmt.Sprintf("Delete on topic %q", name))
		}
		return nil
	})
}

// deleteTopic deletes a topic. One that is archived stays unless the archive gets its last records.
func (c *Cluster) deleteTopic(ctx context.Context, name string) error {
	// The brokers may wait for the archive for all of the timeout, and their reason must still arrive.
	const responseTime = 2 * time.Second
	patient := *c
	patient.Timeout += responseTime

	return patient.try(ctx, func(ctx context.Context) error {
		results, err := ops.DeleteTopics(ctx, c, []string{name}, tags.LossNever, c.Timeout)
		if err != nil {
			return err
		}

		result := results[name]
		if code, ok := errors.AsType[*kerr.Error](result.Err); ok {
			return ignoring(kerr.UnknownTopicOrPartition, rejection(code.Code, &result.Message, ""))
		}
		return result.Err
	})
}
