package console

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/server/admin"
)

// drainWait is how long a drain may wait, which leaves the page time to say how far it has come.
const drainWait = 20 * time.Second

func drain(p *page) (*change, error) {
	return p.brokerChange("Drain", p.planDrain)
}

func (p *page) planDrain(id int32) (*plan, error) {
	dryRun := admin.DrainOptions{DryRun: true}
	status, err := p.admin().Drain(p.ctx, id, dryRun)
	if err != nil {
		return nil, err
	}

	outcome := status.Outcome(id, dryRun)
	n := notice{Tone: neutral, Title: sentence(outcome.State), Text: "It keeps its replicas."}
	if !status.SafeToStop {
		n.Tone = warn
		n.Text = sentences(outcome.Advice)
	}

	planned := &plan{preview: append([]any{n}, partitionsThatNeedIt(status)...), command: command("cluster", "drain", id)}
	planned.apply = func() error { return p.applyDrain(id, planned) }
	return planned, nil
}

// applyDrain drains a broker, and gives the plan the outcome that "cluster drain" would print.
func (p *page) applyDrain(id int32, planned *plan) error {
	ctx, cancel := context.WithTimeout(p.ctx, drainWait)
	defer cancel()

	status, err := p.admin().Drain(ctx, id, admin.DrainOptions{})
	if err != nil && !errors.As(err, new(*admin.IncompleteError)) {
		return err
	}

	outcome := status.Outcome(id, admin.DrainOptions{})
	planned.done = sentence(outcome.State)
	if outcome.Complete {
		planned.done += ". " + sentences(outcome.Advice)
	} else {
		planned.caveats = []string{sentences(outcome.Advice)}
	}

	p.add(partitionsThatNeedIt(status)...)
	return nil
}

// partitionsThatNeedIt returns the table of those that take no writes without the broker, if there are any.
func partitionsThatNeedIt(status admin.DrainStatus) []any {
	if len(status.NoQuorum) == 0 {
		return nil
	}

	t := newTable("Partitions that need this broker", "Topic", ">Partition", "Replicas", "In sync")
	shown := status.NoQuorum[:min(len(status.NoQuorum), rowsOfPage)]
	if len(shown) < len(status.NoQuorum) {
		t.Note = fmt.Sprintf("These are the first %d of %s.", len(shown), count(len(status.NoQuorum)))
	}
	for _, q := range shown {
		t.add(named(q.Topic, to("topic", "topic", q.Topic)), q.Partition, joined(q.Replicas), joined(q.ISR))
	}
	return []any{t}
}

func undrain(p *page) (*change, error) {
	return p.brokerChange("Undrain", func(id int32) (*plan, error) {
		planned := &plan{
			preview: []any{notice{Tone: neutral, Title: "It will lead partitions and get new replicas again"}},
			command: command("cluster", "undrain", id),
			done:    fmt.Sprintf("Broker %d is no longer drained", id),
		}
		if !p.config.ReturnsLeadership {
			planned.caveats = []string{"auto.leader.rebalance.enable is false; to give it its partitions back, run: millrace cluster leaders --elect preferred"}
		}

		planned.apply = func() error {
			wasDrained, err := p.admin().Undrain(p.ctx, id, admin.DrainOptions{})
			if !wasDrained {
				planned.done = fmt.Sprintf("Broker %d was not drained", id)
				planned.caveats = nil
			}
			return err
		}
		return planned, nil
	})
}
