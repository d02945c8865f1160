package segment

import (
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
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
	effort := effortOf(c, level)
	e, ok := effortPools[c][effort].Get().(encoder)
	if !ok {
		e = newEncoderAt(c, effort)
	}
	defer effortPools[c][effort].Put(e)
	out, err := e.encode(make([]byte, HeaderSize), plain[HeaderSize:])
	if err != nil {
		return nil, err
	}
	h.Attributes = h.Attributes&^attrCodecMask | Attributes(c)
	h.put(out)
	return append(make([]byte, 0, len(out)), out...), nil // the tail cache counts capacity
}

const (
	// maxEffort is the last step of the encoders that have the most.
	maxEffort = 9
	// lz4FastLevel is Kafka's default, at which it takes the fast compressor; at every other
	// level, also a lower one, it takes the one that searches.
	lz4FastLevel = 9
)

// effortPools keep encoders by codec and effort.
var effortPools [len(codecNames)][maxEffort + 1]sync.Pool

// effortOf is the step of our encoder that is nearest to a level of Kafka's; 0 is newEncoder's.
func effortOf(c Codec, level int) int {
	switch {
	case c == CodecGzip:
		return min(max(level, 0), maxEffort)
	case c == CodecLZ4 && level != lz4FastLevel:
		return min(max((level+1)/2, 1), maxEffort)
	case c == CodecZstd:
		return int(zstd.EncoderLevelFromZstd(level))
	}
	return 0
}

// newEncoderAt is newEncoder with an effort of effortOf, which no package refuses.
func newEncoderAt(c Codec, effort int) encoder {
	switch {
	case effort == 0:
		return newEncoder(c)
	case c == CodecGzip:
		writer, _ := gzip.NewWriterLevel(io.Discard, effort)
		return &streamEncoder{writer: writer}
	case c == CodecLZ4:
		writer := lz4.NewWriter(io.Discard)
		writer.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false), lz4.ConcurrencyOption(1),
			lz4.CompressionLevelOption(lz4.Level1<<(effort-1)))
		return &streamEncoder{writer: writer}
	default:
		writer, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
			zstd.WithEncoderLevel(zstd.EncoderLevel(effort)), zstd.WithWindowSize(zstdEncodeWindow), zstd.WithLowerEncoderMem(true))
		return zstdEncoder{writer}
	}
}
