package probe

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/cmd/internal/redrive"
	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/rules"
)

// Losses tells of a group's dead and missed records.
func Losses(ctx context.Context, a *app.App, c *client.Client, g client.GroupLag) []doctor.Finding {
	missed := rules.Loss{Group: rules.FailedGroup{Queue: g.IsQueue()}, Missed: g.Queue.Missed}
	if !g.IsQueue() {
		for _, p := range g.Partitions {
			missed.Missed += rules.Missed(g.Name, p.Committed, p.Start)
		}
	}
	return append(FailedWork(ctx, a, c, g), findingsOf(g.Name, missed)...)
}

// FailedWork tells of a group's dead records, and of its retry topics that nobody reads.
func FailedWork(ctx context.Context, a *app.App, c *client.Client, g client.GroupLag) []doctor.Finding {
	loss := rules.Loss{Group: rules.FailedGroup{Queue: g.IsQueue()}}
	for _, p := range g.Partitions {
		loss.Dead += max(p.Queue.Dead, 0)
	}
	if loss.Dead == 0 && len(g.DeadLetters) == 0 {
		return nil
	}

	failed, err := redrive.FindGroup(ctx, c, g.GroupInfo)
	if err != nil {
		return findingsOf(g.Name, loss)
	}
	loss.Group = failed
	loss.Letters, loss.LettersKnown = countLetters(ctx, a, c, failed)

	found := findingsOf(g.Name, loss)
	if !failed.Queue && failed.HasRetryTopic {
		found = append(found, unreadRetries(ctx, c, failed)...)
	}
	return found
}

func findingsOf(group string, loss rules.Loss) (found []doctor.Finding) {
	for _, n := range loss.Notices(app.ShellWord(group)) {
		found = append(found, doctor.Finding{Message: fmt.Sprintf("%s %q %s", loss.Group.Noun(), group, n.What), Hint: n.Advice})
	}
	return found
}

// countLetters counts the letters of a group that wait for a redrive.
func countLetters(ctx context.Context, a *app.App, c *client.Client, g rules.FailedGroup) (counts []rules.LetterCount, known bool) {
	for _, topic := range g.LetterTopics {
		job, err := redrive.Open(ctx, c, redrive.Options{Topic: topic, Selection: deadletter.Selection{Group: g.Name}, Timeout: a.Timeout})
		switch {
		case errors.Is(err, client.ErrUnknownTopic):
			counts = append(counts, rules.LetterCount{Topic: topic})
		case err != nil:
			return nil, false
		default:
			counts = append(counts, job.Count(ctx))
		}
	}
	return counts, true
}

// QueueLetters returns the dead-letter topic of a queue that exists, and how many of its letters there
// wait for a redrive. It is zero if that is not known.
func QueueLetters(ctx context.Context, a *app.App, c *client.Client, queue string) rules.LetterCount {
	groups, err := c.Admin().Groups(ctx, queue)
	if err != nil || !groups[0].IsQueue() {
		return rules.LetterCount{}
	}
	failed, err := redrive.FindGroup(ctx, c, groups[0])
	if err != nil {
		return rules.LetterCount{}
	}

	counts, _ := countLetters(ctx, a, c, failed)
	if len(counts) == 0 {
		return rules.LetterCount{}
	}
	return counts[0]
}

// unreadRetries tells of the retry topics of a client.Run that have unread records and no reader.
func unreadRetries(ctx context.Context, c *client.Client, g rules.FailedGroup) (found []doctor.Finding) {
	readers := rules.RetryGroup(g.Name)
	for _, retries := range redrive.UnreadRetries(ctx, c, g) {
		found = append(found, doctor.Finding{
			Message: fmt.Sprintf("retry topic %q of group %q has %s and no reader", retries.Topic, g.Name, plural.Count(retries.Records, "unread record")),
			Hint: fmt.Sprintf("a running Run with DeadLetter finds a new one within %d seconds; otherwise start it, without Until, "+
				"and with Read on that topic and on group %q", rules.RetrySearchSeconds, readers),
		})
	}
	return found
}

// The protocols by which members join a group, which are also the types of groups.
const (
	ClassicProtocol  = "classic"
	ConsumerProtocol = "consumer" // KIP-848
)
