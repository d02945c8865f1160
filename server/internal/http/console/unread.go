package console

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// unreadOfTopic returns a warning for each reader whose records or letters go with a topic, and one
// for its schedule. The groups are all that the caller may describe.
func (p *page) unreadOfTopic(topic string, all []*group) []any {
	unread := rules.Removal{Topics: []string{topic}}.Unread(backlogsOf(all...))
	unread = append(unread, p.unreadLetters(topic, all)...)

	warnings := unreadWarnings(unread)
	if message := p.scheduleAfterDeletion(topic); message != "" {
		warnings = append(warnings, warningOf(message))
	}
	return warnings
}

// unreadOfGroup returns a warning for each topic in which a group has records left.
func unreadOfGroup(g *group) []any {
	return unreadWarnings(rules.Removal{Readers: []string{g.ID}}.Unread(backlogsOf(g)))
}

func backlogsOf(groups ...*group) (all []rules.Backlog) {
	for _, g := range groups {
		for _, l := range g.Lags {
			all = append(all, rules.Backlog{Reader: g.ID, Queue: g.IsQueue(), Topic: l.Topic, Partition: l.Partition, Next: l.Next, Records: l.Records})
		}
	}
	return all
}

// unreadLetters counts the letters of each group and queue whose dead-letter topic this is.
func (p *page) unreadLetters(topic string, all []*group) (unread []rules.Unread) {
	deadline := time.Now().Add(countTime)
	counting, cancel := p.countingUntil(deadline)
	defer cancel()

	for _, g := range all {
		if !p.writesLettersTo(g, topic) {
			continue
		}

		count := rules.LetterCount{Topic: topic, Letters: -1}
		if p.may(onGroup(acl.Describe, rules.RedriveGroup(topic))) {
			counted, err := counting.countLetters(topic, g.ID, deadline)
			if err == nil {
				count = counted
			}
		}
		unread = append(unread, rules.UnreadLetters(g.ID, count))
	}
	return unread
}

// writesLettersTo reports whether the caller can see that a topic is a group's dead-letter topic.
func (p *page) writesLettersTo(g *group, topic string) bool {
	if g.IsQueue() && !p.may(onGroup(acl.DescribeConfigs, g.ID)) {
		return false
	}
	failed, err := p.failedGroup(g)
	return err == nil && slices.Contains(failed.LetterTopics, topic)
}

// scheduleAfterDeletion says what becomes of pending records when a topic or a schedule is deleted.
func (p *page) scheduleAfterDeletion(deleted string) string {
	target, _ := protocol.ScheduleTarget(deleted)
	if !p.hasSchedule(target) {
		return ""
	}
	return rules.ScheduleAfterDeletion(target, p.countPending(target), []string{deleted})
}

// countPending returns the number of records in a topic's schedule, or -1 if that cannot be found out.
func (p *page) countPending(target string) int {
	if !p.may(onTopic(acl.Read, protocol.SchedulePrefix+target)) {
		return -1
	}
	schedule, err := p.OpenSchedule(acl.Read, target)
	if err != nil {
		return -1
	}

	pending := -1
	_ = schedule.WithPending(p.ctx, 1, func(_ []keyed.Pending, total int) error { // a failure leaves it unknown
		pending = total
		return nil
	})
	return pending
}

func unreadWarnings(all []rules.Unread) (warnings []any) {
	for _, unread := range all {
		warnings = append(warnings, warningOf(unread.String()))
	}
	return warnings
}

func warningOf(message string) notice { return notice{Tone: warn, Title: sentence(message)} }
