package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
)

// Keyed returns a keyed topic of the cluster that c is connected to.
func Keyed(c *client.Client, topic string) *keyed.Topic {
	return keyed.NewTopic(ops.KgoTransport(c.Kgo()), topic)
}

// Schedule returns the schedule that delivers to a topic.
func Schedule(c *client.Client, target string) *keyed.Schedule {
	return keyed.NewSchedule(ops.KgoTransport(c.Kgo()), target)
}

// NotKeyed is the error about a condition, or a read by key, on another kind of topic.
func NotKeyed(topic string) error {
	return Advise(fmt.Errorf("topic %q is not keyed", topic), keyed.ErrNotKeyed.Error()).Named(CodeNotKeyed)
}

// ExplainKeyed gives an error of package keyed its exit code and its hint. nil stays nil.
func ExplainKeyed(ctx context.Context, c *client.Client, topic string, err error) error {
	if errors.Is(err, keyed.ErrNotKeyed) {
		return NotKeyed(topic)
	}
	rejection, ok := errors.AsType[*keyed.Error](err)
	if !ok {
		return client.Typed(err)
	}
	code := rejection.Code
	err = &client.KafkaError{Code: code.Code, Name: code.Message, Message: cmp.Or(rejection.Message, code.Description), Topic: topic, Partition: -1}
	if code == kerr.LeaderNotAvailable || code == kerr.NotEnoughReplicas {
		return Advise(err, "too few replicas are up, or the key index is still loading; see: millrace cluster health")
	}
	return AboutTopic(ctx, c, topic, err, HintListTopics)
}

// ExplainSchedule is ExplainKeyed for the schedule that delivers to a topic.
func ExplainSchedule(ctx context.Context, c *client.Client, target string, err error) error {
	name := protocol.SchedulePrefix + target
	if !errors.As(err, new(*keyed.NoScheduleError)) {
		return ExplainKeyed(ctx, c, name, err)
	}
	hint := HintCreateTopic(name)
	if meant, ok := protocol.ScheduleTarget(target); ok {
		hint = "name the topic to which the schedule delivers: " + ShellWord(meant)
	} else if _, err := c.Admin().Describe(ctx, target); errors.Is(err, client.ErrUnknownTopic) {
		return AboutTopic(ctx, c, target, err, HintListTopics)
	}
	return Advise(fmt.Errorf("topic %q has no schedule", target), hint).Named(CodeNoSchedule)
}

// SayUnknown reports a conditional write whose outcome is unknown, also after a signal.
func (a *App) SayUnknown(what, hint string) error {
	return &Silent{Code: a.Explain(Advise(fmt.Errorf("%w: %s was sent, but not confirmed", client.ErrOutcomeUnknown, what), hint))}
}
