package stories

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/stories/stage"
)

func (e expecter) leaders(ctx context.Context) error {
	return e.pollInTime(ctx, func() error {
		_, err := e.describeLed(ctx, e.step.Brokers, e.step.Topic)
		return err
	})
}

func (e expecter) reassigned(ctx context.Context) error {
	return e.pollInTime(ctx, func() error {
		partitions, err := e.describe(ctx, ask(e.player, (*world).responsive), e.step.Topic)
		if err != nil {
			return err
		}

		for i, partition := range partitions {
			id := partitionID{e.step.Topic, i}
			assigned := ask(e.player, func(w *world) []int { return w.group(id).assigned })
			if !sameMembers(ints(partition.Replicas), assigned) {
				return fmt.Errorf("%s has the replicas %v, not %v", id, partition.Replicas, assigned)
			}
		}
		return e.administer(ctx, e.nothingMoves)
	})
}

func (e expecter) nothingMoves(ctx context.Context, admin *kadm.Client) error {
	moves, err := admin.ListPartitionReassignments(ctx, e.partitionsOf(e.step.Topic))
	if len(moves[e.step.Topic]) > 0 {
		return fmt.Errorf("%d partitions still move", len(moves[e.step.Topic]))
	}
	return err
}

// inSync reads the files. The metadata would not do, since it lists a replica as in sync for a while after
// that has begun to lag.
func (e expecter) inSync(ctx context.Context) error {
	ends, err := e.awaitEnds(ctx, e.step.Topic)
	if err != nil {
		return err
	}

	return e.pollInTime(ctx, func() error {
		partitions, err := e.describe(ctx, ask(e.player, (*world).responsive), e.step.Topic)
		if err != nil {
			return err
		}
		replicas, err := e.replicasOnAll(ask(e.player, (*world).serving))
		if err != nil {
			return err
		}

		holders := make([][]int, len(partitions))
		for _, replica := range replicas {
			if !replica.Reaches(ends[replica.Partition]) {
				return fmt.Errorf("%s does not reach offset %d", replica, ends[replica.Partition])
			}
			holders[replica.Partition] = append(holders[replica.Partition], replica.Node)
		}

		for i, partition := range partitions {
			if !sameMembers(holders[i], ints(partition.Replicas)) {
				return fmt.Errorf("partition %d has the replicas %v, and files on %v", i, partition.Replicas, holders[i])
			}
		}
		return nil
	})
}

// replicasOnAll returns the replicas of the step's topic on some machines, which need not have any.
func (e expecter) replicasOnAll(ids []int) ([]durability.Replica, error) {
	var all []durability.Replica
	for _, id := range ids {
		replicas, err := e.replicasOn(id, e.step.Topic)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		all = append(all, replicas...)
	}

	if len(all) == 0 {
		return nil, fmt.Errorf("the nodes %v have no files of %s", ids, e.step.Topic)
	}
	return all, nil
}

func (e expecter) equalLogs(ctx context.Context) error {
	return e.pollInTime(ctx, func() error {
		replicas, err := e.replicasOnAll(ask(e.player, (*world).running))
		if err != nil {
			return err
		}

		tails := map[int32]durability.Tail{}
		for _, replica := range replicas {
			tail, err := replica.Tail()
			if err != nil {
				return err
			}

			other, hasOther := tails[replica.Partition]
			if hasOther && tail != other {
				return fmt.Errorf("%s ends with %+v, and another replica with %+v", replica, tail, other)
			}
			tails[replica.Partition] = tail
		}
		return nil
	})
}

func (e expecter) noteLogs(context.Context) error {
	replicas, err := e.replicasOnAll(e.step.Brokers)
	if err != nil {
		return err
	}

	e.notes.entries = map[durability.Replica]int{}
	for _, replica := range replicas {
		tail, err := replica.Tail()
		if err != nil {
			return err
		}
		e.notes.entries[replica] = tail.Frames
	}
	return nil
}

func (e expecter) moreEntries(ctx context.Context) error {
	if len(e.notes.entries) == 0 {
		return errors.New("no log was noted")
	}

	return e.inTime(ctx, func(context.Context) error {
		// A log that has grown enough is not read again, since that takes ever longer.
		for replica, before := range e.notes.entries {
			err := poll(ctx, e.deadline(), func() error {
				tail, err := replica.Tail()
				if err == nil && tail.Frames-before < e.step.Number {
					return fmt.Errorf("%s has only %d more", replica, tail.Frames-before)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// countTerms returns how many terms have begun in all partitions of a topic.
func (e expecter) countTerms(ctx context.Context, topic string) (sum int, err error) {
	partitions, err := e.awaitLeaders(ctx, topic)
	for _, partition := range partitions {
		sum += int(partition.LeaderEpoch)
	}
	return sum, err
}

func (e expecter) noteElections(ctx context.Context) (err error) {
	e.notes.countedTopic = e.step.Topic
	e.notes.terms, err = e.countTerms(ctx, e.step.Topic)
	return err
}

func (e expecter) fewElections(ctx context.Context) error {
	if e.notes.countedTopic == "" {
		return errors.New("no step has begun to count them")
	}

	terms, err := e.countTerms(ctx, e.notes.countedTopic)
	if err != nil {
		return err
	}

	elections := terms - e.notes.terms
	if elections > e.step.Number {
		return fmt.Errorf("there were %d", elections)
	}
	e.logf("  there were %d", elections)
	return nil
}

func (e expecter) someElected(context.Context) error {
	if e.elected.Load() == 0 {
		return errors.New("none was")
	}
	return nil
}

func (e expecter) quarantined(ctx context.Context) error {
	records, err := e.labeledRecords()
	if err != nil {
		return err
	}

	return e.forEach(func(id int) error {
		dump, err := e.dumpQuarantine(ctx, id)
		if err != nil {
			return err
		}

		missing := slices.IndexFunc(records, func(a acknowledgement) bool { return !strings.Contains(dump, a.name) })
		if missing >= 0 {
			return fmt.Errorf("the quarantine lacks %s", records[missing].name)
		}
		return nil
	})
}

// dumpQuarantine returns what "debug dump-log" prints for the step's topic in a machine's quarantine.
func (e expecter) dumpQuarantine(ctx context.Context, id int) (string, error) {
	files := e.stage.Files(id)
	quarantine := filepath.Join(e.stage.Addresses(id).DataDir, "quarantine")
	dirs, err := files.List(quarantine)
	if err != nil {
		return "", err
	}

	var dump strings.Builder
	for _, dir := range dirs {
		if !strings.HasPrefix(dir, e.step.Topic+"-") {
			continue
		}

		for _, path := range stage.SegmentsIn(files, filepath.Join(quarantine, dir)) {
			printed, err := e.runOn(ctx, id, "debug", "dump-log", path, "--records")
			if err != nil {
				return "", err
			}
			dump.WriteString(printed)
		}
	}
	return dump.String(), nil
}
