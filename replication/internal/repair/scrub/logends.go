package scrub

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/segment"
)

// Cross-checks between a replica's files catch one stale file. But a directory that was restored
// from a backup is a consistent log, and its vote could elect a leader that lacks what the replica
// has acknowledged since. So the node stores each log's end outside its directory, and puts a log
// that is shorter when it is opened on hard probation. After a clean stop the stored end is exact.
// After a crash it is some seconds old: an exact one would take a second sync for each append.

const (
	endsName = datadir.EndsName
	// endsInterval is how often the ends are stored while logs grow, for each endsPerInterval
	// replicas.
	endsInterval    = 5 * time.Second
	endsPerInterval = 2000
	logEndSize      = 44
)

// logEndCheckpoint is the stored end of a log. The body of DATA/ends.state, of format
// segment.FormatEnds1, is a count (4), and for each replica, in the order of their groups,
//
//	topic id 16 | partition 4 | incarnation 8 | applied 8 | last 8
type logEndCheckpoint struct {
	group       transport.GroupID
	incarnation uint64
	applied     segment.Index // no truncation ever removes it
	last        segment.Index // at a clean stop, otherwise 0
}

func encodeEnds(ends []logEndCheckpoint) []byte {
	var e segment.Encoder
	e.Uint32(uint32(len(ends)))
	for _, end := range ends {
		raftutil.PutGroup(&e, end.group)
		e.Uint64(end.incarnation)
		e.Uint64(uint64(end.applied))
		e.Uint64(uint64(end.last))
	}
	return segment.Wrap(segment.FormatEnds1, e.Body())
}

func decodeEnds(data []byte) ([]logEndCheckpoint, error) {
	body, err := segment.Unwrap(segment.FormatEnds1, data)
	if err != nil {
		return nil, err
	}
	d := segment.NewDecoder(body)
	ends := make([]logEndCheckpoint, d.Count(logEndSize))
	for i := range ends {
		ends[i] = logEndCheckpoint{raftutil.TakeGroup(d), d.Uint64(), segment.Index(d.Uint64()), segment.Index(d.Uint64())}
	}
	return ends, d.Finish()
}

// endCheckpoints maintains DATA/ends.state.
type endCheckpoints struct {
	config   *Config
	previous []logEndCheckpoint // as the previous process left them; never changed
}

func loadEnds(config *Config) *endCheckpoints {
	previous, _ := loadState(config, endsName, decodeEnds)
	return &endCheckpoints{config, previous}
}

// find returns what the previous process stored for a replica.
func (e *endCheckpoints) find(group transport.GroupID, incarnation uint64) logEndCheckpoint {
	n, found := slices.BinarySearchFunc(e.previous, group, func(end logEndCheckpoint, g transport.GroupID) int { return raftutil.CompareGroups(end.group, g) })
	if !found || e.previous[n].incarnation != incarnation {
		return logEndCheckpoint{group: group, incarnation: incarnation}
	}
	return e.previous[n]
}

// encode returns the file's current content. A replica that could not be opened keeps its entry.
func (e *endCheckpoints) encode(stopped bool) []byte {
	replicas := e.config.Replicas.All()
	ends := make([]logEndCheckpoint, 0, len(replicas))
	for _, p := range replicas {
		l := p.Log()
		end := e.find(p.ID(), l.Identity().Incarnation)
		// After a start the log has applied only as much as its own checkpoint says.
		end.applied, end.last = max(l.Applied(), min(end.applied, l.LastIndex())), 0
		if stopped {
			end.last = l.LastIndex()
		}
		if max(end.applied, end.last) > 0 {
			ends = append(ends, end)
		}
	}
	for _, end := range e.previous {
		if _, runs := e.config.Replicas.Get(end.group); !runs && e.isMember(end.group) {
			ends = append(ends, end)
		}
	}
	slices.SortFunc(ends, func(a, b logEndCheckpoint) int { return raftutil.CompareGroups(a.group, b.group) })
	return encodeEnds(ends)
}

// isMember reports whether this node has a replica in a group, even one that is leaving it.
func (e *endCheckpoints) isMember(group transport.GroupID) bool {
	topic, ok := e.config.View().Topic(group.Topic)
	return ok && int(group.Partition) < len(topic.Partitions) &&
		slices.Contains(raftutil.NodesOf(topic.Partitions[group.Partition].Members()), e.config.Node.ID())
}

// run stores the ends whenever they have changed.
func (e *endCheckpoints) run(ctx context.Context) {
	if !awaitOpened(ctx, e.config) {
		return
	}
	for stored := e.encode(false); timeutil.Sleep(ctx, endsInterval*time.Duration(1+len(stored)/logEndSize/endsPerInterval)); {
		if now := e.encode(false); !bytes.Equal(now, stored) && saveState(e.config, endsName, now) {
			stored = now
		}
	}
}

// SaveEnds stores the exact end of each log. The caller has closed the replicas.
func (s *Service) SaveEnds() { saveState(&s.config, endsName, s.ends.encode(true)) }

// CheckEnd compares the end of a log that was just opened with what is stored outside of it.
func (s *Service) CheckEnd(a datadir.Assignment, l *log.Log) error {
	c := &s.config
	// After a crash no checksum covers the term of the last frame, and a corrupt higher term would
	// win elections. But a term is stored before its entries are, and never begins with records.
	if l.LastIndex() > l.Applied() {
		last, err := l.Info(l.LastIndex())
		if err != nil {
			return err
		}
		before, known := l.TermOf(last.Index - 1)
		if uint64(last.Term) > max(1, c.Votes.Term(a.Group(), a.Replica.Incarnation)) || known && last.Kind == segment.KindRecords && last.Term != before {
			return &log.CorruptionError{Dir: l.Dir(), File: "*.log", Position: -1, Class: segment.ClassCorrupt,
				Detail: fmt.Sprintf("the last entry, at offset %d, cannot be of term %d", last.Base, last.Term)}
		}
	}
	end := s.ends.find(a.Group(), a.Replica.Incarnation)
	had := end.applied
	if c.Node.CleanStop() {
		had = max(had, end.last)
	}
	if l.LastIndex() >= had || l.Recovery().Lost {
		return nil
	}
	s.counters.found.Add(1)
	c.Logger.Error("a replica's log is shorter than it was: its files are older copies, or corrupt", "topic", a.Topic.Name,
		"partition", a.Partition, "offset", l.NextOffset(), "file", l.Dir(), "last_index", l.LastIndex(), "was", had)
	err := l.LoseEnd()
	if errors.As(err, new(*log.FatalError)) {
		c.Fatal(err)
	}
	return err
}
