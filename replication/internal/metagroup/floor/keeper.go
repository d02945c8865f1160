package floor

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// retryPause is the longest time between two looks at a cluster that is below the floor.
const retryPause = 250 * time.Millisecond

// needsMajority is the reason of a broker that has the flag, and knows no leader.
const needsMajority = flagName + " needs a majority of the metadata's voters: start them, or, if a majority is gone for good, " +
	"see millrace debug recover-metadata --help"

// gonePrefix begins the registered version of a disk that a recovery of the metadata has given up.
const gonePrefix = "gone: "

// MarkGone returns the version with which a recovery registers the placeholder of a broker that it gives
// up, so that the floor does not wait for that broker. Earlier releases store the text without reading it.
func MarkGone(version string) string {
	return gonePrefix + strings.TrimPrefix(version, gonePrefix)
}

// Config connects a Keeper with the metadata group. All fields but Without are required.
type Config struct {
	// Node is this broker, and Supports the highest level that it announces.
	Node     metadata.NodeID
	Supports metadata.Level
	// Without are the brokers that the operator has named as gone for good.
	Without []metadata.NodeID

	// View returns the metadata, and Watch signals its changes and those of the leader.
	View  func() *metadata.View
	Watch func(chan<- struct{}) (cancel func())
	// Registered reports whether a view has this process. Any other view may be arbitrarily old.
	Registered func(*metadata.View) bool
	// Leader returns the leader of the metadata group, if that is connected.
	Leader func() (metadata.NodeID, bool)
	// Connected reports whether a broker is connected. Answers dials it, which takes longer.
	Connected func(*metadata.Broker) bool
	Answers   func(context.Context, *metadata.Broker) bool

	// Commit has the leader apply a command. Of SetLevel, the leader checks every broker itself.
	Commit func(context.Context, metadata.Command) error
	// FinalizeWithout sets [metadata.MinLevel] as the leader, and confirms the level for some brokers. It can be repeated.
	FinalizeWithout func(context.Context, []metadata.NodeID) error

	Logger *slog.Logger
}

// Keeper says whether a broker may serve, and raises a cluster that is below the floor. All methods may be
// called concurrently.
type Keeper struct {
	config Config
	reason atomic.Pointer[string] // see Reason
	// wasUp has the brokers that Run has seen, so that one that only pauses is not taken for gone.
	wasUp map[metadata.NodeID]bool
}

// NewKeeper returns a Keeper, which changes nothing before Run.
func NewKeeper(config Config) *Keeper {
	return &Keeper{config: config, wasUp: map[metadata.NodeID]bool{}}
}

// Level returns the level from which this broker serves. That is [metadata.MinLevel], unless a test lets
// the broker stand in for a release that lacks it.
func (k *Keeper) Level() metadata.Level { return min(metadata.MinLevel, k.config.Supports) }

// Reached reports whether a view is at the floor or above. Levels never fall, so a view that lags errs on
// the safe side.
func (k *Keeper) Reached(view *metadata.View) bool { return view.Level() >= k.Level() }

// Reason says in one line why the cluster is below the floor, and what the operator can do. It is empty
// unless this broker knows that the cluster is, or the operator has said so with the flag.
func (k *Keeper) Reason() string {
	if k.Reached(k.config.View()) {
		return ""
	}

	if _, hasLeader := k.config.Leader(); !hasLeader && len(k.config.Without) > 0 {
		return needsMajority
	}
	if reason := k.reason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// Run works until the cluster has reached the floor, or ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	c := &k.config
	changed := make(chan struct{}, 1)
	defer c.Watch(changed)()

	var waitedAt metadata.Level
	for view := c.View(); !k.Reached(view); view = c.View() {
		// The leader of a bootstrap sets the level by itself, and may choose a higher one.
		isOurs := k.Level() == metadata.MinLevel && c.Registered(view) && view.Founders() == 0
		if isOurs {
			waitedAt = view.Level()
			k.advance(ctx, view)
		}

		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(retryPause):
		}
	}

	if waitedAt != 0 {
		c.Logger.Info(fmt.Sprintf("the cluster was finalized from level %d to level %d, from which this version serves; brokers can go back to %s, but no further",
			waitedAt, metadata.MinLevel, metadata.MinRelease))
	}
	if len(c.Without) > 0 {
		c.Logger.Warn(fmt.Sprintf("the cluster has level %d: remove %s, which a later upgrade would apply again", metadata.MinLevel, flagName))
	}
}

// advance takes the next step, if one is due.
func (k *Keeper) advance(ctx context.Context, view *metadata.View) {
	c := &k.config
	leader, known := c.Leader()
	if !known {
		// The metadata group says what it lacks.
		k.reason.Store(nil)
		return
	}

	f := k.collect(ctx, view, leader)
	next := decide(f)
	k.reason.Store(&next.reason)

	if next.step == wait {
		return
	}

	if err := k.finalize(ctx, view, next); err != nil {
		k.reason.Store(new(fmt.Sprintf("%s (the last attempt failed: %v)", next.reason, err)))
		return
	}
	if next.step == finalizeWithout || len(f.ignoredNames()) > 0 {
		c.Logger.Warn(next.reason)
	}
}

// finalize lifts the seals that the floor would make binding, and then raises the level.
func (k *Keeper) finalize(ctx context.Context, view *metadata.View, next plan) error {
	c := &k.config
	for _, t := range doubtfulSeals(view) {
		if err := c.Commit(ctx, t.LiftFence()); err != nil {
			return err
		}
		c.Logger.Warn("a deletion was interrupted, so the topic stays and takes writes again", "topic", t.Name)
	}

	if next.step == finalizeWithout {
		return c.FinalizeWithout(ctx, next.without)
	}
	return c.Commit(ctx, &metadata.SetLevel{Level: metadata.MinLevel})
}

// collect returns the facts for decide.
func (k *Keeper) collect(ctx context.Context, view *metadata.View, leader metadata.NodeID) facts {
	c := &k.config
	f := facts{level: view.Level(), target: view.TargetLevel(), self: c.Node, leader: leader, named: c.Without}

	for b := range view.Brokers() {
		// A broker that runs may not have connected yet, and must not be taken for gone.
		up := c.Connected(b) || slices.Contains(c.Without, b.Node) && c.Answers(ctx, b)
		k.wasUp[b.Node] = k.wasUp[b.Node] || up

		_, supports := metadata.SplitVersion(b.Version)
		f.brokers = append(f.brokers, broker{
			node: b.Node, supports: supports, up: up, wasUp: k.wasUp[b.Node],
			confirmed: view.Confirmed(b), givenUp: strings.HasPrefix(b.Version, gonePrefix),
		})
	}
	return f
}
