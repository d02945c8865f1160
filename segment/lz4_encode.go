package segment

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/pierrec/lz4/v4"
)

// lz4Encoder writes CodecLZ4 at the default level, in the frame that lz4Decoder describes. Brokers
// use it where processor time matters most, and it takes about half that of the library's writer: it
// tries fewer positions, never extends a match backwards, and fits its table to a small payload.
type lz4Encoder struct {
	// seen has, by the hash of six bytes, the low bits of the position where they last began. Those
	// suffice, since a match is less than 64 KiB back.
	seen [1 << lz4HashBits]uint16
}

const (
	// The headers of frames with independent blocks and no checksums (the batch has its CRC). Readers
	// allocate a whole block, so a short payload declares short ones.
	lz4ShortHeader, lz4ShortBlock = "\x04\x22\x4d\x18\x60\x40\x82", 64 << 10
	lz4LongHeader, lz4LongBlock   = "\x04\x22\x4d\x18\x60\x50\xfb", 256 << 10

	lz4HashBits = 14
	lz4MinMatch = 4
	// lz4LongLength, in either half of a sequence's first byte, says that more of the length follows.
	lz4LongLength = 15
	// lz4Margin is how far before a block's end the search stops. The format wants the last match to
	// begin 12 bytes and end 5 bytes before it, and the encoder copies 16 bytes at a time.
	lz4Margin = 16
)

func (e *lz4Encoder) encode(dst, payload []byte) ([]byte, error) {
	header := lz4ShortHeader
	if len(payload) > lz4ShortBlock {
		header = lz4LongHeader
	}
	dst = append(dst, header...)
	for plain := range slices.Chunk(payload, lz4LongBlock) {
		dst = slices.Grow(dst, 4+lz4.CompressBlockBound(len(plain))+lz4Margin)
		if n := e.block(dst[len(dst)+4:cap(dst)], plain); n < len(plain) {
			dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
			dst = dst[:len(dst)+n]
		} else {
			dst = binary.LittleEndian.AppendUint32(dst, uint32(len(plain))|lz4Uncompressed)
			dst = append(dst, plain...)
		}
	}
	return binary.LittleEndian.AppendUint32(dst, 0), nil
}

// block compresses src into dst, and returns the size. A block is a run of sequences, of which the
// last ends after its literals:
//
//	literal count, match length - 4 (4 bits each) | rest of the count | literals |
//	distance back to the match (2) | rest of the length
func (e *lz4Encoder) block(dst, src []byte) int {
	mask := uint64(1)<<min(bits.Len(uint(len(src))), lz4HashBits) - 1
	clear(e.seen[:mask+1]) // so that no entry points before the block
	out, done, last := 0, 0, len(src)-lz4Margin
	for at := 1; at < last; {
		word := wordAt(src, at)
		first, second := &e.seen[lz4Hash(word)&mask], &e.seen[lz4Hash(word>>8)&mask]
		back, nextBack := int(uint16(at)-*first), int(uint16(at+1)-*second)
		*first, *second = uint16(at), uint16(at+1)
		if uint32(wordAt(src, at-back)) != uint32(word) || back == 0 {
			at, back = at+1, nextBack
			if uint32(wordAt(src, at-back)) != uint32(word>>8) || back == 0 {
				at += 2 + (at-done)>>6 // ever faster through bytes that do not compress
				continue
			}
		}
		end := at + lz4MinMatch
		for ; end < last; end += 8 {
			if differ := wordAt(src, end) ^ wordAt(src, end-back); differ != 0 {
				end += bits.TrailingZeros64(differ) >> 3
				break
			}
		}
		literals, length := at-done, end-at-lz4MinMatch
		dst[out] = byte(min(literals, lz4LongLength)<<4 | min(length, lz4LongLength))
		if out++; literals < lz4LongLength {
			*(*[16]byte)(dst[out : out+16]) = [16]byte(src[done : done+16])
		} else {
			out = putLZ4Rest(dst, out, literals)
			copy(dst[out:], src[done:at])
		}
		out += literals
		binary.LittleEndian.PutUint16(dst[out:out+2], uint16(back))
		out = putLZ4Rest(dst, out+2, length)
		at, done = end, end
	}
	dst[out] = byte(min(len(src)-done, lz4LongLength) << 4)
	out = putLZ4Rest(dst, out+1, len(src)-done)
	return out + copy(dst[out:], src[done:])
}

// putLZ4Rest writes what four bits do not hold of n, and returns the position after it.
func putLZ4Rest(dst []byte, at, n int) int {
	for n -= lz4LongLength; n >= 0; n -= 255 {
		dst[at] = byte(min(n, 255))
		at++
	}
	return at
}

// lz4Hash hashes the low six bytes of a word.
func lz4Hash(word uint64) uint64 { return word * (0x79b185ebca87 << 16) >> (64 - lz4HashBits) }

func wordAt(b []byte, at int) uint64 { return binary.LittleEndian.Uint64(b[at : at+8 : at+8]) }
