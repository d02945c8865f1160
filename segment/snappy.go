package segment

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/golang/snappy"
)

// snappyDecoder reads CodecSnappy: a raw snappy block (what franz-go and C clients write), or
// Java's framing, big endian:
//
//	0x82 "SNAPPY" 0x00 (8) | version 1 (4) | compatible from 1 (4) |
//	blocks: size (4), raw snappy block
//
// Blocks are decoded by the reference library. That of package s2, which writes them, would accept
// its own extensions too, which other readers reject.
type snappyDecoder struct {
	src    []byte
	framed bool
	left   int64  // bytes that may still come out
	block  []byte // decompressed
	pos    int    // read of block
	begun  bool
}

// snappyHeader begins what Java's snappy library frames.
const (
	snappyMagic    = "\x82SNAPPY\x00"
	snappyHeader   = snappyMagic + "\x00\x00\x00\x01\x00\x00\x00\x01"
	snappyBlock    = 32 << 10 // bytes a block, as Java writes them
	snappyMaxRatio = 32       // more than the best case, 64 bytes copied by a 3-byte tag
)

var errSnappy = errors.New("malformed snappy block")

func (d *snappyDecoder) reset(src []byte, limit int64) error {
	block := d.block[:0]
	if cap(block) > maxKeptBlock {
		block = nil
	}
	*d = snappyDecoder{src: src, left: limit, block: block}
	if len(src) >= len(snappyHeader) && string(src[:len(snappyMagic)]) == snappyMagic {
		// The version numbers are Java's to change; it checks only the second.
		if binary.BigEndian.Uint32(src[12:]) != 1 {
			return errors.New("snappy framing of an unknown version")
		}
		d.framed, d.src = true, src[len(snappyHeader):]
	}
	return nil
}

// Read decompresses the next block into p where it fits, else into a buffer to copy from.
func (d *snappyDecoder) Read(p []byte) (int, error) {
	for d.pos == len(d.block) {
		block, n, err := d.nextBlock()
		if err != nil {
			return 0, err
		}
		if n > 0 && n <= len(p) {
			plain, err := snappy.Decode(p, block)
			return len(plain), err
		}
		d.pos = 0
		if d.block, err = snappy.Decode(d.block[:cap(d.block)], block); err != nil {
			return 0, err
		}
	}
	n := copy(p, d.block[d.pos:])
	d.pos += n
	return n, nil
}

// nextBlock returns the next block and its decompressed size n. It rejects an n that the block's
// bytes could not produce.
func (d *snappyDecoder) nextBlock() (block []byte, n int, err error) {
	if len(d.src) == 0 && (d.framed || d.begun) {
		return nil, 0, io.EOF
	}
	d.begun = true
	block, rest := d.src, []byte(nil)
	if d.framed {
		if len(d.src) < 4 {
			return nil, 0, errSnappy
		}
		size := binary.BigEndian.Uint32(d.src)
		if uint64(size) > uint64(len(d.src)-4) {
			return nil, 0, errSnappy
		}
		block, rest = d.src[4:4+size], d.src[4+size:]
	}
	d.src = rest
	if _, used := binary.Uvarint(block); used > binary.MaxVarintLen32 {
		// This library takes it, those of consumers do not.
		return nil, 0, errSnappy
	}
	n, err = snappy.DecodedLen(block)
	if err != nil || n > snappyMaxRatio*len(block) {
		return nil, 0, errSnappy
	}
	if int64(n) > d.left {
		return nil, 0, ErrInflatedTooLarge
	}
	d.left -= int64(n)
	return block, n, nil
}
