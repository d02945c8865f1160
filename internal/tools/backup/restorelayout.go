package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// This file decides how many replicas a restored topic gets, and which settings it inherits again.

// replicaFacts is what decides a topic's number of replicas. A number is 0 if it is not known.
type replicaFacts struct {
	saved, targetDefault int
	// minInSync is the backup's min.insync.replicas.
	minInSync   int
	sameCluster bool
}

// wantedReplicas returns how many replicas a topic is to get if the target has the brokers. 0 leaves
// that to the target.
func wantedReplicas(f replicaFacts) int {
	switch {
	case f.saved > 0 && f.sameCluster:
		return f.saved
	case f.saved > 0:
		// The other cluster's operator may ask for more.
		return max(f.saved, f.targetDefault)
	case f.minInSync > 1:
		// The point has no layout. The topic had at least so many.
		return max(f.minInSync, f.targetDefault)
	}
	return f.targetDefault
}

// keepsMinInSync reports whether the backup's min.insync.replicas suits a number of replicas. With fewer
// than before, it must not make every write depend on all of them.
func keepsMinInSync(f replicaFacts, replicas int) bool {
	if f.minInSync <= 1 || f.minInSync < replicas {
		return true
	}
	return replicas >= cmp.Or(f.saved, f.minInSync)
}

// planLayouts fills in the replicas of all topics, and says where those are not the backup's.
func (p *planner) planLayouts(ctx context.Context) error {
	var jobs []job
	for _, t := range p.plan.Topics {
		jobs = append(jobs, func(ctx context.Context) error {
			p.planLayout(ctx, t)
			return nil
		})
	}
	if err := runAll(ctx, transfer.Parallel, jobs); err != nil {
		return err
	}

	if p.options.Replicas == 0 {
		p.noteReplicas()
	}
	return nil
}

func (p *planner) planLayout(ctx context.Context, t *RestoredTopic) {
	facts := replicaFacts{saved: t.saved.Replicas, sameCluster: p.sameCluster()}
	facts.minInSync, _ = strconv.Atoi(t.saved.Settings[protocol.MinInSyncKey])

	if t.State == TopicBegun {
		there := p.target.Topics[t.Name]
		t.Replicas = there.Replicas
		p.planMinInSync(t, there.Values[protocol.MinInSyncKey] == t.saved.Settings[protocol.MinInSyncKey])
		return
	}

	// If this trial fails, the topic gets no defaults, and the check of the whole plan tells why.
	inherited := p.inheritedKeys(t)
	defaults, _ := p.tryCreate(ctx, t, p.options.Replicas, inherited)
	facts.targetDefault = max(int(defaults.ReplicationFactor), 0)

	t.Replicas = p.options.Replicas
	if t.Replicas == 0 {
		t.Replicas = p.possibleReplicas(ctx, t, wantedReplicas(facts), facts.targetDefault)
		t.defaultReplicas = t.Replicas == facts.targetDefault
	}
	p.planMinInSync(t, keepsMinInSync(facts, t.Replicas))

	for _, key := range inherited {
		if value, isTold := defaults.Config(key); isTold && value == t.Settings[key] {
			t.inherits = append(t.inherits, key)
		}
	}
}

// inheritedKeys returns the keys that a topic had inherited from the target itself, unless -c sets them.
func (p *planner) inheritedKeys(t *RestoredTopic) (keys []string) {
	if !p.sameCluster() || !t.saved.HasLayout() {
		return nil
	}

	for key := range t.saved.Settings {
		_, overridden := p.options.Settings[key]
		// A tiered topic gets both limits of its local retention, which programs find among its settings.
		isLocalRetention := archive.IsLocalRetention(key)
		if !overridden && !isLocalRetention && !slices.Contains(t.saved.Own, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// possibleReplicas returns the highest number up to wanted for which the target has brokers. It has them
// for its default.
func (p *planner) possibleReplicas(ctx context.Context, t *RestoredTopic, wanted, targetDefault int) int {
	replicas := wanted
	for replicas > max(targetDefault, 1) {
		_, err := p.tryCreate(ctx, t, replicas, nil)
		if !errors.Is(err, kerr.InvalidReplicationFactor) {
			break
		}
		replicas--
	}
	return replicas
}

// tryCreate asks what the target would make of a topic without some of its settings. It creates nothing.
func (p *planner) tryCreate(ctx context.Context, t *RestoredTopic, replicas int, without []string) (result ops.Created, _ error) {
	spec := ops.TopicSpec{Name: t.Name, Partitions: t.Partitions, Replicas: int16(cmp.Or(replicas, ops.BrokersDefault))}
	spec.Configs = map[string]string{protocol.ImportSourceKey: t.CopyOf}
	maps.Copy(spec.Configs, t.settingsWithout(without))

	err := p.cluster.Do(ctx, "create topic "+t.Name, func(ctx context.Context) (err error) {
		result, err = ops.Creation{ValidateOnly: true}.Create(ctx, p.cluster.Kgo(), spec)
		return cmp.Or(err, result.Err())
	})
	return result, err
}

// planMinInSync gives a topic the backup's min.insync.replicas, or says why not.
func (p *planner) planMinInSync(t *RestoredTopic, keep bool) {
	const key = protocol.MinInSyncKey
	value, isSaved := t.saved.Settings[key]
	_, overridden := p.options.Settings[key]
	if !isSaved || overridden {
		return
	}

	if keep {
		t.Settings[key] = value
		delete(t.Skipped, key)
	} else {
		delete(t.Settings, key)
		t.Skipped[key] = fmt.Sprintf("%s was meant for more replicas; a write needs a majority here", value)
	}
}

// noteReplicas names the new topics that may get fewer replicas than they had.
func (p *planner) noteReplicas() {
	var fewer, unknown []string
	for _, t := range p.plan.Topics {
		switch {
		case t.State != TopicNew:
		case !t.saved.HasLayout():
			unknown = append(unknown, t.Name)
		case t.Replicas < t.saved.Replicas:
			fewer = append(fewer, fmt.Sprintf("%s (%d of %d)", t.Name, t.Replicas, t.saved.Replicas))
		}
	}

	if len(fewer) > 0 {
		p.addNote("these topics get fewer replicas than they had, since the target has too few brokers: %s", transfer.Some(fewer))
	}
	if len(unknown) > 0 {
		p.addNote("the backup is of an earlier release, and does not say how many replicas these topics had; -r chooses: %s", transfer.Some(unknown))
	}
}
