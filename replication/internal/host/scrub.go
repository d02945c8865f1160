package host

import (
	"bytes"
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
)

// Scrub says how a node reads its replicas in order to find damage while the others still have
// sound copies: nobody else reads a follower's files, or old ones.
type Scrub struct {
	// Interval is the time from the begin of one round over everything to the next; 0: never.
	Interval time.Duration
	// Rate is how many bytes are read a second at most.
	Rate int64
}

const (
	scrubName = "scrub.state"
	// scrubDelay leaves the disk to a broker that has just started.
	scrubDelay = 5 * time.Second
	// scrubSave is how much of its work a scrubber loses when it is killed.
	scrubSave = 10 * time.Second
	// scrubSteps is how many times a second it pauses.
	scrubSteps = 10
)

// scrubState is how far a round has come, which goes through the replicas in the order of their
// groups. Body of DATA/scrub.state, of format segment.FormatScrub1:
//
//	begun       8    wall clock at the round's begin, in milliseconds
//	done        1    1 if it is over
//	topic id    16   the replica that is being read
//	partition   4
//	offset      8    and where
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
	replica.PutGroup(&e, s.group)
	e.Uint64(uint64(s.offset))
	return segment.Wrap(segment.FormatScrub1, e.Body())
}

func decodeScrubState(data []byte) (scrubState, error) {
	body, err := segment.Unwrap(segment.FormatScrub1, data)
	if err != nil {
		return scrubState{}, err
	}
	d := segment.NewDecoder(body)
	s := scrubState{begun: int64(d.Uint64()), done: d.Uint8() == 1, group: replica.TakeGroup(d), offset: d.Offset()}
	return s, d.Finish()
}

func compareGroups(a, b transport.GroupID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// rest waits; false if the host stops before.
func (h *Host) rest(d time.Duration) bool {
	select {
	case <-h.stop:
		return false
	case <-time.After(d):
		return true
	}
}

// scrubLoop makes the rounds, and goes on with the one that the last process has left.
func (h *Host) scrubLoop() {
	interval := h.config.Scrub.Interval
	if interval <= 0 {
		return
	}
	select {
	case <-h.stop:
		return
	case <-h.settled:
	}
	s, known := loadState(h, scrubName, decodeScrubState)
	if now := time.Now().UnixMilli(); !known || s.begun > now { // a clock was wrong
		s = scrubState{begun: now, done: len(h.All()) == 0}
	}
	for h.rest(min(scrubDelay, interval)) {
		if s.done {
			if !h.rest(min(interval, interval-time.Since(time.UnixMilli(s.begun)))) {
				return
			}
			s = scrubState{begun: time.Now().UnixMilli()}
		}
		h.scrubRound(&s)
		h.saveState(scrubName, s.encode())
		if took := time.Since(time.UnixMilli(s.begun)); s.done && took > interval {
			h.logger.Warn("the scrubber takes longer than its interval: raise millrace.scrub.rate", "took", took.Round(time.Second))
		}
	}
}

// scrubRound goes on until the round is over or the host stops.
func (h *Host) scrubRound(s *scrubState) {
	var groups []transport.GroupID // not the replicas: a round takes days
	for _, p := range h.All() {
		groups = append(groups, p.ID())
	}
	slices.SortFunc(groups, compareGroups)
	pace, saved := h.scrubPace(h.config.Scrub.Rate), time.Now()
	for _, group := range groups {
		p, runs := h.Partition(group.Topic, group.Partition)
		if !runs || compareGroups(group, s.group) < 0 {
			continue
		}
		if group != s.group {
			s.group, s.offset = group, 0
		}
		err := p.Log().Scrub(s.offset, func(at segment.Offset, bytes int64) error {
			if s.offset = at; time.Since(saved) >= scrubSave {
				h.saveState(scrubName, s.encode())
				saved = time.Now()
			}
			return pace(bytes)
		})
		if h.context.Err() != nil {
			return
		}
		if err != nil && !errors.Is(err, log.ErrClosed) {
			h.logger.Warn("the scrubber could not read a replica", "topic", p.Topic(), "partition", group.Partition, "err", err)
		}
	}
	h.scrubOwnFiles()
	s.done = true
}

// scrubOwnFiles reads node.json, the votes and the metadata. The node runs on what it has in memory,
// so their damage would show only at its next start, which may be that of all nodes.
func (h *Host) scrubOwnFiles() {
	fsys, dir := h.config.FS, h.config.DataDir
	found, _ := votes.Audit(fsys, filepath.Join(dir, datadir.VotesName))
	if h.config.MetaStores == nil { // else the files are of another kind
		found.Add(segment.Confirm(func() segment.Audit { return auditOwn(fsys, dir) }))
	}
	for _, f := range found.Findings {
		if f.Kind != segment.FindingUnfinished {
			h.healer.found.Add(1)
			h.logger.Error("a file of this broker is damaged, and its next start may be refused: see millrace debug reset-node --help",
				"file", f.File, "what", f.Detail)
		}
	}
}

// scrubPace counts what was read, and waits so that it is no more than a rate.
func (h *Host) scrubPace(bytesPerSecond int64) func(bytes int64) error {
	owed := int64(0)
	return func(bytes int64) error {
		h.healer.scrubbed.Add(bytes)
		if owed += bytes; owed >= bytesPerSecond/scrubSteps {
			h.rest(time.Duration(float64(time.Second) * float64(owed) / float64(max(1, bytesPerSecond))))
			owed = 0
		}
		return h.context.Err()
	}
}
