package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// This file words the errors for topics that the target has, but not from this restore.

// explainExisting returns the error for the names that are taken on the target.
func (p *planner) explainExisting(ctx context.Context, c topicChoice) *transfer.Error {
	names, at := p.createdAgain(c.existing)
	onlyOneTopic := len(c.owners) == 1 // with its schedule, which may have outlasted it
	if len(names) == len(c.existing) || len(names) > 0 && onlyOneTopic {
		return p.explainCreatedAgain(ctx, names, at)
	}

	return transfer.Problemf("the target already has %s; nothing was changed", transfer.Some(c.existing)).
		Advise("leave a topic out with --exclude, restore it beside the other with --topics NAME --as OTHER, or delete it first, " +
			"after stopping the clients that would create it again")
}

// createdAgain returns those of the target's topics that have replaced a deleted one, and the time of a
// point that has the deleted ones.
func (p *planner) createdAgain(existing []string) (names []string, at time.Time) {
	if !p.sameCluster() || p.options.renames() {
		return nil, time.Time{}
	}

	for _, name := range existing {
		before := p.pointBeforeDeletion(name)
		if at.IsZero() {
			at = before
		}
		if !before.IsZero() && before.Equal(at) {
			names = append(names, name)
		}
	}
	return names, at
}

// pointBeforeDeletion returns the time of a point with an earlier topic of a name that the target has,
// or zero.
func (p *planner) pointBeforeDeletion(name string) time.Time {
	isEarlier := func(t archive.Topic) bool { return t.Name == name && !t.HasID(p.target.Topics[name].ID) }
	if slices.ContainsFunc(p.snapshot.Topics, isEarlier) {
		return p.snapshot.Time
	}

	// The point already has the new topic.
	for _, d := range slices.Backward(p.snapshot.Deleted) {
		if d.Topic == name {
			return d.Time
		}
	}
	return time.Time{}
}

// explainCreatedAgain says what the new topics hold, and how to get the deleted ones back.
func (p *planner) explainCreatedAgain(ctx context.Context, names []string, at time.Time) *transfer.Error {
	var partitions []partition
	for _, name := range names {
		partitions = append(partitions, partitionsOfTopic(name, p.target.Topics[name].Partitions)...)
	}
	spans, err := p.cluster.Spans(ctx, partitions...)
	if err != nil {
		return transfer.AsError(err)
	}
	var records int64
	for _, span := range spans {
		records += span.End - span.Start
	}

	words := wordsForOne
	if len(names) > 1 {
		words = wordsForSeveral
	}

	content := words.empty
	steps := []string{words.stop}
	if records > 0 {
		content = words.has + " " + plural.Count(records, "record")
		steps = append(steps, "keep the new records with: millrace backup DIRECTORY --topics "+strings.Join(names, ","))
	}
	atFlag := "--at " + at.Format(time.RFC3339Nano)
	steps = append(steps, "run: millrace topic delete "+strings.Join(names, " "), "repeat this command with "+atFlag)

	return transfer.Problemf("the target already has %s, which %s created again after a deletion, as by a client or an earlier restore; "+
		"%s, and nothing was changed", transfer.Some(names), words.was, content).
		Advise(fmt.Sprintf("%s: %s. Or %s --topics %s %s --as OTHER", words.replace, numbered(steps), words.beside, names[0], atFlag))
}

// createdAgainWords are the parts of explainCreatedAgain's error that depend on the number of topics.
type createdAgainWords struct{ was, empty, has, stop, replace, beside string }

var (
	wordsForOne = createdAgainWords{
		was:     "was",
		empty:   "it is empty",
		has:     "it has",
		stop:    "stop its clients",
		replace: "to replace it",
		beside:  "restore the deleted one beside it with",
	}
	wordsForSeveral = createdAgainWords{
		was:     "were",
		empty:   "they are empty",
		has:     "together they have",
		stop:    "stop their clients",
		replace: "to replace them",
		beside:  "restore the deleted ones beside them, one at a time, as with",
	}
)

func numbered(steps []string) string {
	var parts []string
	for i, step := range steps {
		parts = append(parts, fmt.Sprintf("(%d) %s", i+1, step))
	}
	return strings.Join(parts, "; ")
}

// identifyTopics reads the IDs of the topics once they are created. It fails for one that a client has
// created since the plan.
func (r *Restore) identifyTopics(ctx context.Context) error {
	planned := map[string]bool{}
	for _, t := range r.Topics {
		planned[t.Name] = true
	}

	var listing transfer.Listing
	err := r.cluster.Do(ctx, "find the new topics", func(ctx context.Context) (err error) {
		listing, err = r.cluster.Describe(ctx, func(name string) bool { return planned[name] }, protocol.ImportSourceKey)
		if err == nil && len(listing.Topics) < len(planned) {
			// The broker that has answered does not know all of them yet.
			return kerr.UnknownTopicOrPartition
		}
		return err
	})
	if err != nil {
		return err
	}

	for _, t := range r.Topics {
		there := listing.Topics[t.Name]
		if there.Fault != nil {
			return there.Fault
		}
		if there.Values[protocol.ImportSourceKey] != t.CopyOf {
			return transfer.Problemf("topic %s was created on the target since the plan, as by a client", t.Name).
				Advise("stop its clients, and repeat the command, which then names the next steps")
		}
		t.id = there.ID
	}
	return nil
}

// ErrTopicsDeleted means that a restore has finished, but for topics that were deleted meanwhile.
var ErrTopicsDeleted = errors.New("deleted on the target during the restore")

// dropDeleted takes the topics that were deleted meanwhile out of the restore. Others of their names
// must not get their offsets.
func (r *Restore) dropDeleted(ctx context.Context) error {
	var refs []topicRef
	for _, t := range r.Topics {
		refs = append(refs, t.ref())
	}
	deleted, err := r.deletedAmong(ctx, refs)
	if err != nil {
		return err
	}
	for _, name := range deleted {
		r.deleted.add(name)
	}

	isDeleted := func(p partition, _ int64) bool { return r.deleted.has(p.Topic) }
	maps.DeleteFunc(r.starts, isDeleted)
	maps.DeleteFunc(r.ends, isDeleted)
	r.Topics = slices.DeleteFunc(r.Topics, func(t *RestoredTopic) bool { return r.deleted.has(t.Name) })
	return nil
}

// checkNoneDeleted returns the error for the topics that dropDeleted has taken out.
func (r *Restore) checkNoneDeleted() error {
	names := r.deleted.sorted()
	if len(names) == 0 {
		return nil
	}

	remedy := "to restore these too, repeat the command with --topics " + strings.Join(names, ",")
	if r.options.renames() {
		remedy = "repeat the command to begin anew"
	}
	return transfer.Problemf("%s: %w; all else is restored", transfer.Some(names), ErrTopicsDeleted).Advise(remedy)
}
