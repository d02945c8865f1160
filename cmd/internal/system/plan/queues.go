package plan

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/rules"
)

func (p *planner) planQueue(q declared.Queue) {
	have := p.actual.Groups[q.Name]
	if have.Type == ConsumerGroup {
		p.refusals.Add(q.At, "%s is a consumer group, not a queue; choose another name", q.Name)
		return
	}

	exists := have.Type == ShareGroup || len(have.Config.own()) > 0
	if q.Absent {
		if exists {
			p.deleteQueue(q, have)
		}
		return
	}

	for _, s := range q.Config {
		if strings.HasPrefix(s.Name, "millrace.") {
			p.needsMillrace("queue", q.Entry, declared.QueueKey(s.Name))
		}
	}

	settings := p.differing(q.Config, have.Config)
	configure := ConfigureQueue{IsNew: !exists, Group: q.Name, DeadLetter: q.DeadLetter, Settings: settings}

	switch {
	case len(settings) == 0 && (exists || p.actual.Kafka):
		// Kafka stores nothing of a queue that has neither a setting nor a worker.
	case !exists:
		p.add(queuePhase, Create, "queue", q.Entry, configure, Detail{Text: strings.Join(listSettings(settings), ", ")})
	default:
		var details []Detail
		for _, s := range settings {
			details = append(details, describeSetting(declared.QueueKey(s.Name), s, have.Config))
		}
		p.add(queuePhase, Alter, "queue", q.Entry, configure, details...)
	}
}

func (p *planner) deleteQueue(q declared.Queue, have Group) {
	if have.Members > 0 {
		p.refusals.Add(q.At, "queue %s has %s, and cannot be deleted; stop the workers first", q.Name, plural.Count(have.Members, "member"))
		return
	}

	resets := settingsOf(q.Entry, have.Config.own())
	for i := range resets {
		resets[i].Absent = true
	}

	deletion := DeleteQueue{Group: q.Name, Exists: have.Type == ShareGroup, Settings: resets}
	p.add(deleteQueuePhase, Delete, "queue", q.Entry, deletion, Detail{Warning: "forgets which records are done"})
}

// MayChangeDeadLetter reports whether the change sets a key that the queue's dead-letter topic follows from.
func (c ConfigureQueue) MayChangeDeadLetter() bool {
	return slices.ContainsFunc(c.Settings, func(s declared.Setting) bool { return rules.DecidesLetterTopic(s.Name) })
}
