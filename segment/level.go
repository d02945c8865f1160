package segment

import (
	"math"

	"github.com/klauspost/compress/zstd"
)

// Recode returns a new frame with the records of this one in codec c, whether or not that is
// smaller: Kafka's compression.type. A frame that has the codec is returned itself. level is
// on the scale of Kafka's compression.*.level; limit and the errors are those of Inflate, and
// as there the result may be longer than MaxFrameSize. frame must have passed Check.
func Recode(frame []byte, c Codec, level int, limit int64) ([]byte, error) {
	h, err := wholeHeader(frame)
	switch {
	case err != nil:
		return nil, err
	case !c.Known():
		return nil, batchErrorf(UnsupportedCodec, "%s", c)
	case h.Attributes.Codec() == c:
		return frame, nil
	}
	plain, err := Inflate(frame, limit)
	if err != nil || c == CodecNone {
		return plain, err
	}
	return compressAt(h, plain[HeaderSize:], c, effortOf(c, level), math.MaxInt)
}

const (
	// maxEffort is the highest effort of any encoder.
	maxEffort = 9
	// quickEffort stands for zstd's negative levels, which the library lacks. It is none of its own.
	quickEffort = maxEffort
	// lz4FastLevel is Kafka's default level, at which it uses the fast compressor. At every other
	// level, even a lower one, it uses the high-compression one.
	lz4FastLevel = 9
)

// effortOf returns the effort of our encoder that is closest to a Kafka compression level. 0 is our
// default.
func effortOf(c Codec, level int) int {
	switch {
	case c == CodecGzip:
		return min(max(level, 0), maxEffort)
	case c == CodecLZ4 && level != lz4FastLevel:
		return min(max((level+1)/2, 1), maxEffort)
	case c == CodecZstd && level < 0:
		return quickEffort
	case c == CodecZstd:
		return int(zstd.EncoderLevelFromZstd(level))
	}
	return 0
}
