package scrub

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/segment"
)

const (
	scrubName = "scrub.state"
	// scrubDelay leaves the disk to a broker that has just started.
	scrubDelay = 5 * time.Second
	// scrubSaveInterval bounds the work that the scrubber repeats after a kill.
	scrubSaveInterval = 10 * time.Second
	// pausesPerSecond is how often a paced reader pauses.
	pausesPerSecond = 10
)

// scrubState is the progress of a pass, which reads the replicas in the order of their groups. It
// is the body of DATA/scrub.state, of format segment.FormatScrub1:
//
//	begun       8    wall clock at the start of the pass, in milliseconds
//	done        1    1 if the pass is complete
//	topic id    16   the replica that is being read
//	partition   4
//	offset      8    the offset reached in it
type scrubState struct {
	begun  int64
	done   bool
	group  transport.GroupID
	offset segment.Offset
}

func (s scrubState) encode() []byte {
	var e segment.Encoder
	e.Uint64(uint64(s.begun))
	if s.done {
		e.Uint8(1)
	} else {
		e.Uint8(0)
	}
	raftutil.PutGroup(&e, s.group)
	e.Uint64(uint64(s.offset))
	return segment.Wrap(segment.FormatScrub1, e.Body())
}

func decodeScrubState(data []byte) (scrubState, error) {
	body, err := segment.Unwrap(segment.FormatScrub1, data)
	if err != nil {
		return scrubState{}, err
	}
	d := segment.NewDecoder(body)
	s := scrubState{begun: int64(d.Uint64()), done: d.Uint8() == 1, group: raftutil.TakeGroup(d), offset: d.Offset()}
	return s, d.Finish()
}

// scrubber reads all replicas at an interval. The logs report what it finds.
type scrubber struct {
	config   *Config
	counters *counters
}

// run makes the passes, and first resumes the one that the previous process left unfinished.
func (s *scrubber) run(ctx context.Context) {
	c, interval := s.config, s.config.Scrub.Interval
	if interval <= 0 || !awaitOpened(ctx, c) {
		return
	}
	state, known := loadState(c, scrubName, decodeScrubState)
	if now := time.Now().UnixMilli(); !known || state.begun > now { // a clock was wrong
		state = scrubState{begun: now, done: len(c.Replicas.All()) == 0}
	}
	for timeutil.Sleep(ctx, min(scrubDelay, interval)) {
		if state.done {
			if !timeutil.Sleep(ctx, min(interval, interval-time.Since(time.UnixMilli(state.begun)))) {
				return
			}
			state = scrubState{begun: time.Now().UnixMilli()}
		}
		s.pass(ctx, &state)
		saveState(c, scrubName, state.encode())
		if took := time.Since(time.UnixMilli(state.begun)); state.done && took > interval {
			c.Logger.Warn("the scrubber takes longer than its interval: raise millrace.scrub.rate", "took", took.Round(time.Second))
		}
	}
}

// pass continues from state until the pass is complete or ctx ends.
func (s *scrubber) pass(ctx context.Context, state *scrubState) {
	c := s.config
	var groups []transport.GroupID // not the replicas, which may close during a pass of days
	for _, p := range c.Replicas.All() {
		groups = append(groups, p.ID())
	}
	slices.SortFunc(groups, raftutil.CompareGroups)
	pace, saved := pacer(ctx, s.counters, c.Scrub.Rate), time.Now()
	for _, group := range groups {
		p, runs := c.Replicas.Get(group)
		if !runs || raftutil.CompareGroups(group, state.group) < 0 {
			continue
		}
		if group != state.group {
			state.group, state.offset = group, 0
		}
		err := p.Log().Scrub(state.offset, func(at segment.Offset, bytes int64) error {
			if state.offset = at; time.Since(saved) >= scrubSaveInterval {
				saveState(c, scrubName, state.encode())
				saved = time.Now()
			}
			return pace(bytes)
		})
		if ctx.Err() != nil {
			return
		}
		if err != nil && !errors.Is(err, log.ErrClosed) {
			c.Logger.Warn("the scrubber could not read a replica", "topic", p.Topic(), "partition", group.Partition, "err", err)
		}
	}
	s.ownFiles()
	state.done = true
}

// ownFiles verifies node.json, the votes and the metadata. The node runs on their copies in memory,
// so their corruption would otherwise show only at the next start, which may be that of all nodes.
func (s *scrubber) ownFiles() {
	for _, f := range s.config.AuditOwnFiles().Findings {
		switch {
		case f.Kind == segment.FindingUnfinished:
		case f.Blocked != nil:
			s.config.Logger.Warn("the scrubber could not read a file of this broker, which may be intact",
				"file", f.File, "err", f.Blocked, "hint", diskerr.Unblock(f.Blocked, s.config.Node.Dir()).String())
		default:
			s.counters.found.Add(1)
			s.config.Logger.Error("a file of this broker is damaged, and its next start may be refused: see millrace debug reset-node --help",
				"file", f.File, "what", f.Detail)
		}
	}
}

// pacer returns a function that counts the bytes read and sleeps to keep them below a rate.
func pacer(ctx context.Context, counters *counters, bytesPerSecond int64) func(bytes int64) error {
	owed := int64(0)
	return func(bytes int64) error {
		counters.scrubbed.Add(bytes)
		if owed += bytes; owed >= bytesPerSecond/pausesPerSecond {
			timeutil.Sleep(ctx, time.Duration(float64(time.Second)*float64(owed)/float64(max(1, bytesPerSecond))))
			owed = 0
		}
		return ctx.Err()
	}
}

// awaitOpened waits until the node has opened its replicas; false if ctx ends first.
func awaitOpened(ctx context.Context, c *Config) bool {
	select {
	case <-ctx.Done():
		return false
	case <-c.Opened:
		return true
	}
}
