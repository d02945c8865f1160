package probe

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/cmd/internal/redrive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/deadletter"
)

// Losses tells of a group's dead and missed records.
func Losses(ctx context.Context, a *app.App, c *client.Client, g client.GroupLag) (found []doctor.Finding) {
	kind, loss := "group", rules.Loss{Missed: g.Queue.Missed}
	for _, p := range g.Partitions {
		if g.IsQueue() {
			kind, loss.Dead = "queue", loss.Dead+max(p.Queue.Dead, 0)
		} else {
			loss.Missed += rules.Missed(g.Name, p.Committed, p.Start)
		}
	}
	if loss.Dead > 0 {
		loss.LetterTopic, loss.Letters, loss.LettersKnown = lettersLeft(ctx, a, c, g.Name)
	}
	for _, n := range loss.Notices(app.ShellWord(g.Name)) {
		found = append(found, doctor.Finding{Message: fmt.Sprintf("%s %q %s", kind, g.Name, n.What), Hint: n.Advice})
	}
	return found
}

// lettersLeft counts the letters that a redrive of a queue would look at.
func lettersLeft(ctx context.Context, a *app.App, c *client.Client, queue string) (topic string, letters int64, known bool) {
	configs, err := c.Admin().DescribeConfigs(ctx, client.GroupResource(queue))
	for _, config := range configs {
		if config.Key == protocol.LetterTopicKey {
			topic = config.Value
		}
	}
	if topic == "" {
		return "", 0, err == nil
	}
	job, err := redrive.Open(ctx, c, redrive.Options{Topic: topic, Selection: deadletter.Selection{Group: queue}, Timeout: a.Timeout})
	if err != nil {
		return topic, 0, errors.Is(err, client.ErrUnknownTopic)
	}
	return topic, job.Left(), true
}

// The protocols by which members join a group, which are also the types of groups.
const (
	ClassicProtocol  = "classic"
	ConsumerProtocol = "consumer" // KIP-848
)
