package deadletter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops/resources"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
)

// Routes keeps a redrive from lending its user's rights to whoever has written a dead letter, whose
// headers say where its record goes. It is not safe for concurrent use.
type Routes struct {
	// MayBeForged reports whether the writers of a route's letters include one who may not cause its write.
	MayBeForged func(context.Context, tags.LetterRoute) (bool, error)
	// Trusted are the topics that the user has named, which need no check.
	Trusted []string

	forged map[tags.LetterRoute]bool
}

// Check returns a *rules.UnroutableError if a letter's word is not enough to write to a topic. isRetry says
// that the topic is the retry topic of the letter's group.
func (r *Routes) Check(ctx context.Context, letter *kgo.Record, topic string, isRetry bool) error {
	if slices.Contains(r.Trusted, topic) {
		return nil
	}

	route := tags.LetterRoute{From: letter.Topic, To: topic}
	if isRetry {
		route.Origin = rules.OriginOf(letter).Topic
		route.Group = rules.LetterHeader(letter, protocol.HeaderErrorGroup)
	}

	forged, err := r.lookUp(ctx, route)
	if err != nil {
		return fmt.Errorf("ask who may write to topic %q: %w", letter.Topic, err)
	}
	if forged {
		return &rules.UnroutableError{Place: rules.Place(letter), Topic: topic, Reason: rules.ErrMayBeForged}
	}
	return nil
}

// lookUp asks about a route, once.
func (r *Routes) lookUp(ctx context.Context, route tags.LetterRoute) (forged bool, err error) {
	if forged, known := r.forged[route]; known {
		return forged, nil
	}

	forged, err = r.MayBeForged(ctx, route)
	if err != nil {
		return false, err
	}

	if r.forged == nil {
		r.forged = map[tags.LetterRoute]bool{}
	}
	r.forged[route] = forged
	return forged, nil
}

// AskAboutRoute is [Routes.MayBeForged] for a client. Kafka finds no fault with any route.
func AskAboutRoute(ctx context.Context, brokers kmsg.Requestor, route tags.LetterRoute) (forged bool, _ error) {
	versions, err := resources.Versions(ctx, brokers)
	if err != nil {
		return false, err
	}

	// Kafka before 2.8 does not even have the request.
	isRequest := func(api kmsg.ApiVersionsResponseApiKey) bool { return api.ApiKey == kmsg.DescribeCluster.Int16() }
	if !slices.ContainsFunc(versions.ApiKeys, isRequest) {
		return false, nil
	}

	content, _ := json.Marshal(route) // strings cannot fail
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(tags.CheckRoute, content)

	response, err := request.RequestWith(ctx, brokers)
	if err != nil {
		return false, err
	}

	err = kerr.ErrorForCode(response.ErrorCode)
	if errors.Is(err, kerr.PolicyViolation) {
		return true, nil
	}
	return false, err
}
