package votes

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/state/witness"
	"github.com/millrace/millrace/segment"
)

// The votes file, DATA/votes.log. It is one block that describes the file, then rounds, each in
// blocks of its own, then zeros up to the preallocated end. A round is one write with one sync and
// holds the records of all groups that waited for it. Integers are big-endian. Format
// segment.FormatVotes2:
//
//	 block 0
//	 0       8        12     16        24    28      36       44
//	+-------+--------+------+---------+-----+-------+--------+-----+
//	| magic | format | zero | settled | CRC | owner | writes | CRC |
//	+-------+--------+------+---------+-----+-------+--------+-----+
//
//	magic    "MRVOTES\n"
//	format   segment.FormatVotes1 says 1, and has nothing from byte 28 on
//	settled  end of the rounds that were synced before the file got its name
//	owner    drawn once, and handed on to the file that replaces this one
//	writes   rounds that were added to the files before; each after settled is one more
//	CRC      CRC32C of bytes 0 to 23, and of 28 to 43
//
//	 a round, at a multiple of 4096
//	 0       4        8          16            20         24
//	+-------+--------+----------+-------------+----------+-------------+
//	| magic | length | sequence | records CRC | head CRC | records ... |
//	+-------+--------+----------+-------------+----------+-------------+
//
//	magic     "MRVR"
//	length    bytes of the records
//	sequence  1, 2, 3 ... in this file
//	CRC       CRC32C of the records, and of bytes 0 to 19
//
//	 record
//	 0      1          2           6       22      30
//	+------+----------+-----------+-------+-------+-----------+
//	| kind | text len | partition | topic | value | text ...  |
//	+------+----------+-----------+-------+-------+-----------+
//
//	kind 1 register   value: replica incarnation. The group starts empty.
//	kind 2 term       value: current term
//	kind 3 vote       value: term of the vote; text: candidate, at most 255 bytes
//	kind 4 forget     the group is gone
//	kind 5 doubt      what the group last voted may be lost (see File)
//
// A round never shares a block with the one before: writing it cannot corrupt what was synced, even
// where sectors are not written atomically.
const (
	fileMagic    = "MRVOTES\n"
	roundMagic   = "MRVR"
	firstVersion = 1

	blockSize       = 4096
	sectorSize      = 512 // what a disk writes or does not write as a whole
	fileHeaderSize  = 48
	roundHeaderSize = 24
	recordFixedSize = 30
	maxTextSize     = 255
	// maxRoundSize bounds a round in bytes, header included.
	maxRoundSize = 64 << 10
	// maxFileSize bounds the file: it is read as a whole when opened.
	maxFileSize = 1 << 30
)

// Kinds of a record. Numbers are on disk.
const (
	kindRegister = 1
	kindTerm     = 2
	kindVote     = 3
	kindForget   = 4
	kindDoubt    = 5
)

// record is one record, decoded.
type record struct {
	kind  uint8
	group transport.GroupID
	value uint64
	text  string
}

// size returns the record's bytes on disk.
func (r record) size() int { return recordFixedSize + len(r.text) }

// append appends the record to dst. The caller has checked the text's length.
func (r record) append(dst []byte) []byte {
	dst = append(dst, r.kind, byte(len(r.text)))
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.group.Partition))
	dst = append(dst, r.group.Topic[:]...)
	dst = binary.BigEndian.AppendUint64(dst, r.value)
	return append(dst, r.text...)
}

// errVoteRecord is records that no version up to this one writes.
var errVoteRecord = errors.New("record of no known form")

// decodeRecords reads all records of a round, whose checksum was verified.
func decodeRecords(b []byte) ([]record, error) {
	var records []record
	for len(b) > 0 {
		if len(b) < recordFixedSize {
			return nil, fmt.Errorf("%w: %d bytes left", errVoteRecord, len(b))
		}
		r := record{kind: b[0], value: binary.BigEndian.Uint64(b[22:])}
		r.group.Partition = int32(binary.BigEndian.Uint32(b[2:]))
		copy(r.group.Topic[:], b[6:22])
		end := recordFixedSize + int(b[1])
		switch {
		case r.kind < kindRegister || r.kind > kindDoubt:
			return nil, fmt.Errorf("%w: kind %d", errVoteRecord, r.kind)
		case end > len(b) || (end > recordFixedSize && r.kind != kindVote):
			return nil, fmt.Errorf("%w: text of %d bytes in kind %d, %d bytes left", errVoteRecord, b[1], r.kind, len(b))
		}
		r.text = string(b[recordFixedSize:end])
		records = append(records, r)
		b = b[end:]
	}
	return records, nil
}

// appendRound appends a round, padded to whole blocks, to dst.
func appendRound(dst []byte, sequence uint64, records []byte) []byte {
	start := len(dst)
	dst = append(dst, roundMagic...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(records)))
	dst = binary.BigEndian.AppendUint64(dst, sequence)
	dst = binary.BigEndian.AppendUint32(dst, crc32.Checksum(records, castagnoli))
	dst = binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
	dst = append(dst, records...)
	return append(dst, make([]byte, wholeBlocks(len(dst)-start)-(len(dst)-start))...)
}

// castagnoli is the table of CRC32C.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// wholeBlocks is n rounded up to a multiple of the block.
func wholeBlocks(n int) int { return (n + blockSize - 1) / blockSize * blockSize }

// roundHead reads the head of a round: its sequence and the bytes of its
// records; false if it is not intact.
func roundHead(b []byte) (sequence uint64, length int, ok bool) {
	if len(b) < roundHeaderSize || string(b[:4]) != roundMagic ||
		crc32.Checksum(b[:20], castagnoli) != binary.BigEndian.Uint32(b[20:]) {
		return 0, 0, false
	}
	size := binary.BigEndian.Uint32(b[4:])
	if size > maxRoundSize-roundHeaderSize {
		return 0, 0, false
	}
	return binary.BigEndian.Uint64(b[8:]), int(size), true
}

// appendHeader appends block 0.
func appendHeader(dst []byte, settled int64, mark witness.Mark) []byte {
	start := len(dst)
	dst = append(dst, fileMagic...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(segment.FormatVotes2))
	dst = binary.BigEndian.AppendUint32(dst, 0)
	dst = binary.BigEndian.AppendUint64(dst, uint64(settled))
	dst = binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
	dst = binary.BigEndian.AppendUint64(dst, mark.Owner)
	dst = binary.BigEndian.AppendUint64(dst, mark.Writes)
	dst = binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start+28:], castagnoli))
	return append(dst, make([]byte, blockSize-fileHeaderSize)...)
}

// decodeHeader reads block 0. The error is a *CorruptionError or segment.ErrNewerFormat.
func decodeHeader(b []byte) (settled int64, mark witness.Mark, err error) {
	sound := func(from, to int) bool {
		return crc32.Checksum(b[from:to], castagnoli) == binary.BigEndian.Uint32(b[to:])
	}
	switch {
	case len(b) < blockSize:
		return 0, mark, corruption(0, fmt.Sprintf("the file has %d bytes, less than its header", len(b)))
	case string(b[:8]) != fileMagic:
		return 0, mark, corruption(0, "the file does not begin like a file of votes")
	case !sound(0, 24):
		return 0, mark, corruption(0, "the checksum of the file's header is wrong")
	}
	switch format := segment.Format(binary.BigEndian.Uint32(b[8:])); {
	case format == segment.FormatVotes2 && sound(28, 44):
		mark = witness.Mark{Owner: binary.BigEndian.Uint64(b[28:]), Writes: binary.BigEndian.Uint64(b[36:])}
	case format != firstVersion:
		return 0, mark, cmp.Or(format.Check(), corruption(0, "the second part of the file's header is bad"))
	}
	settled = int64(binary.BigEndian.Uint64(b[16:]))
	if settled < blockSize || settled%blockSize != 0 || settled > int64(len(b)) {
		return 0, mark, corruption(0, fmt.Sprintf("the header says that %d of %d bytes were synced", settled, len(b)))
	}
	return settled, mark, nil
}
