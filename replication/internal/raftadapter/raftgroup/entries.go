package raftgroup

import (
	"bytes"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// checkTerms rejects an AppendEntries that no leader can have sent: a log's terms never decrease,
// and no entry has a later term than the leader's. Raft would trust such a request, and the
// replica's log would be inconsistent from then on.
func checkTerms(a *raft.AppendEntriesRequest) error {
	before := a.PrevLogTerm
	for _, entry := range a.Entries {
		if entry.Term < before || entry.Term > a.Term {
			return fmt.Errorf("entry %d of term %d after term %d in an AppendEntries of term %d", entry.Index, entry.Term, before, a.Term)
		}
		before = entry.Term
	}
	return nil
}

// checkData validates entries that carry raft's own data (formData). Raft panics on a configuration
// that does not decode, and on an unknown type.
func checkData(entries []*raft.Log) error {
	for _, entry := range entries {
		switch entry.Type {
		case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		case raft.LogConfiguration:
			if err := checkConfiguration(entry.Data); err != nil {
				return fmt.Errorf("entry %d: %w", entry.Index, err)
			}
		default:
			return fmt.Errorf("entry %d is of the unknown type %d", entry.Index, entry.Type)
		}
	}
	return nil
}

// checkFrames verifies entries that carry log frames (formFrames), and replaces their data by what
// raft needs. A problem fails the request, not the replica: the bytes may have been corrupted on
// the sender's disk or in transit, and a retry may bring good ones. Once stored, they would be this
// replica's own corruption.
func checkFrames(entries []*raft.Log) error {
	next := segment.Offset(-1)
	for _, entry := range entries {
		h, err := checkFrame(entry)
		if err != nil {
			return fmt.Errorf("entry %d: %w", entry.Index, err)
		}
		if next >= 0 && h.BaseOffset != next {
			return fmt.Errorf("entry %d has base offset %d after %d", entry.Index, h.BaseOffset, next)
		}
		next = h.NextOffset()
	}
	return nil
}

// checkFrame verifies one frame: its size, checksum, term and type, and that an
// entry that raft made will be stored here as the same bytes.
func checkFrame(entry *raft.Log) (segment.Header, error) {
	frame := entry.Data
	h, err := segment.DecodeHeader(frame)
	if err != nil {
		return h, fmt.Errorf("read frame: %w", err)
	}
	switch {
	case h.FrameSize() != len(frame):
		return h, fmt.Errorf("frame of %d bytes says %d", len(frame), h.FrameSize())
	case !segment.ChecksumOK(frame):
		return h, fmt.Errorf("frame with a wrong checksum")
	case uint64(h.Term()) != entry.Term:
		return h, fmt.Errorf("frame of term %d in an entry of term %d", h.Term(), entry.Term)
	}
	t, data, err := raftEntry(h, frame)
	if err != nil {
		return h, fmt.Errorf("read frame: %w", err)
	}
	if t != entry.Type {
		return h, fmt.Errorf("frame of type %s in an entry of type %s", t, entry.Type)
	}
	entry.Data = data
	if t == raft.LogCommand {
		return h, nil
	}
	// The log store rebuilds this frame from raft's data. A newer leader may encode it differently,
	// and rejecting it is better than storing different bytes.
	kind, err := SegmentKind(t)
	if err != nil {
		return h, err
	}
	if !bytes.Equal(internalFrame(kind, h.BaseOffset, h.Term(), data), frame) {
		return h, fmt.Errorf("a frame of kind %s that this version would write otherwise", kind)
	}
	if t == raft.LogConfiguration {
		return h, checkConfiguration(data)
	}
	return h, nil
}

// checkConfiguration decodes a configuration as raft will. Raft panics on bytes
// that do not decode, in its main goroutine, which would end the process.
func checkConfiguration(encoded []byte) (err error) {
	if len(encoded) > maxConfiguration {
		return fmt.Errorf("configuration of %d bytes", len(encoded))
	}
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("read configuration: %v", cause)
		}
	}()
	raft.DecodeConfiguration(encoded)
	return nil
}

// lastEntry returns the index and term of the last entry that a request proves.
func lastEntry(args *raft.AppendEntriesRequest) (index, term uint64) {
	if n := len(args.Entries); n > 0 {
		return args.Entries[n-1].Index, args.Entries[n-1].Term
	}
	return args.PrevLogEntry, args.PrevLogTerm
}

// rejectsPrevEntry reports whether a follower of this leader lacks the entry before those of a
// request.
func rejectsPrevEntry(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && resp.Term == args.Term && args.PrevLogEntry > 0
}
