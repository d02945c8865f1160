package floor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// flagName is the flag with which an operator names the brokers that are gone for good.
const flagName = "--upgrade-without"

// facts is what a registered broker knows of a cluster that is below the floor.
type facts struct {
	level, target metadata.Level
	brokers       []broker // ascending
	self, leader  metadata.NodeID
	named         []metadata.NodeID // by this broker's flag
}

// broker is what is known of one registered broker.
type broker struct {
	node      metadata.NodeID
	supports  metadata.Level // by its last registration
	up        bool
	wasUp     bool // since this broker started
	confirmed bool // the target level does not wait for it
	givenUp   bool // by a recovery of the metadata
}

// step is what a broker does next.
type step int

const (
	// wait is for as long as other brokers or the operator have to act.
	wait step = iota
	// askLeader asks the leader to finalize, which then checks every broker itself.
	askLeader
	// finalizeWithout sets the level as the leader, and confirms it for the brokers that are gone.
	finalizeWithout
)

// plan is the outcome of decide.
type plan struct {
	step    step
	without []metadata.NodeID // for finalizeWithout
	reason  string            // why the broker does not serve, and what the operator can do
}

// holdouts are the brokers that keep the floor from coming into force.
type holdouts struct {
	old    []metadata.NodeID // up, with a release that lacks the floor
	absent []metadata.NodeID // not up, and expected back
	gone   []metadata.NodeID // not up, and given up, or named and never seen
}

// decide returns the next step towards the floor.
func decide(f facts) plan {
	held := f.holdouts()

	switch {
	case len(held.old) > 0:
		return f.explain(plan{step: wait}, fmt.Sprintf("an older version runs on %s: roll through %s, beginning with this broker, or stop all brokers and start all with this version",
			tags.NameBrokers(held.old), metadata.MinRelease))

	case len(held.absent) > 0:
		return f.explain(plan{step: wait}, fmt.Sprintf("there is no response from %s: start all brokers, or, to do without what is gone for good, %s",
			tags.NameBrokers(held.absent), restartWithout(slices.Concat(held.absent, held.gone))))

	case len(held.gone) > 0 && f.leader != f.self:
		return f.explain(plan{step: wait}, fmt.Sprintf("only the leader of the metadata can do without %s, and that is broker %d: %s",
			tags.NameBrokers(held.gone), f.leader, restartWithout(held.gone)))

	case len(held.gone) > 0:
		return f.explain(plan{step: finalizeWithout, without: held.gone}, "it is being finalized without "+tags.NameBrokers(held.gone))

	case f.target < metadata.MinLevel:
		return f.explain(plan{step: askLeader}, "it is being finalized")
	}
	return f.explain(plan{step: wait}, "not all brokers have confirmed the new level yet; see their logs")
}

// holdouts sorts the brokers for which the floor waits.
func (f facts) holdouts() (held holdouts) {
	for _, b := range f.brokers {
		switch {
		case f.target >= metadata.MinLevel && b.confirmed:
			// The level no longer depends on this broker.
		case b.up && b.supports < metadata.MinLevel:
			held.old = append(held.old, b.node)
		case b.up:
			// It confirms the level by itself.
		case b.givenUp || slices.Contains(f.named, b.node) && !b.wasUp:
			held.gone = append(held.gone, b.node)
		default:
			held.absent = append(held.absent, b.node)
		}
	}
	return held
}

// explain gives a plan its reason: the levels, the cause, and what else the operator should know.
func (f facts) explain(p plan, cause string) plan {
	parts := []string{fmt.Sprintf("the cluster is at level %d, and this version serves from level %d on", f.level, metadata.MinLevel), cause}
	parts = append(parts, f.ignoredNames()...)
	if p.step == wait && f.target < metadata.MinLevel {
		parts = append(parts, "this broker can still go back to its old version")
	}

	p.reason = strings.Join(parts, "; ")
	return p
}

// ignoredNames describes the values of the flag that have no effect.
func (f facts) ignoredNames() (notes []string) {
	for _, node := range f.named {
		i := slices.IndexFunc(f.brokers, func(b broker) bool { return b.node == node })
		switch {
		case i < 0:
			notes = append(notes, fmt.Sprintf("%s %d is ignored, since no such broker is registered", flagName, node))
		case f.brokers[i].up:
			notes = append(notes, fmt.Sprintf("%s %d is ignored, since that broker runs", flagName, node))
		case f.brokers[i].wasUp:
			notes = append(notes, fmt.Sprintf("%s %d is ignored, since that broker ran after this one had started", flagName, node))
		}
	}
	return notes
}

// restartWithout says how to give up some brokers. A roll would not do: a broker that waits for the floor
// hands the lead of the metadata to one that still serves, so the flag would work only after the last restart.
func restartWithout(nodes []metadata.NodeID) string {
	var ids []string
	for _, node := range slices.Sorted(slices.Values(nodes)) {
		ids = append(ids, fmt.Sprint(node))
	}
	return "stop all brokers and start the remaining ones with this version and " + flagName + " " + strings.Join(ids, ",")
}
