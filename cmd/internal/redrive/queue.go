package redrive

import (
	"context"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/server/deadletter"
)

// A plan asks the brokers about so many letters or bytes at a time.
const checkLetters, checkBytes = 1000, 8 << 20

// toQueue reports whether the job gives its records to a queue alone.
func (j *Job) toQueue() bool { return j.Failed != nil && j.Failed.Queue }

func (j *Job) queue() deadletter.Queue {
	q := deadletter.Queue{Group: j.Failed.Name, Brokers: ops.KgoTransport(j.client.Kgo()), Patience: j.Timeout}
	if j.CopyMissing {
		q.Copy = func(ctx context.Context, letter *client.Record) (*client.Record, error) {
			record, _, err := j.route(ctx, letter)
			return record, err
		}
	}
	return q
}

// queueCheck finds out, in batches, which of a plan's letters have lost their originals.
type queueCheck struct {
	job   *Job
	batch []*client.Record
	bytes int
	found deadletter.Check
}

func (c *queueCheck) add(ctx context.Context, letter *client.Record) error {
	c.batch = append(c.batch, letter)
	c.bytes += size(letter)

	if len(c.batch) < checkLetters && c.bytes < checkBytes {
		return nil
	}
	return c.flush(ctx)
}

func (c *queueCheck) flush(ctx context.Context) error {
	batch := c.batch
	c.batch, c.bytes = nil, 0

	if len(batch) == 0 {
		return nil
	}
	return c.job.queue().Check(ctx, batch, &c.found)
}

// finish checks the last batch, and adds all that was found to a plan.
func (c *queueCheck) finish(ctx context.Context, plan *Plan) error {
	if err := c.flush(ctx); err != nil {
		return err
	}

	plan.Missing = c.found.Missing
	return plan.addUnroutable(c.found.Uncopyable, c.found.FirstUncopyable)
}
