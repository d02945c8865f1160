package probe

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/cmd/internal/redrive"
	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/ops"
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
		loss.GivenUp += p.Queue.GivenUp
	}
	if !g.IsQueue() && len(g.DeadLetters) == 0 {
		return nil
	}

	failed, err := redrive.FindGroup(ops.Optional(ctx), c, g.GroupInfo)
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
		if IsHiddenTopic(ctx, c, topic) || isHiddenGroup(ctx, c, rules.RedriveGroup(topic)) {
			return nil, false
		}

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

// WaitingLetters counts a group's letters that wait for a redrive, in each dead-letter topic that has some.
// It leaves out what it cannot find out.
func WaitingLetters(ctx context.Context, a *app.App, c *client.Client, g client.GroupInfo) []rules.LetterCount {
	// A dead-letter topic without a leader must leave the command time for its change.
	ctx, cancel := context.WithTimeout(ctx, a.Timeout/4)
	defer cancel()

	failed, err := redrive.FindGroup(ops.Optional(ctx), c, g)
	if err != nil {
		return nil
	}

	counts, _ := countLetters(ctx, a, c, failed)
	return slices.DeleteFunc(counts, func(count rules.LetterCount) bool { return count.Letters == 0 })
}

// QueueLetters is [WaitingLetters] for a name, which has none unless it is that of a queue.
func QueueLetters(ctx context.Context, a *app.App, c *client.Client, queue string) []rules.LetterCount {
	groups, err := c.Admin().Groups(ctx, queue)
	if err != nil || !groups[0].IsQueue() {
		return nil
	}
	return WaitingLetters(ctx, a, c, groups[0])
}

// NoteLettersLeft tells of a queue's letters in another topic than its present dead-letter topic. waiting
// is what [QueueLetters] has returned before the change.
func NoteLettersLeft(a *app.App, group string, waiting []rules.LetterCount, letterTopic string) {
	for _, count := range waiting {
		if count.Topic != letterTopic {
			a.Notef("%s, of which no warning tells any more; send them back with: millrace group redrive %s --dead-letter %s",
				describeLetters(group, count), app.ShellWord(group), app.ShellWord(count.Topic))
		}
	}
}

// NoteLettersBeforeDeletion tells of the letters of a group that is about to be deleted.
func NoteLettersBeforeDeletion(a *app.App, group string, waiting []rules.LetterCount) {
	for _, count := range waiting {
		a.Notef("%s; once the group is deleted, no warning tells of them, and only this sends them back, to every group: %s",
			describeLetters(group, count), rules.FailedGroup{}.TopicRedrive(app.ShellWord(group), count.Topic))
	}
}

func describeLetters(group string, count rules.LetterCount) string {
	return fmt.Sprintf("topic %s still has %s%s of %q", app.Escape(count.Topic), count.Bound, app.Count(count.Letters, "dead letter"), group)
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
