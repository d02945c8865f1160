package erasure

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
)

// This file finds the topics that a request is about.

// listTopics adds the topics that the plan does not know yet.
func (p *Plan) listTopics(ctx context.Context) error {
	query := ops.MetadataQuery{AllTopics: true, Operations: true, Tags: []uint32{tags.Keyed, tags.KeepsAll}}

	var response *kmsg.MetadataResponse
	err := p.eraser.retry(ctx, func(ctx context.Context) (err error) {
		response, err = query.Ask(ctx, ops.AnyBroker(p.eraser.transport()))
		return err
	})
	if err != nil {
		return fmt.Errorf("list the topics: %w", err)
	}

	for name, listed := range ops.TopicsByName(response) {
		if p.topics[name] == nil {
			p.topics[name] = newTopic(logreader.TopicOf(listed), kindOf(listed), ops.Operations(listed.AuthorizedOperations))
		}
	}
	return nil
}

func kindOf(t kmsg.MetadataResponseTopic) kind {
	_, isSchedule := protocol.ScheduleTarget(*t.Topic)

	switch {
	case tags.Has(&t.UnknownTags, tags.KeepsAll):
		return plainTopic
	case !tags.Has(&t.UnknownTags, tags.Keyed):
		return compactedTopic
	case isSchedule:
		return scheduleTopic
	}
	return keyedTopic
}

// isClustersOwn reports whether a name is one that only a glob beginning with __ selects.
func isClustersOwn(name string) bool { return !rules.TopicGlobs{}.Match(name) }

// selectTopics marks the topics that the request names, and finds their schedules.
func (p *Plan) selectTopics() error {
	names, err := p.selectedNames()
	if err != nil {
		return err
	}

	for _, name := range names {
		if target, isSchedule := protocol.ScheduleTarget(name); isSchedule {
			return refuse("name "+target+", whose scheduled records are erased with its others", "%s is a schedule", name)
		}
		if isClustersOwn(name) {
			return refuse("leave it out of the globs", "%s is the cluster's own, and cannot be erased", name)
		}

		t := p.topics[name]
		t.isSelected = true
		if its := p.topics[protocol.SchedulePrefix+name]; its != nil && its.kind == scheduleTopic {
			p.schedules[name] = newScheduleState(its, t)
		}
	}
	return nil
}

func (p *Plan) selectedNames() ([]string, error) {
	globs := p.request.Globs
	if len(p.request.Records) == 0 {
		return globs.Select(slices.Collect(maps.Keys(p.topics)))
	}

	var names []string
	for _, place := range p.request.Records {
		t := p.topics[place.Topic]
		switch {
		case t == nil:
			return nil, &rules.UnmatchedGlobError{Glob: place.Topic}
		case len(globs) > 0 && !globs.Match(t.Name):
			return nil, refuse("leave the globs out, since a record names its topic", "no glob matches the topic of %s", place)
		}
		names = append(names, t.Name)
	}
	return names, nil
}

// where returns the topics that meet a condition, by name.
func (p *Plan) where(condition func(*topic) bool) (topics []*topic) {
	for _, t := range p.topics {
		if condition(t) {
			topics = append(topics, t)
		}
	}

	slices.SortFunc(topics, func(a, b *topic) int { return strings.Compare(a.Name, b.Name) })
	return topics
}

func isSelected(t *topic) bool { return t.isSelected }

// isTouched reports whether an order will name a topic.
func isTouched(t *topic) bool { return len(t.keys) > 0 || t.countRecords() > 0 }

func (t *topic) isReadable() bool { return t.allowed.Allow(kmsg.ACLOperationRead) }

// scheduleOf returns the state of a topic that is the schedule of a selected one, or nil.
func (p *Plan) scheduleOf(t *topic) *scheduleState {
	target, isSchedule := protocol.ScheduleTarget(t.Name)
	if !isSchedule {
		return nil
	}
	return p.schedules[target]
}

func (p *Plan) scheduleTopics() []*topic {
	return p.where(func(t *topic) bool { return p.scheduleOf(t) != nil })
}

func namesOf(topics []*topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}
