package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/configs"
)

const (
	// describeCatchUpWait is how long a description waits for the metadata to be current.
	describeCatchUpWait = 250 * time.Millisecond
	// maxDescriptions is how often a request may name one resource: a few bytes ask for kilobytes.
	maxDescriptions = 8
)

// DescribeConfigs (key 32). Version 1 brings sources and synonyms, 3 types and
// documentation, 4 flexible encoding. Topics, brokers and loggers are described; a
// broker's own configuration is known to itself only, but for the keys that the
// cluster keeps: asked for by name, those of any broker are told. As in Kafka, a broker
// without a name has what was altered for all brokers, and nothing else.
func handleDescribeConfigs(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.DescribeConfigsRequest)
	resp := kmsg.NewPtrDescribeConfigsResponse()
	view, times := n.recentView(ctx), map[configResource]int{}
	for i := range body.Resources {
		want := &body.Resources[i]
		answer := kmsg.NewDescribeConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = want.ResourceType, want.ResourceName
		var described []configs.Description
		failure := fail(kerr.InvalidRequest, "the request names the resource too often")
		if resource := (configResource{want.ResourceType, want.ResourceName}); times[resource] < maxDescriptions {
			times[resource]++
			described, failure = describeResource(n, view, r.client, want)
		}
		if failure != nil {
			answer.ErrorCode, answer.ErrorMessage = failure.code, failure.text()
		}
		for _, c := range described {
			if !body.IncludeSynonyms {
				c.ConfigSynonyms = nil
			}
			if !body.IncludeDocumentation && want.ResourceType != kmsg.ConfigResourceTypeBrokerLogger {
				c.Documentation = nil
			}
			if len(want.ConfigNames) == 0 || slices.Contains(want.ConfigNames, c.Name) {
				answer.Configs = append(answer.Configs, c)
			}
		}
		resp.Resources = append(resp.Resources, answer)
	}
	return resp, nil
}

// recentView is the metadata with every acknowledged change, so that a client reads what it has
// altered through another broker; or, if that cannot be had in a moment, what is known here.
func (n *node) recentView(ctx context.Context) *metadata.View {
	if _, known := n.cluster.Controller(); known {
		_ = n.catchUp(ctx, describeCatchUpWait)
	}
	return n.cluster.View()
}

// describeResource lists all keys of a resource.
func describeResource(n *node, view *metadata.View, c *client, want *kmsg.DescribeConfigsRequestResource) ([]configs.Description, *failure) {
	switch want.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		t, failure := n.configuredTopic(view, want.ResourceName)
		if failure != nil {
			return nil, failure
		}
		return n.live.At(view).DescribeTopic(t), nil
	case kmsg.ConfigResourceTypeBroker:
		if want.ResourceName == "" {
			return configs.DescribeClusterWide(view), nil
		}
		return describeBroker(n, view, c, want)
	case kmsg.ConfigResourceTypeBrokerLogger:
		return n.describeLoggers(want.ResourceName)
	}
	return nil, checkKeyless(configResource{want.ResourceType, want.ResourceName})
}

// describeBroker lists the keys of this broker, or those of another that are shared.
func describeBroker(n *node, view *metadata.View, c *client, want *kmsg.DescribeConfigsRequestResource) (all []configs.Description, _ *failure) {
	private := func(name string) bool { return !configs.Shared(name) }
	self := n.isSelf(want.ResourceName)
	if !self && (len(want.ConfigNames) == 0 || slices.ContainsFunc(want.ConfigNames, private)) {
		return nil, n.askItself(want.ResourceName)
	}
	id, failure := registeredBroker(view, want.ResourceName)
	if failure != nil {
		return nil, failure
	}
	if !self {
		return configs.DescribeShared(view, id), nil
	}
	return n.settings.Describe(view, id, configs.Startup{
		NodeID: int32(id), DataDir: n.dataDir, KafkaAddr: n.listen, Advertise: cmp.Or(n.advertised, c.LocalAddr), Rack: n.rack}), nil
}

// isSelf reports whether the name of a resource is this broker's id.
func (n *node) isSelf(name string) bool {
	id, err := strconv.ParseInt(name, 10, 32)
	return err == nil && metadata.NodeID(id) == n.cluster.Node()
}

// askItself rejects a request for what only another broker knows.
func (n *node) askItself(name string) *failure {
	if _, err := strconv.ParseUint(name, 10, 31); err != nil {
		return noBrokerID(name)
	}
	return fail(kerr.InvalidRequest, fmt.Sprintf("this is broker %d: ask broker %.80s itself", n.cluster.Node(), name))
}
