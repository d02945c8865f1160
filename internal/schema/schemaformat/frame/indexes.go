package frame

import (
	"encoding/binary"
	"errors"
	"math"
)

// maxIndexes is the deepest nesting of messages that a payload may name.
const maxIndexes = 100

var errIndexes = errors.New("the payload does not begin with Protobuf message indexes; " +
	"write it with a serializer that has Confluent's framing")

// AppendIndexes appends the position of a Protobuf message in its file: the index of a top-level
// message, then that of each nested one. An empty path means the first message.
func AppendIndexes(dst []byte, path []int) []byte {
	if len(path) == 1 && path[0] == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(path)))
	for _, index := range path {
		dst = binary.AppendVarint(dst, int64(index))
	}
	return dst
}

// Indexes splits a Protobuf payload into the message's position, which is never empty, and its
// bytes. Where the compiler inlines the call, a short path stays on the caller's stack.
func Indexes(payload []byte) (path []int, rest []byte, err error) {
	return readIndexes(make([]int, 0, 8), payload)
}

func readIndexes(path []int, payload []byte) ([]int, []byte, error) {
	count, n := binary.Varint(payload)
	if n <= 0 || count < 0 || count > maxIndexes {
		return nil, nil, errIndexes
	}
	payload = payload[n:]
	if count == 0 {
		return append(path, 0), payload, nil
	}
	for range count {
		index, n := binary.Varint(payload)
		if n <= 0 || index < 0 || index > math.MaxInt32 {
			return nil, nil, errIndexes
		}
		path, payload = append(path, int(index)), payload[n:]
	}
	return path, payload, nil
}
