package applying

import (
	"context"

	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/rules"
)

// waitingLetters counts a queue's dead letters that wait for a redrive, as far as the caller can.
func (r Run) waitingLetters(ctx context.Context, queue string) []rules.LetterCount {
	ctx, cancel := context.WithTimeout(ctx, r.Cluster.Timeout)
	defer cancel()
	return probe.QueueLetters(ctx, r.App, r.Cluster.Client, queue)
}

// noteLettersOfDeletions tells of the dead letters of the queues that a plan deletes.
func (r Run) noteLettersOfDeletions(ctx context.Context, p *plan.Plan) {
	for _, change := range p.Changes {
		if deletion, ok := change.Operation.(plan.DeleteQueue); ok {
			probe.NoteLettersBeforeDeletion(r.App, deletion.Group, r.waitingLetters(ctx, deletion.Group))
		}
	}
}

// queueLetters are the dead letters of one queue.
type queueLetters struct {
	queue   string
	waiting []rules.LetterCount
}

// lettersOfChangedQueues counts the dead letters of the queues whose dead-letter topic a plan may change.
func (r Run) lettersOfChangedQueues(ctx context.Context, p *plan.Plan) (all []queueLetters) {
	for _, change := range p.Changes {
		configure, ok := change.Operation.(plan.ConfigureQueue)
		if !ok || !configure.MayChangeDeadLetter() {
			continue
		}

		if waiting := r.waitingLetters(ctx, configure.Group); len(waiting) > 0 {
			all = append(all, queueLetters{queue: configure.Group, waiting: waiting})
		}
	}
	return all
}

// noteLettersLeft tells of those dead letters whose topic is no longer that of their queue.
func (r Run) noteLettersLeft(ctx context.Context, before []queueLetters) {
	for _, letters := range before {
		topic, err := r.Cluster.DeadLetterTopic(ctx, letters.queue)
		if err != nil {
			// Only a note would have come of it.
			continue
		}
		probe.NoteLettersLeft(r.App, letters.queue, letters.waiting, topic)
	}
}
