package host

import (
	"cmp"
	"errors"
	"maps"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Each replica compacts its own log, at its own time, so replicas differ in bytes and in which
// old records they still have. Why none of them ever has a key that its log says is deleted:
//
//   - A log drops a tombstone only after it has durably dropped all earlier records of the key.
//   - Entries are sent as they were appended or not at all: a compacted segment has none. So a
//     replica that follows gets every tombstone, from whichever leader.
//   - One that needs an entry which is compacted is seeded. That replaces all that it has by the
//     segments of one replica as they were at one moment; what an earlier copy has left is kept
//     only where it is the same bytes.
//
// None of that rests on a clock, or on the clean horizon. The horizon spares those who are there
// from being seeded: the leader moves it to what every member holds, and leaves out only those
// that are silent for longer than delete.retention.ms.

// Cleaner says how a node compacts; zero values stand for the defaults.
type Cleaner struct {
	// Interval is the pause between two looks at all compacted partitions; 15 seconds.
	Interval time.Duration
	// Horizons is the least time between two horizons that a replica proposes; a minute.
	Horizons time.Duration
	// Rate bounds what is read and written together, in bytes a second; 128 MiB.
	Rate int64
	// MapBytes bounds the memory for keys, see log.Cleaning; 128 MiB.
	MapBytes int64
}

const (
	defaultCleanerInterval = 15 * time.Second
	defaultCleanerRate     = 128 << 20
	defaultCleanerMap      = 128 << 20
	defaultHorizons        = time.Minute
	// cleanerRest is for how many intervals a log is left alone after a failure.
	cleanerRest = 20
)

// errGivesSeed ends the compaction of a log that is being copied.
var errGivesSeed = errors.New("another replica is seeded from this log")

// errOtherPolicy ends a compaction whose policy has changed, or may have; see configure.go.
var errOtherPolicy = errors.New("the topic's configuration is not known to be the same")

// cleaner compacts the logs of a node, one after the other, on one goroutine.
type cleaner struct {
	host      *Host
	clock     clockWatch
	budget    *rate.Limiter
	schedules map[*replica.Replica]*cleaning
}

// cleaning is what the cleaner keeps of a partition: the times, on its monotonic clock, before
// which it proposes no horizon, and does not compact.
type cleaning struct{ propose, compact time.Duration }

func newCleaner(h *Host) *cleaner {
	return &cleaner{host: h, schedules: map[*replica.Replica]*cleaning{}, clock: newClockWatch(machineClock(), h.node.Clock()),
		budget: rate.NewLimiter(defaultCleanerRate, segment.ChunkFar)}
}

// settings are those in force.
func (c *cleaner) settings() Cleaner {
	if c.host.config.Cleaner == nil {
		return Cleaner{}
	}
	return c.host.config.Cleaner(c.host.meta.View())
}

func (c *cleaner) run() {
	changed := make(chan struct{}, 1)
	defer c.host.meta.Watch(changed)()
	for last := time.Now(); ; {
		select {
		case <-c.host.stop:
			return
		case <-changed: // the interval may be another
		case <-time.After(cmp.Or(c.settings().Interval, defaultCleanerInterval) - time.Since(last)):
			c.forgetClosed()
			c.each(c.propose) // all first: other nodes wait for it
			c.each(c.compact)
			last = time.Now()
		}
	}
}

// each does something for the replicas of compacted topics. After a jump of the wall clock it
// rests as retention does: consumers were promised time to see tombstones.
func (c *cleaner) each(do func(*replica.Replica, log.Compaction, time.Time)) {
	view := c.host.meta.View()
	for topic := range view.Topics() {
		policy := c.host.policy(view, topic).Compaction
		for i := 0; policy != nil && i < len(topic.Partitions); i++ {
			now, steady := c.clock.look()
			if !steady || c.host.context.Err() != nil {
				return
			}
			if p, here := c.host.Partition(topic.ID, int32(i)); here && p.Failed() == nil && !c.givesSeed(p.Log()) {
				do(p, *policy, now)
			}
		}
	}
}

func (c *cleaner) horizons() time.Duration {
	return cmp.Or(c.settings().Horizons, defaultHorizons)
}

// givesSeed reports whether a log was copied from lately. It stays as it is then, and so does its
// horizon: else a copy that takes longer than the time between two compactions would never end.
func (c *cleaner) givesSeed(l *log.Log) bool { return time.Since(l.LastSeedRead()) < c.horizons()/2 }

// propose moves the clean horizon where this node leads and that achieves something. It waits
// for nothing: what does not come about is proposed again.
func (c *cleaner) propose(p *replica.Replica, policy log.Compaction, now time.Time) {
	role, l := p.Leadership(), p.Log()
	if !role.Ready || c.clock.elapsed() < c.scheduleOf(p).propose {
		return
	}
	through, _ := p.HeldByAll(role.Term, func(_ raft.ServerID, silent time.Duration) bool {
		return silent > max(policy.DeleteRetention, transport.InSyncLag) // not between two heartbeats, however soon tombstones go
	})
	horizon, due := l.NextHorizon(policy, now, through)
	if !due || vfs.Room(p.Options().FS, p.Options().Dir, segment.ChunkFar) != nil {
		return
	}
	c.scheduleOf(p).propose = c.clock.elapsed() + c.horizons()
	p.ProposeHorizon(role.Term, horizon)
}

// compact does what is due in one log. Damage that it meets, the log reports itself.
func (c *cleaner) compact(p *replica.Replica, policy log.Compaction, now time.Time) {
	h, l, begun := c.host, p.Log(), c.clock.elapsed()
	if begun < c.scheduleOf(p).compact {
		return
	}
	worked, confirmed := 0, false
	err := l.Compact(policy, log.Cleaning{Now: now, MapBytes: cmp.Or(c.settings().MapBytes, defaultCleanerMap),
		Pace: func(bytes int) error {
			worked += bytes
			if err := c.pace(l, bytes); err != nil {
				return err
			}
			// Here, and not before: only now it is known that there is work, and up to which horizon.
			if confirmed = confirmed || h.confirmPolicies(); !confirmed || !c.inForce(p, policy) {
				return errOtherPolicy
			}
			return nil
		}})
	switch {
	case errors.As(err, new(*log.FatalError)):
		h.fatal(err)
	case errors.Is(err, log.ErrClosed), errors.Is(err, errGivesSeed), errors.Is(err, errOtherPolicy), h.context.Err() != nil:
	case err != nil:
		rest := cleanerRest * cmp.Or(c.settings().Interval, defaultCleanerInterval)
		c.scheduleOf(p).compact = c.clock.elapsed() + rest
		h.logger.Warn("could not compact a log", "topic", p.Topic(), "partition", p.ID().Partition, "again_in", rest, "err", err)
	case worked > 0:
		h.logger.Debug("compacted a log", "topic", p.Topic(), "partition", p.ID().Partition, "bytes", l.Size(),
			"read_and_written", worked, "took", c.clock.elapsed()-begun)
	}
}

// inForce reports whether a partition is still to be compacted in this way, as far as known here.
func (c *cleaner) inForce(p *replica.Replica, policy log.Compaction) bool {
	view := c.host.meta.View()
	topic, ok := view.Topic(p.ID().Topic)
	if !ok {
		return false
	}
	present := c.host.policy(view, topic).Compaction
	return present != nil && *present == policy
}

// pace waits until the budget has paid for some bytes, and says why not to go on.
func (c *cleaner) pace(l *log.Log, bytes int) error {
	c.budget.SetLimit(rate.Limit(cmp.Or(c.settings().Rate, defaultCleanerRate)))
	for ; bytes > 0; bytes -= c.budget.Burst() {
		if err := c.budget.WaitN(c.host.context, min(bytes, c.budget.Burst())); err != nil {
			return err
		}
	}
	if c.givesSeed(l) {
		return errGivesSeed
	}
	return nil
}

// scheduleOf returns the schedule of a replica, a new one at the first call.
func (c *cleaner) scheduleOf(p *replica.Replica) *cleaning {
	if c.schedules[p] == nil {
		c.schedules[p] = &cleaning{}
	}
	return c.schedules[p]
}

// forgetClosed drops the schedules of replicas that no longer run.
func (c *cleaner) forgetClosed() {
	maps.DeleteFunc(c.schedules, func(p *replica.Replica, _ *cleaning) bool {
		running, _ := c.host.Partition(p.ID().Topic, p.ID().Partition)
		return running != p
	})
}
