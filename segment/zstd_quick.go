package segment

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// quickEncoder writes CodecZstd (RFC 8878) at about the cost and size of snappy, which the library
// has no level for. It tries few positions, leaves literals as they are, and codes matches with the
// format's predefined tables. Snappy or LZ4 would not do: a consumer that reads a topic's other
// batches may lack their libraries.
type quickEncoder struct {
	// seen has, by hash, the low bits of the position where eight bytes last began. Those suffice,
	// since a match is less than 64 KiB back.
	seen      [1 << quickHashBits]uint16
	sequences []sequence // of the current block
}

// A sequence is some literals and then a match, which copies bytes from further back.
type sequence struct{ literals, length, back uint16 }

const (
	// quickHeader begins a frame with a window of 128 KiB and no checksum (the batch has its CRC).
	// Four bytes of content size follow.
	quickHeader = "\x28\xb5\x2f\xfd\x80\x38"
	// quickBlock is small enough for the fields of a sequence, and for their count in two bytes.
	quickBlock    = 1<<16 - 1
	quickHashBits = 13
	// quickMargin is how far before a block's end the search stops, since it reads 16 bytes at a time.
	quickMargin = 16

	// The low bits of the headers of a block and of its literals, which take three bytes each.
	zstdLastBlock, zstdCompressedBlock, zstdRawLiterals = 1, 2 << 1, 3 << 2
)

func (e *quickEncoder) encode(dst, payload []byte) ([]byte, error) {
	dst = binary.LittleEndian.AppendUint32(append(dst, quickHeader...), uint32(len(payload)))
	mask := uint64(1)<<min(bits.Len(uint(len(payload))), quickHashBits) - 1
	clear(e.seen[:mask+1]) // so that no entry points before the payload
	for from := 0; ; from += quickBlock {
		to, head := min(from+quickBlock, len(payload)), len(dst)
		dst = slices.Grow(dst, 6+to-from)[:head+6+to-from]
		literals := e.match(dst[head+6:], payload[:to], from, mask)
		putUint24(dst[head+3:], literals<<4|zstdRawLiterals)
		dst = appendSequences(dst[:head+6+literals], e.sequences)
		kind := zstdCompressedBlock
		if len(dst)-head-3 >= to-from {
			dst, kind = append(dst[:head+3], payload[from:to]...), 0
		}
		putUint24(dst[head:], (len(dst)-head-3)<<3|kind)
		if to == len(payload) {
			dst[head] |= zstdLastBlock
			return dst, nil
		}
	}
}

// match splits src[done:] into e.sequences and literals, and returns the number of literals.
func (e *quickEncoder) match(literals, src []byte, done int, mask uint64) (n int) {
	e.sequences = e.sequences[:0]
	skip := 2 + min(len(src)>>13, 6) // a long payload has enough matches to miss some
	for at, last := done, len(src)-quickMargin; at < last; {
		word, next := wordAt(src, at), wordAt(src, at+1)
		first, second := &e.seen[quickHash(word)&mask], &e.seen[quickHash(next)&mask]
		back, nextBack := int(uint16(at)-*first), int(uint16(at+1)-*second)
		*first, *second = uint16(at), uint16(at+1)
		if wordAt(src, at-back) != word || back == 0 {
			at, back = at+1, nextBack
			if wordAt(src, at-back) != next || back == 0 {
				at += skip + (at-done)>>6 // ever faster through bytes that do not compress
				continue
			}
		}
		end := at + 8
		for ; end < last; end += 8 {
			if differ := wordAt(src, end) ^ wordAt(src, end-back); differ != 0 {
				end += bits.TrailingZeros64(differ) >> 3
				break
			}
		}
		if at-back >= 8 { // the match may begin at a position that was skipped
			at -= min(at-done, bits.LeadingZeros64(wordAt(src, at-8)^wordAt(src, at-back-8))>>3)
		}
		if at-done <= 16 {
			*(*[16]byte)(literals[n : n+16]) = [16]byte(src[done : done+16])
		} else {
			copy(literals[n:], src[done:at])
		}
		n += at - done
		e.sequences = append(e.sequences, sequence{uint16(at - done), uint16(end - at), uint16(back)})
		at, done = end, end
	}
	return n + copy(literals[n:], src[done:])
}

func quickHash(word uint64) uint64 { return word * 0x9e3779b185ebca87 >> (64 - quickHashBits) }

func wordAt(b []byte, at int) uint64 { return binary.LittleEndian.Uint64(b[at : at+8 : at+8]) }

func putUint24(b []byte, n int) { b[0], b[1], b[2] = byte(n), byte(n>>8), byte(n>>16) }
