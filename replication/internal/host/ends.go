package host

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// An older copy of one file of a replica is contradicted by the others. One of the whole folder
// is a perfect log, whose vote could elect a leader without what it has acknowledged since. So the
// node notes elsewhere how far each log went, and one that is shorter when it is opened is on
// hard probation. After a clean stop that is exact. After a crash it is some seconds old: to know
// more would take a second sync for each append.

const (
	endsName = "ends.state"
	// endsInterval is how often the ends are noted while logs grow, for each endsAtOnce replicas.
	endsInterval = 5 * time.Second
	endsAtOnce   = 2000
	notedEndSize = 44
)

// notedEnd is how far a log went. Body of DATA/ends.state, of format segment.FormatEnds1: a
// count (4), and for each replica, in the order of their groups,
//
//	topic id 16 | partition 4 | incarnation 8 | applied 8 | last 8
type notedEnd struct {
	group       transport.GroupID
	incarnation uint64
	applied     segment.Index // is never cut
	last        segment.Index // at a clean stop, else 0
}

func encodeEnds(ends []notedEnd) []byte {
	var e segment.Encoder
	e.Uint32(uint32(len(ends)))
	for _, end := range ends {
		replica.PutGroup(&e, end.group)
		e.Uint64(end.incarnation)
		e.Uint64(uint64(end.applied))
		e.Uint64(uint64(end.last))
	}
	return segment.Wrap(segment.FormatEnds1, e.Body())
}

func decodeEnds(data []byte) ([]notedEnd, error) {
	body, err := segment.Unwrap(segment.FormatEnds1, data)
	if err != nil {
		return nil, err
	}
	d := segment.NewDecoder(body)
	ends := make([]notedEnd, d.Count(notedEndSize))
	for i := range ends {
		ends[i] = notedEnd{replica.TakeGroup(d), d.Uint64(), segment.Index(d.Uint64()), segment.Index(d.Uint64())}
	}
	return ends, d.Finish()
}

// endBefore is what the process before this one has noted of a replica.
func (h *Host) endBefore(group transport.GroupID, incarnation uint64) notedEnd {
	n, found := slices.BinarySearchFunc(h.ends, group, func(e notedEnd, g transport.GroupID) int { return compareGroups(e.group, g) })
	if !found || h.ends[n].incarnation != incarnation {
		return notedEnd{group: group, incarnation: incarnation}
	}
	return h.ends[n]
}

// endsNow is the content of the file. Of a replica that could not be opened it says what it said.
func (h *Host) endsNow(stopped bool) []byte {
	var ends []notedEnd
	for _, p := range h.All() {
		l := p.Log()
		end := h.endBefore(p.ID(), l.Identity().Incarnation)
		// A start has applied no more than its checkpoint.
		end.applied, end.last = max(l.Applied(), min(end.applied, l.LastIndex())), 0
		if stopped {
			end.last = l.LastIndex()
		}
		if max(end.applied, end.last) > 0 {
			ends = append(ends, end)
		}
	}
	for _, end := range h.ends {
		if _, runs := h.Partition(end.group.Topic, end.group.Partition); !runs && h.assigned(h.meta.View(), end.group.Topic, end.group.Partition) {
			ends = append(ends, end)
		}
	}
	slices.SortFunc(ends, func(a, b notedEnd) int { return compareGroups(a.group, b.group) })
	return encodeEnds(ends)
}

// endsLoop notes the ends whenever they have changed.
func (h *Host) endsLoop() {
	select {
	case <-h.stop:
		return
	case <-h.settled:
	}
	for noted := h.endsNow(false); h.rest(endsInterval * time.Duration(1+len(noted)/notedEndSize/endsAtOnce)); {
		if now := h.endsNow(false); !bytes.Equal(now, noted) && h.saveState(endsName, now) {
			noted = now
		}
	}
}

// judgeEnd compares the end of a log that was just opened with what is known outside of it.
func (h *Host) judgeEnd(a datadir.Assignment, l *log.Log) error {
	// After a crash no checksum covers the term of the last frame, and a higher one would win
	// elections. But a term is stored before its entries are, and does not begin with records.
	if l.LastIndex() > l.Applied() {
		last, err := l.Info(l.LastIndex())
		if err != nil {
			return err
		}
		before, known := l.TermOf(last.Index - 1)
		if uint64(last.Term) > max(1, h.votes.Term(a.Group(), a.Replica.Incarnation)) || known && last.Kind == segment.KindRecords && last.Term != before {
			return &log.CorruptionError{Dir: l.Dir(), File: "*.log", Position: -1, Class: segment.ClassCorrupt,
				Detail: fmt.Sprintf("the last entry, at offset %d, cannot be of term %d", last.Base, last.Term)}
		}
	}
	end := h.endBefore(a.Group(), a.Replica.Incarnation)
	had := end.applied
	if h.node.CleanStop() {
		had = max(had, end.last)
	}
	if l.LastIndex() >= had || l.Recovery().Lost {
		return nil
	}
	h.healer.found.Add(1)
	h.logger.Error("a replica's log is shorter than it was: its files are older copies, or corrupt", "topic", a.Topic.Name,
		"partition", a.Partition, "offset", l.NextOffset(), "file", l.Dir(), "last_index", l.LastIndex(), "was", had)
	return h.fatalStorage(l.LoseEnd())
}

// loadState reads a file of the data folder that the node can do without.
func loadState[T any](h *Host, name string, decode func([]byte) (T, error)) (state T, ok bool) {
	path := filepath.Join(h.config.DataDir, name)
	data, err := vfs.ReadFile(h.config.FS, path, segment.MaxMetadataSize)
	if err == nil {
		var read T
		if read, err = decode(data); err == nil {
			return read, true
		}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		h.logger.Warn("a file cannot be read, and is begun anew; it holds no records", "file", path, "err", err)
	}
	return state, false
}

// saveState replaces such a file, if there is room.
func (h *Host) saveState(name string, data []byte) (saved bool) {
	if h.unsound.Load() {
		return false
	}
	err := vfs.WriteFile(h.config.FS, filepath.Join(h.config.DataDir, name), data)
	if err != nil && !diskerr.Transient(err) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		h.fatal(err)
	}
	return err == nil
}
