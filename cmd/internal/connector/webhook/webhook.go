// Package webhook is the connector that posts each record of a topic to a URL, signed as Standard Webhooks
// specifies.
//
// client.Run keeps each key's order, counts attempts and writes dead letters. This package adds the request
// (body.go, signature.go, endpoint.go), what a response means (outcome.go), and the pause of all requests in
// an outage (pause.go); sender.go joins them. docs/internals/connectors.md has the rules.
package webhook

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
)

// Type returns the type webhook.
func Type() connector.Type {
	return connector.Type{
		Name:     "webhook",
		Keys:     keys(),
		Counters: counters(),
		Read: func(entry connector.Entry) connector.Connector {
			return &webhook{config: readConfig(entry), backoff: defaultBackoff}
		},
	}
}

// webhook is a connector, with what it must remember from one call of Run to the next.
type webhook struct {
	config
	backoff backoff
	pause   pause
	status  *status // nil before the first Run

	topicID    string // as last seen; empty before that
	topicIsNew bool   // the topic was created after this process had first looked for it
}

// Identity implements [connector.Connector].
func (w *webhook) Identity() string { return w.topic + " " + w.url.String() }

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

	_, err = w.describeTopic(ctx, c.Admin())
	switch {
	case errors.Is(err, client.ErrUnknownTopic):
		env.Warn(missingTopicWarning, missingTopicError{w.topic}.Error())
	case errors.Is(err, client.ErrDenied):
		// The runner names each right that is missing.
	case err != nil:
		return err
	}
	return checkLetterTopic(ctx, c.Admin(), w.letterTopic())
}

// describeTopic looks up the connector's topic, and notes if it is missing or is not the one seen before.
func (w *webhook) describeTopic(ctx context.Context, admin *client.Admin) (client.Topic, error) {
	topic, err := admin.Describe(ctx, w.topic)
	if errors.Is(err, client.ErrUnknownTopic) {
		w.topicIsNew = true
	}
	if err != nil {
		return client.Topic{}, err
	}

	if w.topicID != "" && w.topicID != topic.ID {
		w.topicIsNew = true
	}
	w.topicID = topic.ID
	return topic, nil
}
