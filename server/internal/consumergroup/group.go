package consumergroup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// Owner is the part of a group that both kinds share. Its methods are called with the shard's lock
// held.
type Owner interface {
	// Affords reports whether there is memory for more bytes, of a member that takes size bytes.
	// known says that the member is in the group already.
	Affords(more, size int, known bool) bool
	// Charge counts bytes of memory, or releases them if negative.
	Charge(bytes int)
	// Warn logs a constant message about the group, at a limited rate.
	Warn(message string, args ...any)
	// Emptied reports that the last member has left.
	Emptied()
	// Downgraded reports that the Group is closed, and that the record of a classic group with this
	// value is queued. generations has the generation that each member knows.
	Downgraded(value kmsg.GroupMetadataValue, generations map[string]int32)
}

// firstEpoch is the epoch of a group that has had no member, as in Kafka. It is not 0, which in a
// heartbeat means "join".
const firstEpoch = 1

// Group is one consumer group. All its methods need the lock of its shard.
type Group struct {
	shard *Shard
	cfg   *Config
	owner Owner
	id    string

	epoch       int32
	topicsHash  int64 // of the subscribed topics that the target was computed for
	targetEpoch int32 // the group epoch that the target was computed for
	planner     planner

	members       map[string]*member
	static        map[string]*member       // by instance id
	subscriptions map[string]*subscription // by key
	holders       map[partition]*member    // of assigned partitions, and those being revoked
	classic       int                      // members that use the classic protocol
	protocols     map[string]int           // how many of those offer each protocol

	charged int // bytes of memory, see Owner.Charge
	stored  int // bytes of the members' records, see Config.MaxStateBytes

	steps  coordinator.Steps
	closed bool
}

// NewGroup returns a group without members. It writes nothing before it accepts a heartbeat; then
// the same write removes the record of a classic group, if replaces is set.
func (s *Shard) NewGroup(id string, owner Owner, replaces bool) *Group {
	g := s.newGroup(id, owner)
	if replaces {
		g.put(classicType, "", nil)
	}
	g.putEpoch()
	g.putTargetEpoch()
	return g
}

func (s *Shard) newGroup(id string, owner Owner) *Group {
	return &Group{
		shard: s, cfg: &s.broker.cfg, owner: owner, id: id, epoch: firstEpoch, targetEpoch: firstEpoch,
		members: map[string]*member{}, subscriptions: map[string]*subscription{}, holders: map[partition]*member{},
	}
}

// Len returns the number of members.
func (g *Group) Len() int { return len(g.members) }

// Rebalances returns the number of targets that were computed since the group was loaded.
func (g *Group) Rebalances() int64 { return g.planner.targets }

// Close stops the group's timers, releases its memory, and fails the requests that wait for a
// target with code. It writes nothing.
func (g *Group) Close(code int16) {
	if g.closed {
		return
	}
	g.closed = true
	g.planner.timer.Stop()
	for _, m := range g.members {
		m.stop(&apierror.Error{Code: code})
	}
	g.shard.broker.members.Add(-int64(len(g.members)))
	g.charge(-g.charged)
}

// Dissolve queues tombstones for the records of a group without members, and closes it.
func (g *Group) Dissolve() {
	g.put(targetEpochType, "", nil)
	g.put(epochType, "", nil)
	g.flush()
	g.Close(kerr.UnknownMemberID.Code)
}

func (g *Group) charge(bytes int) {
	g.charged += bytes
	g.owner.Charge(bytes)
}

// ordered returns the members in the order of their ids.
func (g *Group) ordered() []*member {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *member) int { return strings.Compare(a.id, b.id) })
}

// raiseEpoch makes the target stale.
func (g *Group) raiseEpoch() {
	g.epoch++
	g.putEpoch()
}

func (g *Group) flush() { g.steps.Flush(g.shard.Shard) }

// afterDurable calls respond once all that the group has queued is durable, or with the failure
// that makes the shard drop its state.
func (g *Group) afterDurable(respond func(*apierror.Error)) {
	g.steps.AfterDurable(g.shard.Shard, func(err error) {
		switch {
		case err == nil:
			respond(nil)
		case errors.Is(err, coordinator.ErrNotCoordinator):
			respond(apierror.New(kerr.NotCoordinator, ""))
		default:
			respond(apierror.New(kerr.CoordinatorNotAvailable, "the group's state could not be stored; try again"))
		}
	})
}

func failf(code *kerr.Error, format string, args ...any) *apierror.Error {
	return apierror.New(code, fmt.Sprintf(format, args...))
}

// errQueueFull has the one code on which a client waits and keeps its coordinator.
var errQueueFull = apierror.New(kerr.CoordinatorLoadInProgress, "too many writes of the coordinator are waiting; try again")
