package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/newtopic"
)

// findTopic finds or makes the topic of a run. temporary says that it is to be deleted, also beside
// an error: only ever one whose name was made up here, and that the broker may have created.
func (o *benchOptions) findTopic(ctx context.Context, c *client.Client) (topic client.Topic, temporary bool, err error) {
	name, reads := o.name, o.mode == "consume"
	if temporary = name == ""; temporary {
		name = fmt.Sprintf("millrace-bench-%016x", rand.Uint64())
	}
	o.config.Topic = name
	if app.IsInternal(name) && !reads {
		return topic, false, app.OwnTopic(name)
	}
	if !temporary && (reads || o.append) {
		if topic, err = c.Admin().Describe(ctx, name); reads || !errors.Is(err, client.ErrUnknownTopic) {
			return topic, false, app.AboutTopic(ctx, c, name, err, app.HintListTopics)
		}
	}
	err = c.Admin().Create(ctx, client.TopicSpec{Name: name, Partitions: o.topic.Partitions, Replicas: o.topic.Replicas, Configs: o.topic.Configs.Values})
	if errors.Is(err, client.ErrTopicExists) {
		return topic, false, app.Advise(err, "leave the name out for a topic of its own, or add --append to put made-up records into this one")
	}
	if err != nil {
		return topic, temporary && (!app.IsTyped(err) || errors.Is(err, kerr.RequestTimedOut)), newtopic.Advise(name, err)
	}
	topic, err = newtopic.Describe(ctx, c.Admin(), name)
	return topic, temporary, err
}

// removeTopic deletes the temporary topic, also after Ctrl-C. If it cannot, the measurement still stands.
func (o *benchOptions) removeTopic(ctx context.Context, c *client.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.app.Timeout)
	defer cancel()
	if err := c.Admin().Delete(ctx, o.config.Topic); err != nil && !errors.Is(err, client.ErrUnknownTopic) {
		fmt.Fprintf(o.app.Err, "note: the topic of this run may be left; delete it with: millrace topic delete %s\n", o.config.Topic)
	}
}
