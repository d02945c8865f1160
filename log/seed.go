package log

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/segment"
)

// ErrSeedChanged means that the source no longer has a seed as it was described: a truncation
// reopened its last segment, or a segment is gone. What was copied stays valid, and the receiver
// asks for a new description.
var ErrSeedChanged = errors.New("log: the seed has changed at its source")

// SeedKind is the type of a file in a seed. The values are sent between brokers and must never
// change.
type SeedKind uint8

const (
	// SeedHeader is a segment's header file (.hdr). All but the last are sealed.
	SeedHeader SeedKind = 1
	// SeedFrames is a segment's file of frames (.log).
	SeedFrames SeedKind = 2
)

// SeedFile is one file of a seed.
type SeedFile struct {
	// Base is the base offset of its segment, which names it.
	Base segment.Offset
	// Kind says which of the segment's files it is.
	Kind SeedKind
	// Size is its length in bytes.
	Size int64
	// Sum is the CRC32C of a header file. For frames it is their chained checksum (see
	// segment.Cursor), which the header's seal also has.
	Sum uint32
}

// Seed describes a Raft snapshot of a partition, in the form of files: all sealed segments up to a
// committed entry S, which is the end of one of them. A replica that has those segments, and the
// header of the segment after S, has everything up to S, because that header holds raft's
// configuration, the terms and the producers as of S. Indexes are not copied; the receiver builds
// them from the frames.
//
// If a trim has removed every sealed segment, S is the base of the log and the header is the only
// file: the replica starts where its source does.
type Seed struct {
	// TopicID is the topic's identity.
	TopicID segment.TopicID
	// Partition is the partition's number.
	Partition int32
	// Start is the log start, the first offset that consumers see.
	Start segment.Offset
	// Index is S.
	Index segment.Index
	// Term is the term of entry S.
	Term segment.Term
	// Files lists, in copy order, the header and the frames of each segment, and then the header of
	// the segment after S.
	Files []SeedFile
}

// MaxSeedFiles bounds the files of one seed. It allows a terabyte in segments of 16 MiB, the
// smallest sensible size.
const MaxSeedFiles = 1<<17 + 1

// Bytes returns the total size of the files.
func (s *Seed) Bytes() int64 {
	total := int64(0)
	for _, f := range s.Files {
		total += f.Size
	}
	return total
}

// Check validates the description. Its sizes and their sum can be trusted only if Check returns
// nil.
func (s *Seed) Check() error {
	n := len(s.Files)
	if n%2 == 0 || n > MaxSeedFiles {
		return fmt.Errorf("a seed of %d files", n)
	}
	if s.Partition < 0 || s.Index == 0 || s.Term > segment.MaxTerm {
		return fmt.Errorf("a seed of partition %d up to entry %d of term %d", s.Partition, s.Index, s.Term)
	}
	if last := s.Files[n-1].Base; s.Start < s.Files[0].Base || s.Start > last {
		return fmt.Errorf("a seed of offsets %d to %d with log start %d", s.Files[0].Base, last, s.Start)
	}
	for i, f := range s.Files {
		kind, limit := SeedHeader, int64(segment.MaxMetadataSize)
		if i%2 == 1 {
			kind, limit = SeedFrames, maxSeedFrames
		}
		if f.Kind != kind || f.Size <= 0 || f.Size > limit {
			return fmt.Errorf("file %d of a seed is of kind %d and has %d bytes", i, f.Kind, f.Size)
		}
		first := i%2 == 0
		if f.Base < 0 || i > 0 && (first && f.Base <= s.Files[i-1].Base || !first && f.Base != s.Files[i-1].Base) {
			return fmt.Errorf("file %d of a seed has base offset %d", i, f.Base)
		}
	}
	return nil
}

// maxSeedFrames is the largest possible segment: the range of an index entry's position. (A segment
// without records accepts any frame, whatever its configured size.)
const maxSeedFrames = 1<<32 - 1
