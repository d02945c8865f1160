package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	// maxHeaderTags bounds the tagged fields of a request header. Kafka defines none.
	maxHeaderTags = 64
	// eagerFrame is how much of a frame is allocated before any of it has arrived, so that a
	// connection that only claims to send 100 MiB costs 64 KiB.
	eagerFrame = 64 << 10
	// frameGrowth bounds a frame's buffer as a multiple of the bytes that have arrived.
	frameGrowth = 8
	// minFrame is the size of key, version and correlation id.
	minFrame = 8
)

// ErrFrameLength reports a request that is too short or too long.
var ErrFrameLength = errors.New("request length out of bounds")

var errHeader = errors.New("malformed request header")

// Header is the header of a request.
type Header struct {
	Key           int16
	Version       int16
	CorrelationID int32
	ClientID      string // "" if null
}

// FrameLength decodes the length prefix of a request and checks it against limit.
func FrameLength(prefix [4]byte, limit int32) (int, error) {
	n := int32(binary.BigEndian.Uint32(prefix[:]))
	if n < minFrame || n > limit {
		return 0, fmt.Errorf("%w: %d, allowed are %d to %d (socket.request.max.bytes)", ErrFrameLength, n, minFrame, limit)
	}
	return int(n), nil
}

// ReadFrame reads a frame of a size that [FrameLength] has accepted. fill must fill the slice that
// it is given, or fail. Beyond 64 KiB the buffer grows only as bytes arrive.
func ReadFrame(size int, fill func([]byte) error) ([]byte, error) {
	frame := make([]byte, min(size, eagerFrame))
	if err := fill(frame); err != nil {
		return nil, err
	}
	for len(frame) < size {
		arrived := len(frame)
		grown := make([]byte, min(size, frameGrowth*arrived))
		copy(grown, frame)
		frame = grown
		if err := fill(frame[arrived:]); err != nil {
			return nil, err
		}
	}
	return frame, nil
}

// decodeHeader splits a frame into header and body. It asks flexible whether the header of this key
// and version has tagged fields.
func decodeHeader(frame []byte, flexible func(key, version int16) bool) (Header, []byte, error) {
	if len(frame) < minFrame+2 {
		return Header{}, nil, fmt.Errorf("%w: %d bytes", errHeader, len(frame))
	}
	h := Header{
		Key:           int16(binary.BigEndian.Uint16(frame)),
		Version:       int16(binary.BigEndian.Uint16(frame[2:])),
		CorrelationID: int32(binary.BigEndian.Uint32(frame[4:])),
	}
	rest := frame[minFrame:]
	n := int(int16(binary.BigEndian.Uint16(rest)))
	rest = rest[2:]
	if n > len(rest) || n < -1 {
		return h, nil, fmt.Errorf("%w: client id of %d bytes, %d are left", errHeader, n, len(rest))
	}
	if n > 0 {
		h.ClientID, rest = string(rest[:n]), rest[n:]
	}
	if !flexible(h.Key, h.Version) {
		return h, rest, nil
	}
	s := scanner{left: rest, maxTags: maxHeaderTags}
	if err := s.tags(nil); err != nil {
		return h, nil, fmt.Errorf("%w: %w", errHeader, err)
	}
	return h, s.left, nil
}
