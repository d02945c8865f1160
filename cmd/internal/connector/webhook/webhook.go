// Package webhook is the connector that posts each record of a topic to a URL, signed as Standard Webhooks
// specifies.
//
// client.Run keeps each key's order, commits, and writes dead letters. This package adds the request (body.go,
// signature.go, endpoint.go), what a response means (outcome.go), and when a record is sent again or given
// up (policy.go); sender.go joins them. docs/internals/connectors.md has the rules.
package webhook

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

// Type returns the type webhook.
func Type() connector.Type {
	return connector.Type{
		Name:     "webhook",
		Keys:     keys(),
		Counters: counters(),
		Read: func(entry connector.Entry) connector.Connector {
			return &webhook{config: readConfig(entry), timing: defaultTiming}
		},
	}
}

// webhook is a connector, with what it must remember from one call of Run to the next.
type webhook struct {
	config
	timing timing

	// These are nil before the first Run.
	policy *policy
	status *status

	// awaitedTopic says that Run has found the topic missing, and has had no position since.
	awaitedTopic bool
}

// Identity implements [connector.Connector].
func (w *webhook) Identity() string {
	withoutUser := *w.url
	withoutUser.User = nil
	return strings.TrimSpace(w.topic + " " + withoutUser.String() + " " + w.filter)
}

// Topics implements [connector.TopicUser].
func (w *webhook) Topics() connectorstatus.Topics {
	return connectorstatus.Topics{Reads: w.topic, DeadLetters: w.letterTopic()}
}

// Rights implements [connector.Connector].
func (w *webhook) Rights() []connector.Right {
	return []connector.Right{
		connector.OnTopic(w.topic, kmsg.ACLOperationRead),
		connector.OnTopic(w.letterTopic(), kmsg.ACLOperationCreate, kmsg.ACLOperationWrite),
		connector.OnTopic(w.retryTopic(), kmsg.ACLOperationCreate, kmsg.ACLOperationRead),
		connector.OnGroup(w.group(), kmsg.ACLOperationRead),
		connector.OnGroup(w.retryGroup(), kmsg.ACLOperationRead),
	}
}

// Check implements [connector.Connector]. It sends nothing to the endpoint.
func (w *webhook) Check(ctx context.Context, env *connector.Env) (problems []error) {
	if _, err := openEndpoint(w.config, env); err != nil {
		problems = append(problems, err)
	}
	if err := w.checkTopics(ctx, env); err != nil {
		problems = append(problems, err)
	}
	return problems
}

func (w *webhook) checkTopics(ctx context.Context, env *connector.Env) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	err = w.checkSource(ctx, c.Admin(), env)
	if err != nil && !errors.Is(err, client.ErrDenied) { // the runner names each right that is missing
		return err
	}
	return checkLetterTopic(ctx, c.Admin(), w.letterTopic())
}

// checkSource warns if the topic is missing, and fails if the connector has lost its position in it.
func (w *webhook) checkSource(ctx context.Context, admin *client.Admin, env *connector.Env) error {
	topic, err := admin.Describe(ctx, w.topic)
	if errors.Is(err, client.ErrUnknownTopic) {
		env.Warn(missingTopicWarning, missingTopicError{w.topic}.Error())
		return nil
	}
	if err != nil {
		return err
	}

	_, err = w.findBeginning(ctx, admin, topic, env.PositionIn())
	return err
}
