package segment

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// The sequences section of a zstd block, in predefined mode (RFC 8878, 3.1.1.3.2). Each of a
// sequence's three numbers is a code and some extra bits. A decoder has a state for each, which
// gives it the code, and reads a few bits to get to the state for the next sequence.

// An fseTable has, for a code and the decoder's next state, the state that gives this code and the
// bits that lead from it to the next.
type fseTable [64][64]struct{ state, bits, width, _ uint8 }

// A lengthTable has the codes of the lengths below 128. Beyond, each power of two has one.
type lengthTable [128]struct{ code, width uint8 }

// The distributions and the widths of the extra bits are those of the RFC.
var (
	literalStates = newFSETable(6, 4, 4, 3, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 2, 1, 1, 1, 1, 1)
	matchStates   = newFSETable(6, 7, append([]int{1, 4, 3, 2, 2, 2, 2, 2, 2}, slices.Repeat([]int{1}, 37)...)...)
	offsetStates  = newFSETable(5, 5, append([]int{1, 1, 1, 1, 1, 1, 2, 2, 2}, slices.Repeat([]int{1}, 15)...)...)

	literalCodes = newLengthTable(16, 1, 1, 1, 1, 2, 2, 3, 3, 4, 6)
	matchCodes   = newLengthTable(32, 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5)
)

// newFSETable inverts the decoding table (4.1.1) of 1<<accuracy states. counts has the number of
// states of each code. After those come the rare codes, whose probability is "less than 1".
func newFSETable(accuracy, rare int, counts ...int) (t fseTable) {
	size, at := 1<<accuracy, 0
	codes := make([]int, size) // by state
	for code, count := range counts {
		for ; count > 0; at = (at + size/2 + size/8 + 3) % size {
			if at < size-rare {
				codes[at] = code
				count--
			}
		}
	}
	for i := range rare {
		codes[size-1-i], counts = len(counts), append(counts, 1)
	}
	for state, code := range codes {
		width := accuracy + 1 - bits.Len(uint(counts[code]))
		for i := range 1 << width {
			step := &t[code][counts[code]<<width-size+i]
			step.state, step.bits, step.width = uint8(state), uint8(i), uint8(width)
		}
		counts[code]++
	}
	return t
}

// newLengthTable takes the number of codes without extra bits, and the widths of the others' bits.
func newLengthTable(exact int, widths ...uint8) (t lengthTable) {
	n := 0
	for code, width := range append(make([]uint8, exact), widths...) {
		for end := n + 1<<width; n < end; n++ {
			t[n].code, t[n].width = uint8(code), width
		}
	}
	return t
}

// code returns a length's code, and how many of its low bits are the extra bits.
func (t *lengthTable) code(n uint16) (code, width uint8) {
	if n < 128 {
		return t[n].code, t[n].width
	}
	width = uint8(bits.Len16(n) - 1)
	return t[127].code + width - 6, width
}

// pendingBits are at most 63 bits on their way into a buffer, the earliest lowest.
type pendingBits struct {
	word  uint64
	count uint8
}

func (p pendingBits) add(value uint64, width uint8) pendingBits {
	return pendingBits{p.word | value<<(p.count&63), p.count + width}
}

// flush writes all bits at a position, and returns the position and the bits of the unfinished byte.
func (p pendingBits) flush(dst []byte, at int) (pendingBits, int) {
	binary.LittleEndian.PutUint64(dst[at:at+8:at+8], p.word)
	return pendingBits{p.word >> (p.count & 56), p.count & 7}, at + int(p.count>>3)
}

// appendSequences appends the section. Decoders read its bits from the end, so the last sequence
// comes first.
func appendSequences(dst []byte, sequences []sequence) []byte {
	const predefinedModes = 0
	if len(sequences) >= 128 {
		dst = append(dst, byte(len(sequences)>>8|128))
	}
	if dst = append(dst, byte(len(sequences))); len(sequences) == 0 {
		return dst
	}
	dst = slices.Grow(append(dst, predefinedModes), 8*len(sequences)+16)
	at := len(dst)
	var p pendingBits
	var literalState, matchState, offsetState uint8
	for i := len(sequences) - 1; i >= 0; i-- {
		s := sequences[i]
		length, offset := s.length-3, uint64(s.back)+3 // offsets up to 3 repeat earlier ones
		offsetCode := uint8(bits.Len64(offset) - 1)
		step := &offsetStates[offsetCode&63][offsetState&63]
		offsetState, p = step.state, p.add(uint64(step.bits), step.width)
		code, matchWidth := matchCodes.code(length)
		step = &matchStates[code&63][matchState&63]
		matchState, p = step.state, p.add(uint64(step.bits), step.width)
		code, literalWidth := literalCodes.code(s.literals)
		step = &literalStates[code&63][literalState&63]
		literalState, p = step.state, p.add(uint64(step.bits), step.width)
		if i == len(sequences)-1 {
			p = pendingBits{} // no state follows the last
		}
		p = p.add(lowBits(s.literals, literalWidth), literalWidth).add(lowBits(length, matchWidth), matchWidth)
		if p.count+offsetCode > 63 {
			p, at = p.flush(dst, at)
		}
		p, at = p.add(offset&^(1<<(offsetCode&63)), offsetCode).flush(dst, at)
	}
	// The first states, and a bit that marks the end.
	p, at = p.add(uint64(matchState), 6).add(uint64(offsetState), 5).add(uint64(literalState), 6).add(1, 1).flush(dst, at)
	return dst[:at+int(p.count+7)/8]
}

func lowBits(n uint16, width uint8) uint64 { return uint64(n) & (1<<(width&63) - 1) }
