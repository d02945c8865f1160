package consumergroup

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/assignor"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// A group computes its target in runs. A run copies the members under the lock, matches patterns
// and calls the assignor on a goroutine of its own, and stores the result under the lock. A group
// has one run at a time and pauses after each in proportion to its size, so members that join
// together share a few runs.

const (
	pausePerMember    = 200 * time.Microsecond
	pausePerPartition = 10 * time.Microsecond
	maxPause          = time.Second
	// maxHold is how long a request waits for a run. The member's commits wait behind it.
	maxHold = 500 * time.Millisecond
	// maxPairs bounds the subscribed topics of all members of a group together, and with that the
	// memory and time of a run.
	maxPairs = 10_000_000
)

// planner is the state of a group's runs.
type planner struct {
	busy      bool               // a run is scheduled or in progress
	timer     *coordinator.Timer // starts the scheduled run
	notBefore time.Time          // the end of the pause
	failed    bool               // the last target could not be stored
	held      []*member          // those whose requests wait for a run, in the order of arrival

	compared   bool // the target was compared with the topics of version
	version    uint64
	partitions int // in the target
	targets    int64
	viewers    uint64 // counts the changes of members' viewers
	hidden     uint64 // run.hidden of the target; not stored
}

// plan schedules a run if the group or the topics have changed. It reports whether the run has
// started at once.
func (g *Group) plan() (started bool) {
	p := &g.planner
	if p.busy || g.epoch == g.targetEpoch && p.compared && p.version == g.cfg.Topics().Version() {
		return false
	}
	p.busy = true
	start := func() { g.shard.broker.runs.Go(g.run) }
	if pause := p.notBefore.Sub(g.cfg.Now()); pause > 0 {
		p.timer = g.shard.AfterFunc(pause, start)
		return false
	}
	start()
	return true
}

// run is one run. It is called without the lock.
func (g *Group) run() {
	current := g.shard.caughtUp()
	var r *run
	// Stale topics would take partitions from members for no reason, so only a change of the group
	// goes ahead with them.
	g.locked(func() {
		if len(g.members) > 0 && (current || g.epoch > g.targetEpoch) {
			r = g.newRun()
		}
	})
	if r != nil {
		g.shard.broker.compute(r)
	}
	g.locked(func() {
		if r != nil {
			g.apply(r)
		}
		g.planner.busy = false
		g.resumeHeld()
		if len(g.members) > 0 && g.epoch > g.targetEpoch {
			g.plan()
		}
	})
}

// compute waits for the run's turn, if it has patterns, and computes it.
func (b *Broker) compute(r *run) {
	if r.patterns {
		b.patternRuns <- struct{}{}
		defer func() { <-b.patternRuns }()
	}
	began := b.cfg.Now()
	r.compute(b.ctx)
	r.took = b.cfg.Now().Sub(began)
}

// locked calls f with the shard's lock, unless the group is closed.
func (g *Group) locked(f func()) {
	if !g.shard.Relock() {
		return
	}
	defer g.shard.Unlock()
	if !g.closed {
		f()
	}
}

// run holds the input and the result of one run.
type run struct {
	topics   Topics
	epoch    int32
	stale    bool   // the group has changed, so it needs a target even for the same topics
	patterns bool   // some subscription has one
	hides    bool   // see Settings.HidesTopics
	viewers  uint64 // see planner.viewers
	assignor assignor.Func
	members  []plannedMember

	// compute updates these, and the members' targets if it sets assigned.
	matches    map[*subscription]matches
	hash       int64
	hidden     uint64 // identifies the matches that members may not describe; 0 for none
	assigned   bool
	partitions int
	tooWide    bool // see maxPairs
	took       time.Duration
}

type plannedMember struct {
	member       *member // not read without the lock
	id, instance string
	subscription *subscription
	viewer       *viewer
	target       partitionSet
}

func (g *Group) newRun() *run {
	r := &run{
		topics: g.cfg.Topics(), epoch: g.epoch, stale: g.epoch > g.targetEpoch, hash: g.topicsHash,
		hides: g.cfg.HidesTopics != nil && g.cfg.HidesTopics(), viewers: g.planner.viewers, hidden: g.planner.hidden,
		members: make([]plannedMember, 0, len(g.members)), matches: make(map[*subscription]matches, len(g.subscriptions)),
	}
	r.assignor, _ = assignor.Named(g.assignorName())
	for _, m := range g.members {
		r.members = append(r.members, plannedMember{m, m.id, m.instance, m.subscription, m.viewer, m.target})
		r.matches[m.subscription] = m.subscription.matches
		r.patterns = r.patterns || m.subscription.pattern.re != nil
	}
	return r
}

// assignorName returns the assignor that most members ask for. In a tie the later name wins.
func (g *Group) assignorName() string {
	votes := map[string]int{}
	for _, m := range g.members {
		votes[m.assignor]++
	}
	best, most := assignor.Default, 1
	for _, name := range assignor.Names() {
		if votes[name] >= most {
			best, most = name, votes[name]
		}
	}
	return best
}

// resolve returns the topics of each subscription, and their partition counts.
func (r *run) resolve(ctx context.Context) (subscribed map[*subscription][]segment.TopicID, counts map[segment.TopicID]int32) {
	subscribed, counts = make(map[*subscription][]segment.TopicID, len(r.matches)), map[segment.TopicID]int32{}
	pairs := 0
	for _, m := range r.members {
		s := m.subscription
		ids, resolved := subscribed[s]
		if !resolved {
			r.matches[s] = s.pattern.match(ctx, r.topics, r.matches[s])
			for _, name := range sortedNames(slices.Concat(s.names, r.matches[s].names)) {
				if t, exists := r.topics.Named(name); exists && t.Partitions > 0 {
					ids, counts[t.ID] = append(ids, t.ID), t.Partitions
				}
			}
			subscribed[s] = ids
		}
		if pairs += len(ids); pairs > maxPairs {
			r.tooWide = true
			break
		}
	}
	return subscribed, counts
}

// compute resolves the subscriptions, and calls the assignor if anything has changed.
func (r *run) compute(ctx context.Context) {
	subscribed, counts := r.resolve(ctx)
	slices.SortFunc(r.members, func(a, b plannedMember) int { return strings.Compare(a.id, b.id) })
	visible, hidden := r.hide(subscribed, counts)
	hash := hashTopics(counts)
	for _, n := range counts {
		r.partitions += int(n)
	}
	if !r.stale && hash == r.hash && hidden == r.hidden || r.tooWide || ctx.Err() != nil {
		return
	}
	members := make([]assignor.Member, len(r.members))
	for i, m := range r.members {
		members[i] = assignor.Member{
			ID: m.id, InstanceID: m.instance, Topics: visible[i], Current: maps.Collect(m.target.topics()),
		}
	}
	for i, assignment := range r.assignor(members, counts) {
		r.members[i].target = setOf(assignment)
	}
	r.hash, r.hidden, r.assigned = hash, hidden, true
}

// hashTopics returns a hash of topic ids and partition counts; 0 for no topics, as in Kafka.
func hashTopics(counts map[segment.TopicID]int32) int64 {
	if len(counts) == 0 {
		return 0
	}
	h := fnv.New64a()
	for _, id := range slices.SortedFunc(maps.Keys(counts), func(a, b segment.TopicID) int { return bytes.Compare(a[:], b[:]) }) {
		h.Write(binary.BigEndian.AppendUint32(id[:], uint32(counts[id])))
	}
	return int64(h.Sum64())
}

// apply stores the result of a run. The group may have changed meanwhile: the target is then that
// of an earlier epoch, and another run follows.
func (g *Group) apply(r *run) {
	p := &g.planner
	if len(g.members) == 0 || !r.stale && g.epoch != r.epoch { // the next epoch is taken
		return
	}
	if p.failed = !g.affordsRun(r) || r.assigned && !g.storeTarget(r); p.failed {
		p.notBefore = g.cfg.Now().Add(max(retryDelay, r.took))
		return
	}
	for s, matches := range r.matches {
		if s.members > 0 {
			g.charge(nameBytes * (len(matches.names) - len(s.matches.names)))
			s.matches = matches
		}
	}
	p.compared, p.version, p.hidden = r.viewers == p.viewers, r.topics.Version(), r.hidden
	if r.assigned {
		pause := time.Duration(len(g.members))*pausePerMember + time.Duration(r.partitions)*pausePerPartition
		p.notBefore = g.cfg.Now().Add(max(min(pause, maxPause), r.took))
	}
}

// affordsRun reports whether there is memory for the run's partitions and matches.
func (g *Group) affordsRun(r *run) bool {
	if r.tooWide {
		g.owner.Warn("a group gets no assignment: its members together subscribe to too many topics; "+
			"use narrower patterns or several groups", "members", len(r.members), "limit", maxPairs)
		return false
	}
	more := (r.partitions - g.planner.partitions) * partitionBytes
	for s, matches := range r.matches {
		more += nameBytes * (len(matches.names) - len(s.matches.names))
	}
	return g.owner.Affords(more, more/len(g.members), g.planner.partitions > 0)
}

// storeTarget makes the run's result the group's target, and reports whether that fits a write.
func (g *Group) storeTarget(r *run) bool {
	changed := slices.DeleteFunc(r.members, func(m plannedMember) bool {
		return g.members[m.member.id] != m.member || m.target.equal(m.member.target)
	})
	for _, m := range changed {
		g.put(targetType, m.member.id, encodeTarget(m.target))
	}
	if size := g.steps.Size() + g.epochRecordsSize(); size > g.cfg.MaxWriteBytes {
		g.steps.Records = nil
		g.owner.Warn("a group gets no assignment: it is too large to store; subscribe to fewer topics",
			"bytes", size, "limit", g.cfg.MaxWriteBytes, "partitions", r.partitions)
		return false
	}
	for _, m := range changed {
		m.member.target = m.target
	}
	g.chargePartitions(r.partitions)
	g.targetEpoch = r.epoch
	if !r.stale { // only the topics have changed
		g.epoch++
		g.targetEpoch = g.epoch
	}
	if !r.stale || r.hash != g.topicsHash {
		g.topicsHash = r.hash
		g.putEpoch()
	}
	g.putTargetEpoch()
	g.flush()
	g.planner.targets++
	g.shard.Logger().Info("target assignment computed", "group", g.id, "epoch", g.targetEpoch,
		"members", len(g.members), "partitions", r.partitions, "changed", len(changed))
	return true
}

// chargePartitions sets the number of partitions whose memory is charged.
func (g *Group) chargePartitions(n int) {
	g.charge((n - g.planner.partitions) * partitionBytes)
	g.planner.partitions = n
}

// heldRequest is a heartbeat or a join that waits for a run.
type heldRequest struct {
	timer  *coordinator.Timer
	finish func(*apierror.Error)
}

// afterTarget queues the records of a member's request, and calls finish when the target is as
// recent as the request: at once if it is, and after maxHold at the latest. So a member that joins
// gets its partitions in the response if they are free.
func (g *Group) afterTarget(m *member, finish func(*apierror.Error)) {
	m.resume(apierror.New(kerr.CoordinatorLoadInProgress, "the member has sent another request"))
	g.touch(m)
	if started := g.plan(); !started && !g.awaitsTarget(m) {
		finish(nil)
		return
	}
	g.flush()
	m.held = &heldRequest{finish: finish, timer: g.shard.AfterFunc(maxHold, func() { m.resume(nil) })}
	g.planner.held = append(g.planner.held, m)
}

// awaitsTarget reports whether a target for the member's subscription is to come soon.
func (g *Group) awaitsTarget(m *member) bool {
	return m.subscribedAt > g.targetEpoch && !g.planner.failed
}

// resume finishes the member's held request, if it has one.
func (m *member) resume(failure *apierror.Error) {
	if held := m.held; held != nil {
		m.held = nil
		held.timer.Stop()
		held.finish(failure)
	}
}

// resumeHeld finishes the requests that waited for the run that has ended.
func (g *Group) resumeHeld() {
	held := g.planner.held
	g.planner.held = nil
	for _, m := range held {
		if m.held != nil && g.awaitsTarget(m) {
			g.planner.held = append(g.planner.held, m)
		} else {
			m.resume(nil)
		}
	}
}
