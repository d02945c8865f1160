package cleanup

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/health/clock"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// What groups do about members that are short of space; package diskspace defines the levels.
//
// A trim follows records in the log, so a majority must be able to store every record that a leader
// has accepted. Therefore nodes tell each other when they are low, a leader rejects records unless
// a majority has room, and followers use their reserve for the records in flight. A node that is
// low alone delays no other: at half of its reserve it stops storing records and keeps its vote.
// None of this affects safety, because a leader rejects a batch before raft has seen it.
//
// A follower that stores no records never reaches the trims that follow them. So it asks its
// leaders where their logs start, which only committed trims have moved, and deletes what it has
// applied below that. It cannot be elected before it holds those trims.
//
// That leaves its active segment. Once the leader's log starts after the end of the follower's, the
// follower receives a snapshot. If the snapshot does not fit beside the old log, the follower first
// installs the empty snapshot at the leader's base, which replaces the old log like any other.

// SpaceConfig is what SpaceMonitor needs of its node.
type SpaceConfig struct {
	Replicas  Replicas
	Space     *diskspace.Tracker
	Retention *Retention
	Cleaner   *Cleaner
	Clock     *clock.Clock
	// DataDir is named in log lines.
	DataDir string
	// Leader returns a partition's leader, if one is known and connected.
	Leader func(transport.GroupID) (metadata.NodeID, bool)
	// Announce tells a replica's peers that it is up, which makes its leader resend entries.
	Announce func(*replica.Replica)
	// OnLow and OnRoom are called when the volume reaches its reserve, and when it has room again.
	// They must not block.
	OnLow, OnRoom func()
	Logger        *slog.Logger
}

// SpaceMonitor measures the volume, and frees space while it is full.
type SpaceMonitor struct {
	config   SpaceConfig
	surveyed time.Time // when measure last looked at what takes the room
}

// NewSpaceMonitor returns a node's monitor.
func NewSpaceMonitor(config SpaceConfig) *SpaceMonitor { return &SpaceMonitor{config: config} }

// Run works until ctx ends. A node without a reserve does not call it.
func (m *SpaceMonitor) Run(ctx context.Context) {
	var freeing sync.WaitGroup
	defer freeing.Wait()
	freeing.Go(func() { m.free(ctx) }) // it waits for disks and peers, which measure must not
	m.measure(ctx)
}

// measure checks the volume at an interval, and responds to a change of its level.
func (m *SpaceMonitor) measure(ctx context.Context) {
	c := &m.config
	tick := time.NewTicker(diskspace.Interval)
	defer tick.Stop()
	for wasLow, lacked := false, false; ; {
		usage := c.Space.Refresh()
		lacks := usage.Lacks > 0
		isStale := time.Since(m.surveyed) >= surveyInterval
		if usage.Short && (isStale || usage.Low != wasLow || lacks != lacked) {
			m.survey()
			usage.Advice = c.Space.Last().Advice
		}

		if lacks && !lacked {
			c.Logger.Warn("a replica cannot catch up, because its snapshot does not fit on the data volume", "dir", c.DataDir, "bytes", usage.Lacks, "advice", usage.Advice)
		}
		lacked = lacks

		switch {
		case usage.Low && !wasLow && usage.Refusal != "":
			c.Logger.Warn("the data volume shows free space but refuses writes, and records are refused", "dir", c.DataDir, "err", usage.Refusal, "advice", usage.Advice)
			c.OnLow()
		case usage.Low && !wasLow:
			c.Logger.Warn("the data volume is down to its reserve, and records are refused", "dir", c.DataDir, "free", usage.Free, "reserve", usage.Reserve, "advice", usage.Advice)
			c.OnLow()
		case !usage.Low && wasLow:
			c.Logger.Info("the data volume has room again, and records are taken", "dir", c.DataDir, "free", usage.Free, "reserve", usage.Reserve)
			c.OnRoom()
		}
		wasLow = usage.Low
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-c.Space.Changed():
			m.queueDeletions()
			for _, p := range c.Replicas.All() {
				m.resume(p)
			}
		}
	}
}

// surveyInterval is how often a node that is short of space looks at what takes the room.
const surveyInterval = 5 * time.Second

// survey renews the advice on how to free space.
func (m *SpaceMonitor) survey() {
	_, pause, _ := m.config.Clock.Watched()

	sizes := map[string]diskspace.TopicSize{}
	for _, p := range m.config.Replicas.All() {
		size := p.TopicSize()
		if pause > 0 && size.Remedy == diskspace.ShortenTopic {
			size.Remedy = diskspace.LimitTopicSize
		}
		size.Bytes += sizes[size.Name].Bytes
		sizes[size.Name] = size
	}

	m.config.Space.Survey(slices.Collect(maps.Values(sizes)), dataDirLayout)
	m.surveyed = time.Now()
}

// resume has the leader of a replica that has rejected entries send them again.
func (m *SpaceMonitor) resume(p *replica.Replica) {
	if p.ClearStarved() {
		m.config.Announce(p)
	}
}

// free maintains the spare file and the segment sizes, and deletes what it may while a volume is
// short of space.
func (m *SpaceMonitor) free(ctx context.Context) {
	c := &m.config
	tick := time.NewTicker(diskspace.Interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		c.Space.Probe()
		c.Space.KeepSpare(c.Replicas.Len())
		m.fitSegments()
		m.queueDeletions()
		syncutil.Signal(c.Retention.wake) // it retries the deletions that had no space
		if c.Space.Level() == diskspace.Full {
			m.followLeaders(ctx)
		}
	}
}

// fitSegments resizes the replicas' segments if their shares of the volumes have changed.
func (m *SpaceMonitor) fitSegments() {
	c := &m.config
	c.Space.Shares.SetVolume(c.Space.Node(), c.Space.Last().Total)
	if !c.Space.Shares.Divide(c.Replicas.Len()) {
		return
	}
	for _, p := range c.Replicas.All() {
		p.ResizeSegments()
	}
}

// queueDeletions has retention and compaction delete all that they may, wherever a volume needs the
// space.
func (m *SpaceMonitor) queueDeletions() {
	c := &m.config
	short := c.Space.Last().Short
	if short {
		syncutil.Signal(c.Cleaner.wake)
	}
	if !short && !c.Space.AnyLow() {
		return
	}

	for _, p := range c.Replicas.All() {
		if !p.Reclaimed() {
			c.Retention.Reclaim(p)
		}
		if p.AnyMemberLow() {
			c.Retention.CheckSoon(p)
		}
	}
}

// followLeaders deletes from the starved replicas what their leaders have deleted.
func (m *SpaceMonitor) followLeaders(ctx context.Context) {
	byLeader := map[metadata.NodeID][]*replica.Replica{}
	for _, p := range m.config.Replicas.All() {
		if leader, known := m.config.Leader(p.ID()); known && p.Starved() {
			byLeader[leader] = append(byLeader[leader], p)
		}
	}
	for leader, all := range byLeader {
		for some := range slices.Chunk(all, replica.MaxLogStarts) {
			for _, start := range replica.FetchLogStarts(ctx, leader, some...) {
				m.truncatePrefix(start)
			}
		}
	}
}

// truncatePrefix deletes what a replica has applied below its leader's log start.
func (m *SpaceMonitor) truncatePrefix(s replica.LogStart) {
	p, ok := m.config.Replicas.Get(s.Group)
	if !ok || p.Options().Identity.Incarnation != s.Replica {
		return
	}
	m.config.Space.MakeRoom(0)
	if err := p.Log().TrimAhead(segment.Trim{Start: s.Start, Through: s.Base}); diskerr.Fatal(err) {
		p.Fatal(err)
		return
	}
	m.config.Retention.Reclaim(p)
	if s.Base > p.Log().LastIndex() {
		m.resume(p) // the leader then finds that it has to send a snapshot
	}
}

// HandleLogStart serves transport.MethodLogStart: it tells a follower where the logs start that
// this node leads.
func (m *SpaceMonitor) HandleLogStart(r *transport.Request) {
	asked, err := replica.DecodeLogStarts(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	var known []replica.LogStart
	for _, s := range asked {
		p, ok := m.config.Replicas.Get(s.Group)
		if !ok || !p.Leadership().Ready || !slices.Contains(raftutil.ServerIDs(p.Assignment()), raftgroup.ServerID(r.Peer.Node, s.Replica)) {
			continue
		}
		l := p.Log()
		s.Base, s.Start = l.FirstIndex()-1, l.StartOffset()
		if info, err := l.Info(s.Base); err == nil && s.Base > 0 {
			s.BaseTerm = info.Term
			known = append(known, s)
		}
	}
	r.Reply(replica.EncodeLogStarts(known))
}
