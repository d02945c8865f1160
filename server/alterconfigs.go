package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/configs"
)

// AlterConfigs and IncrementalAlterConfigs change each resource wholly or not at all. A broker
// catches up with the metadata, makes the new configurations from those that it sees, checks them
// together, and has them replace the old ones on condition that these are still there; if not, it
// begins again. Any broker does that for any other, also for one that is down.

const (
	// alterCatchUpWait bounds the wait for current metadata. These requests carry no time-out, and
	// what a client has given up must not be begun minutes later.
	alterCatchUpWait = 5 * time.Second
)

// configResource is something that has configurations; a broker without a name is all brokers.
type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

// alteration is what a request wants of one resource.
type alteration struct {
	configResource
	edits []configs.Edit
	// whole says that keys which are not named return to their defaults, if they can be altered.
	whole bool
}

// alterConfigs makes the alterations of a request, or only checks them, and tells how each ended.
func (n *node) alterConfigs(ctx context.Context, c *client, all []alteration, validate bool) []*failure {
	ctx, cancel := context.WithTimeout(ctx, maxChangeWait)
	defer cancel()
	defer context.AfterFunc(n.stopping, cancel)()
	times := map[configResource]int{}
	for _, a := range all {
		times[a.configResource]++
	}
	// Loggers need no metadata: an operator asks for more detail when there is no quorum, too.
	behind := sync.OnceValue(func() *failure { return n.catchUp(ctx, alterCatchUpWait) })
	failures := make([]*failure, len(all))
	for i, a := range all {
		switch {
		case times[a.configResource] > 1:
			failures[i] = fail(kerr.InvalidRequest, "the request names the resource more than once")
		case a.malformed() != nil:
			failures[i] = a.malformed()
		case a.kind == kmsg.ConfigResourceTypeBrokerLogger:
			failures[i] = n.alterLoggers(c, a, validate)
		case behind() != nil:
			failures[i] = behind()
		case validate:
			_, failures[i] = n.planAlteration(c, a)
		default:
			failures[i] = n.alter(ctx, c, a)
		}
	}
	return failures
}

// malformed checks what must hold for the edits of every type of resource.
func (a alteration) malformed() *failure {
	if len(a.edits) > metadata.MaxConfigs {
		return fail(kerr.InvalidRequest, fmt.Sprintf("%d keys for one resource; at most %d are possible", len(a.edits), metadata.MaxConfigs))
	}
	named := map[string]bool{}
	for _, e := range a.edits {
		switch {
		case named[e.Name]:
			return fail(kerr.InvalidRequest, fmt.Sprintf("%.128s is named more than once", e.Name))
		case e.Op < kmsg.IncrementalAlterConfigOpSet || e.Op > kmsg.IncrementalAlterConfigOpSubtract:
			return fail(kerr.InvalidRequest, fmt.Sprintf("%.128s: operation %d is none of set, delete, append and subtract", e.Name, e.Op))
		case e.Value == nil && e.Op != kmsg.IncrementalAlterConfigOpDelete:
			return fail(kerr.InvalidRequest, fmt.Sprintf("Null value not supported: %.128s has no value", e.Name))
		}
		named[e.Name] = true
	}
	return nil
}

// catchUp waits until this broker knows every change of the metadata that was acknowledged.
func (n *node) catchUp(ctx context.Context, limit time.Duration) *failure {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if n.cluster.CaughtUp(ctx) != nil {
		return fail(kerr.RequestTimedOut, "the metadata group did not answer in time; nothing was changed")
	}
	return nil
}

// alter makes one alteration. Each time it begins again, another one has succeeded.
func (n *node) alter(ctx context.Context, c *client, a alteration) *failure {
	for {
		commands, failure := n.planAlteration(c, a)
		if failure != nil {
			return failure
		}
		err := n.applyAlteration(ctx, c, a, commands)
		if err == nil {
			return nil
		}
		if refused, ok := errors.AsType[*metadata.Refusal](err); !ok || refused.Code != metadata.ConfigsChanged {
			return changeFailure(err)
		}
		if failure := n.catchUp(ctx, alterCatchUpWait); failure != nil {
			return failure
		}
	}
}

// applyAlteration makes the changes in order, and logs who asked for them.
func (n *node) applyAlteration(ctx context.Context, c *client, a alteration, commands []metadata.Command) error {
	for _, cmd := range commands {
		if _, err := n.cluster.Change(ctx, cmd); err != nil {
			return err
		}
		if r, ok := cmd.(*metadata.ReplaceConfigs); ok {
			logger := n.logger
			if a.kind == kmsg.ConfigResourceTypeTopic {
				logger = logger.With("topic", a.name)
			}
			logger.Info("altered configurations", "resource", strings.TrimSpace(strings.ToLower(a.kind.String())+" "+a.name),
				"before", r.Seen, "after", r.Configs, "client", c.RemoteAddr)
		}
	}
	return nil
}

// planAlteration checks an alteration and makes its commands; none if nothing would change.
func (n *node) planAlteration(c *client, a alteration) ([]metadata.Command, *failure) {
	switch a.kind {
	case kmsg.ConfigResourceTypeTopic:
		return n.planTopicConfigs(n.cluster.View(), a)
	case kmsg.ConfigResourceTypeBroker:
		return n.planBrokerConfigs(n.cluster.View(), c, a)
	}
	if failure := checkKeyless(a.configResource); failure != nil {
		return nil, failure
	}
	for _, e := range a.edits {
		if e.Op != kmsg.IncrementalAlterConfigOpDelete {
			return nil, fail(kerr.InvalidConfig, fmt.Sprintf("%.128s cannot be set: %s", e.Name, keyless[a.kind]))
		}
	}
	return nil, nil
}

// keyless are the types of resources that have no keys here, and why.
var keyless = map[kmsg.ConfigResourceType]string{
	kmsg.ConfigResourceTypeGroupConfig:   "Kafka's group keys are for consumer (KIP-848), share and streams groups, and Millrace has only classic groups",
	kmsg.ConfigResourceTypeClientMetrics: "Millrace does not collect the metrics of clients",
}

// checkKeyless checks a resource that is no topic, broker or logger.
func checkKeyless(r configResource) *failure {
	switch {
	case keyless[r.kind] == "":
		return fail(kerr.InvalidRequest, fmt.Sprintf("%d is no type of resource that has configurations", r.kind))
	case r.name == "":
		return fail(kerr.InvalidRequest, "the resource has no name")
	}
	return nil
}

// configuredTopic finds the topic that a resource names.
func (n *node) configuredTopic(view *metadata.View, name string) (*metadata.Topic, *failure) {
	if err := metadata.CheckTopicName(name); err != nil {
		return nil, fail(kerr.InvalidTopicException, "Topic name is invalid: "+err.Error())
	}
	return n.topic(view, topicRef{name: name})
}

func (n *node) planTopicConfigs(view *metadata.View, a alteration) ([]metadata.Command, *failure) {
	if a.name == "" {
		return nil, fail(kerr.InvalidRequest, "the topic has no name; the defaults of topics are keys of the brokers")
	}
	t, failure := n.configuredTopic(view, a.name)
	if failure != nil {
		return nil, failure
	}
	edited, err := n.live.At(view).EditTopic(t, a.edits, a.whole)
	if err != nil {
		return nil, fail(kerr.InvalidConfig, err.Error())
	}
	if maps.Equal(edited, t.Configs) {
		return nil, nil
	}
	return []metadata.Command{&metadata.ReplaceConfigs{Topic: t.ID, Seen: t.Configs, Configs: edited}}, nil
}
