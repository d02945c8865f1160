package votes

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/state/witness"
)

// ending says how a votes file ends.
type ending uint8

const (
	// endsClean means that only zeros follow the last round.
	endsClean ending = iota
	// endsTorn means that the last round is incomplete, and so was never acknowledged.
	endsTorn
	// endsUncertain means that the last round is bad, and may have been either torn by a crash or
	// corrupted later.
	endsUncertain
)

// groupState is what is known of one group.
type groupState struct {
	incarnation   uint64
	term          uint64 // 0: none stored
	voteTerm      uint64 // 0: none stored
	voteCandidate string
	doubt         bool
}

// content is what a votes file says.
type content struct {
	groups map[transport.GroupID]groupState
	tail   ending
	// end is the position after the last valid round, where any bad round begins.
	end int64
	// next is the sequence of the next round.
	next uint64
	// mark counts the good rounds. In segment.FormatVotes1 it has no owner.
	mark witness.Mark
}

// scan reads a whole votes file. It returns a *CorruptionError for a bad part that no crash
// explains.
//
// A crash can tear only the last round, because each round begins after the previous one is synced.
// So a bad round is corruption if it is in the part that was synced before the file got its name,
// or if anything follows it that is not part of it. Otherwise it is certainly torn if one of its
// sectors is still all zeros, as preallocated, or if the file ends inside it (assuming that a disk
// does not turn synced sectors into zeros). Without such a hole it is uncertain.
func scan(data []byte) (content, error) {
	content := content{groups: map[transport.GroupID]groupState{}, end: blockSize, next: 1}
	settled, mark, err := decodeHeader(data)
	if err != nil {
		return content, err
	}
	content.mark = mark
	for content.end < int64(len(data)) {
		rest := data[content.end:]
		records, size, ok := intactRound(rest, content.next)
		if !ok && content.end < settled {
			return content, corruption(content.end, "bad round in the part that was synced as a whole")
		}
		if !ok {
			content.tail, err = classifyEnding(rest, content.end, content.next)
			return content, err
		}
		decoded, err := decodeRecords(records)
		if err != nil { // its checksum is right: not a crash but another writer
			return content, &CorruptionError{Position: content.end, Err: err}
		}
		for _, r := range decoded {
			applyRecord(content.groups, r)
		}
		if content.end >= settled {
			content.mark.Writes++
		}
		content.end += int64(size)
		content.next++
	}
	return content, nil
}

// intactRound returns the records of a round that is as it was written, and
// the bytes of its blocks.
func intactRound(b []byte, sequence uint64) (records []byte, size int, ok bool) {
	found, length, ok := roundHead(b)
	if !ok || found != sequence || roundHeaderSize+length > len(b) {
		return nil, 0, false
	}
	records = b[roundHeaderSize : roundHeaderSize+length]
	if crc32.Checksum(records, castagnoli) != binary.BigEndian.Uint32(b[16:]) {
		return nil, 0, false
	}
	return records, wholeBlocks(roundHeaderSize + length), true
}

// classifyEnding classifies a round that is not intact. b runs from that round to the end of the
// file.
func classifyEnding(b []byte, position int64, sequence uint64) (ending, error) {
	used := len(bytes.TrimRight(b, "\x00"))
	if used == 0 {
		return endsClean, nil
	}
	if used > maxRoundSize {
		return 0, corruption(position, "bad round, and more follows than one round can be")
	}
	for next := blockSize; next < used; next += blockSize {
		if later, _, ok := roundHead(b[next:]); ok && later > sequence {
			return 0, corruption(position, "bad round with a later one behind it")
		}
	}
	found, length, ok := roundHead(b)
	switch {
	case ok && found != sequence:
		return 0, corruption(position, "round out of sequence")
	case !ok && isZero(b[:min(sectorSize, len(b))]):
		return endsTorn, nil // its first sector was never written
	case !ok:
		return endsUncertain, nil
	}
	end := roundHeaderSize + length
	if used > wholeBlocks(end) {
		return 0, corruption(position, "bad round with something behind it")
	}
	if end > len(b) || hasHole(b[:end]) {
		return endsTorn, nil
	}
	return endsUncertain, nil
}

// minHole is how many bytes of zeros at the end of a round, in a sector it shares
// with padding, count as a hole: fewer may be what was written.
const minHole = 12

// hasHole reports whether a sector of the round is all zeros.
func hasHole(round []byte) bool {
	for start := 0; start < len(round); start += sectorSize {
		part := round[start:min(start+sectorSize, len(round))]
		if len(part) >= minHole && isZero(part) {
			return true
		}
	}
	return false
}

// isZero reports whether b has only zeros.
func isZero(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }

// applyRecord applies a record to the states of the groups.
func applyRecord(groups map[transport.GroupID]groupState, r record) {
	state, known := groups[r.group]
	switch r.kind {
	case kindRegister:
		state, known = groupState{incarnation: r.value}, true
	case kindTerm:
		state.term = r.value
	case kindVote:
		state.voteTerm, state.voteCandidate = r.value, r.text
	case kindForget:
		delete(groups, r.group)
		return
	case kindDoubt:
		state.doubt = true
	}
	if known { // ignore a write that lost a race with Forget
		groups[r.group] = state
	}
}
