package stories

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// A comparison is one partition whose segment files are compared with a ledger.
type comparison struct {
	id     partitionID
	ledger *durability.Ledger
	// history is nil if a load has written the records. None of them may expire then.
	history *history
	// end is the high watermark, which each of the replicas has reached.
	end      int64
	replicas []durability.Replica
}

// compareReplicas starts the brokers that the ending has killed, waits until all replicas are complete, stops
// the cluster, and compares the segment files with the ledgers and with one another.
func (p *player) compareReplicas(ctx context.Context) error {
	for _, id := range ask(p, (*world).serving) {
		err := p.startBroker(id)
		if err != nil {
			return err
		}
	}

	comparisons := p.comparisons()
	for _, c := range comparisons {
		err := p.awaitReplicas(ctx, c)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			p.report(violation(NothingLost, "%s is incomplete after %v: %v", c.id, patience, err))
			return errAbandoned
		}
	}

	err := p.stopBrokers(ask(p, (*world).running), stage.Terminate)
	if err != nil {
		return err
	}

	for _, c := range comparisons {
		p.compare(c)
	}
	p.lookAtLoads()
	return nil
}

// comparisons returns one for each partition of the story's topics, unless the story has accepted its loss.
func (p *player) comparisons() []*comparison {
	var all []*comparison
	for _, g := range ask(p, (*world).allGroups) {
		load := p.loadOn(g.id.topic)

		p.locked(func(w *world) {
			switch {
			case load != nil && !w.excuses(load):
				all = append(all, &comparison{id: g.id, ledger: load.ledger})
			case load == nil && p.partitions[g.id.topic] > 0 && !w.mayLoseRecords(g):
				h := w.history(g.id)
				all = append(all, &comparison{id: g.id, ledger: h.ledger, history: h})
			}
		})
	}
	return all
}

// awaitReplicas waits until each replica of a partition has all records below the high watermark. An
// acknowledgement needs only a majority, so a follower that is in sync may still lack the last ones.
func (p *player) awaitReplicas(ctx context.Context, c *comparison) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	client, err := p.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()

	for {
		c.end, err = askEnd(ctx, client, c.id)
		if err == nil {
			c.replicas, err = p.completeReplicas(c.id, c.end)
		}
		if err == nil {
			return nil
		}

		// The last look must not end with the context, since its error says what is missing.
		deadline, _ := ctx.Deadline()
		if time.Until(deadline) < commandTimeout || sleep(ctx, watchInterval) != nil {
			return err
		}
	}
}

// askEnd returns the high watermark of a partition.
func askEnd(ctx context.Context, client kmsg.Requestor, id partitionID) (int64, error) {
	response, err := offsetRequest(id, highWatermark).RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	return offsetIn(response)
}

// completeReplicas returns the replicas of a partition, or an error if one of them ends below an offset. It
// leaves out those that the story has corrupted, since a broker finds that only when it reads the spot.
func (p *player) completeReplicas(id partitionID, end int64) ([]durability.Replica, error) {
	members := ask(p, func(w *world) []int {
		g := w.group(id)
		return slices.DeleteFunc(slices.Clone(g.members), func(member int) bool { return slices.Contains(g.corrupt, member) })
	})

	var complete []durability.Replica
	for _, member := range members {
		r, err := p.replicaOn(member, id)
		if err != nil {
			return nil, err
		}
		if !r.Reaches(end) {
			_, err := r.Tail()
			return nil, errors.Join(fmt.Errorf("the files of broker %d do not reach offset %d", member, end), err)
		}
		complete = append(complete, r)
	}
	return complete, nil
}

// replicaOn returns the directory that a machine has of a partition.
func (p *player) replicaOn(machine int, id partitionID) (durability.Replica, error) {
	found, err := p.replicasOn(machine, id.topic)
	if err != nil {
		return durability.Replica{}, err
	}

	found = slices.DeleteFunc(found, func(r durability.Replica) bool { return int(r.Partition) != id.partition })
	if len(found) != 1 {
		return durability.Replica{}, fmt.Errorf("broker %d has %d directories of it", machine, len(found))
	}
	return found[0], nil
}

// compare checks the replicas of a partition, whose brokers have stopped.
func (p *player) compare(c *comparison) {
	partition := int32(c.id.partition)
	if acknowledged := c.ledger.AckedEnd(partition); c.end < acknowledged {
		c.ledger.Broken(durability.NL, "%s ends at offset %d, and offset %d was acknowledged", c.id, c.end, acknowledged-1)
	}

	// A move that was under way may have taken a replica away since it was complete.
	replicas := slices.DeleteFunc(slices.Clone(c.replicas), func(r durability.Replica) bool {
		_, err := p.replicaOn(r.Node, c.id)
		return err != nil
	})
	if len(replicas) < (len(c.replicas)+1)/2 {
		c.ledger.Broken(durability.NL, "only %d of the %d replicas of %s are left", len(replicas), len(c.replicas), c.id)
	}

	// Only a power cut or a change from outside leaves a tail that may be either torn or corrupt.
	mayBeInDoubt := p.text.Has(story.PowerOff, story.Corrupt, story.Rot, story.MoveFolder)
	for _, r := range replicas {
		if r.WasDoubtful() && !mayBeInDoubt {
			c.ledger.Broken(durability.CE, "%s met an end that it could not judge, without a power cut", r)
		}
	}

	if c.history != nil {
		p.allowExpiry(c, replicas)
		p.locked(func(*world) { c.history.holdToPromises() })
	}

	// Each replica is compacted at its own pace, which leaves it with frames of its own.
	wasCompacted := slices.ContainsFunc(p.text, func(step story.Step) bool { return step.Kind == story.Compact && step.Topic == c.id.topic })
	if wasCompacted {
		for _, r := range replicas {
			c.ledger.Check(r, c.end)
		}
	} else {
		c.ledger.CheckAll(replicas, c.end)
	}

	p.logf("  compared %d replicas of %s up to offset %d", len(replicas), c.id, c.end)
	if c.history != nil {
		p.report(c.history.violations(c.id)...)
	}
}

// allowExpiry tells the ledger where the replicas begin. The rules for the start of a log judge that instead.
func (p *player) allowExpiry(c *comparison, replicas []durability.Replica) {
	for _, r := range replicas {
		begin, err := r.Begin()
		if err != nil {
			continue // The ledger's check meets the same error.
		}

		p.report(ask(p, func(w *world) []Violation { return w.moveStart(c.id, begin, time.Now()) })...)
		c.ledger.TrimAsked(r.Partition, begin)
	}
}
