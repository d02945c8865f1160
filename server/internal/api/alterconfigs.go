package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

// AlterConfigs and IncrementalAlterConfigs change each resource atomically. The broker catches up
// with the metadata, computes the new configs from the current ones, validates them together, and
// proposes a compare-and-swap. If the configs have changed meanwhile, it starts over. Any broker
// can do this for any other, even for one that is down.

const (
	// alterCatchUpWait bounds the wait for current metadata. These requests carry no timeout, and a
	// change must not start minutes after its client has given up.
	alterCatchUpWait = 5 * time.Second
)

// configResource is a resource that has configs. The broker with the empty name stands for all.
type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

// alteration holds a request's edits of one resource.
type alteration struct {
	configResource
	edits []configs.Edit
	// whole resets the alterable keys that the edits do not name to their defaults.
	whole bool
}

// alterAll applies or only validates the alterations of a request, and returns the error of each.
func (h *configHandlers) alterAll(ctx context.Context, c *client, all []alteration, validate bool) []*apierror.Error {
	ctx, cancel := context.WithTimeout(ctx, maxChangeWait)
	defer cancel()
	defer context.AfterFunc(h.meta.stopping, cancel)()
	times := map[configResource]int{}
	for _, a := range all {
		times[a.configResource]++
	}
	// Loggers need no metadata, so an operator can raise their level without a quorum.
	behind := sync.OnceValue(func() *apierror.Error { return h.meta.catchUp(ctx, alterCatchUpWait) })
	failures := make([]*apierror.Error, len(all))
	for i, a := range all {
		switch {
		case times[a.configResource] > 1:
			failures[i] = apierror.New(kerr.InvalidRequest, "the request names the resource more than once")
		case a.malformed() != nil:
			failures[i] = a.malformed()
		case a.kind == kmsg.ConfigResourceTypeBrokerLogger:
			failures[i] = h.alterLoggers(c, a, validate)
		case behind() != nil:
			failures[i] = behind()
		case validate:
			if _, failures[i] = h.planAlteration(c, a); failures[i] == nil {
				failures[i] = h.checkRequiringTLS(ctx, c, a)
			}
		default:
			if failures[i] = h.checkRequiringTLS(ctx, c, a); failures[i] == nil {
				failures[i] = h.alter(ctx, c, a)
			}
		}
	}
	return failures
}

// malformed checks the rules that apply to the edits of every resource type.
func (a alteration) malformed() *apierror.Error {
	if len(a.edits) > metadata.MaxConfigs {
		return apierror.New(kerr.InvalidRequest, fmt.Sprintf("%d keys for one resource; at most %d are possible", len(a.edits), metadata.MaxConfigs))
	}
	named := map[string]bool{}
	for _, e := range a.edits {
		switch {
		case named[e.Name]:
			return apierror.New(kerr.InvalidRequest, fmt.Sprintf("%.128s is named more than once", e.Name))
		case e.Op < kmsg.IncrementalAlterConfigOpSet || e.Op > kmsg.IncrementalAlterConfigOpSubtract:
			return apierror.New(kerr.InvalidRequest, fmt.Sprintf("%.128s: operation %d is none of set, delete, append and subtract", e.Name, e.Op))
		case e.Value == nil && e.Op != kmsg.IncrementalAlterConfigOpDelete:
			return apierror.New(kerr.InvalidRequest, fmt.Sprintf("Null value not supported: %.128s has no value", e.Name))
		}
		named[e.Name] = true
	}
	return nil
}

// alter applies one alteration. It retries only after a concurrent alteration has succeeded.
func (h *configHandlers) alter(ctx context.Context, c *client, a alteration) *apierror.Error {
	for {
		commands, failure := h.planAlteration(c, a)
		if failure != nil {
			return failure
		}
		err := h.applyAlteration(ctx, c, a, commands)
		if err == nil {
			return nil
		}
		if rejected, ok := errors.AsType[*metadata.Refusal](err); !ok || rejected.Code != metadata.ConfigsChanged {
			return apierror.FromChange(err)
		}
		if failure := h.meta.catchUp(ctx, alterCatchUpWait); failure != nil {
			return failure
		}
	}
}

// applyAlteration proposes the commands in order, and logs which client asked for them.
func (h *configHandlers) applyAlteration(ctx context.Context, c *client, a alteration, commands []metadata.Command) error {
	for _, cmd := range commands {
		change := h.meta.Change
		if a.kind == kmsg.ConfigResourceTypeBroker && slices.ContainsFunc(a.edits, editsMark) {
			change = h.meta.changeEverywhere
		}
		if _, err := change(ctx, cmd); err != nil {
			return err
		}
		logger := h.logger.With("resource", strings.TrimSpace(strings.ToLower(a.kind.String())+" "+a.name))
		switch r := cmd.(type) {
		case *metadata.ReplaceConfigs:
			if a.kind == kmsg.ConfigResourceTypeTopic {
				logger = logger.With("topic", a.name)
			}
			logger.Info("altered configurations", "before", r.Seen, "after", r.Configs, "client", c.RemoteAddr)
		case *metadata.SetDefaults:
			logger.Info("reset the defaults that a broker remembered", "peer", r.Node, "after", r.Values, "client", c.RemoteAddr)
		case *metadata.SetSwitches:
			logger.Info("altered the security switches", "authorizer", r.Switches.Authorizer, "rpc_tls_required", r.Switches.RPCTLSRequired, "client", c.RemoteAddr, "principal", c.Principal)
			if r.OnlyStricter { // the operator's next step is to log in as that user
				_ = h.users.ApplyBootstrap(ctx) // RunBootstrap retries, and logs a rejection
				// Another broker may have made the user first, and then nothing has waited for the rest.
				h.meta.AwaitApplied(ctx, h.meta.View().Index())
			}
		case *metadata.RevokeSerials:
			logger.Info("altered the revoked certificates", "added", r.Add, "removed", r.Remove, "client", c.RemoteAddr, "principal", c.Principal)
		case *metadata.ReplaceGroupConfigs:
			logger.Info("altered configurations", "group", a.name, "before", r.Seen, "after", r.Configs, "client", c.RemoteAddr)
		}
	}
	return nil
}

// planAlteration validates an alteration and returns its commands, or none if nothing would change.
func (h *configHandlers) planAlteration(c *client, a alteration) ([]metadata.Command, *apierror.Error) {
	switch a.kind {
	case kmsg.ConfigResourceTypeTopic:
		view := h.meta.View()
		if failure := checkAuditAlteration(view, c, a.name); failure != nil {
			return nil, failure
		}
		return h.planTopicConfigs(view, a)
	case kmsg.ConfigResourceTypeBroker:
		return h.planBroker(h.meta.View(), c, a)
	case kmsg.ConfigResourceTypeGroupConfig:
		return h.planGroupConfigs(h.meta.View(), a)
	}
	if failure := checkKeyless(a.configResource); failure != nil {
		return nil, failure
	}
	for _, e := range a.edits {
		if e.Op != kmsg.IncrementalAlterConfigOpDelete {
			return nil, apierror.New(kerr.InvalidConfig, fmt.Sprintf("%.128s cannot be set: Millrace does not collect the metrics of clients", e.Name))
		}
	}
	return nil, nil
}

// checkKeyless validates a resource other than a topic, broker, group or logger. Kafka's only other
// type is a client metrics subscription, which has no keys here.
func checkKeyless(r configResource) *apierror.Error {
	switch {
	case r.kind != kmsg.ConfigResourceTypeClientMetrics:
		return apierror.New(kerr.InvalidRequest, fmt.Sprintf("%d is no type of resource that has configurations", r.kind))
	case r.name == "":
		return unnamedResource()
	}
	return nil
}

func unnamedResource() *apierror.Error {
	return apierror.New(kerr.InvalidRequest, "the resource has no name")
}

func (h *configHandlers) planGroupConfigs(view *metadata.View, a alteration) ([]metadata.Command, *apierror.Error) {
	if a.name == "" {
		return nil, unnamedResource()
	}
	seen := view.GroupConfigs(a.name)
	edited, err := h.configs.At(view).EditGroup(seen, a.edits, a.whole)
	if err != nil {
		return nil, apierror.New(kerr.InvalidConfig, err.Error())
	}
	if maps.Equal(edited, seen) {
		return nil, nil
	}
	if err := configs.CheckGroupLevel(view, seen, edited); err != nil {
		return nil, apierror.FromLevel(err, kerr.InvalidConfig)
	}
	cmd := &metadata.ReplaceGroupConfigs{Group: a.name, Seen: seen, Configs: edited}
	if rejected, ok := errors.AsType[*metadata.Refusal](view.Try(cmd)); ok {
		return nil, apierror.New(kerr.InvalidRequest, rejected.Detail)
	}
	return h.configs.At(view).ChangeGroup(view, cmd), nil
}

// configuredTopic finds the topic that a resource names.
func (h *configHandlers) configuredTopic(view *metadata.View, name string) (*metadata.Topic, *apierror.Error) {
	if err := metadata.CheckTopicName(name); err != nil {
		return nil, apierror.New(kerr.InvalidTopicException, "Topic name is invalid: "+err.Error())
	}
	return routing.FindTopic(view, routing.TopicRef{Name: name})
}

func (h *configHandlers) planTopicConfigs(view *metadata.View, a alteration) ([]metadata.Command, *apierror.Error) {
	if a.name == "" {
		return nil, apierror.New(kerr.InvalidRequest, "the topic has no name; the defaults of topics are keys of the brokers")
	}
	t, failure := h.configuredTopic(view, a.name)
	if failure != nil {
		return nil, failure
	}
	if t.Fenced() { // a change could drop the fence, or take the topic out of the last point
		return nil, apierror.New(kerr.PolicyViolation, "topic "+t.Name+" is being deleted; if that is given up, try again")
	}

	edited, err := h.configs.At(view).EditTopic(t, a.edits, a.whole)
	if err == nil {
		err = h.configs.At(view).CheckTiering(t, edited)
	}
	if err != nil {
		return nil, apierror.New(kerr.InvalidConfig, err.Error())
	}
	if failure := checkPromotion(view, t, a.edits, edited); failure != nil {
		return nil, failure
	}
	if failure := checkResumption(view, t, edited); failure != nil {
		return nil, failure
	}
	if err := configs.CheckTopicLevel(view, t.Configs, edited); err != nil {
		return nil, apierror.FromLevel(err, kerr.InvalidConfig)
	}
	if maps.Equal(edited, t.Configs) {
		return nil, nil
	}
	return []metadata.Command{&metadata.ReplaceConfigs{Topic: t.ID, Seen: t.Configs, Configs: edited}}, nil
}
