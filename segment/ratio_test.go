package segment

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/millrace/millrace/internal/testing/paired"
)

// beside measures work on size bytes beside its bare part.
func beside(b *testing.B, size int, ours, bare func() error) {
	const turn = 32
	checked := func(work func() error) func() {
		return paired.Times(turn, func() {
			if err := work(); err != nil {
				b.Fatal(err)
			}
		})
	}
	b.SetBytes(turn * int64(size))
	paired.Run(b, checked(ours), checked(bare))
}

// BenchmarkRatioChecksum is a batch of 1,000 plain records of 1 KiB beside crc32: its header and
// CRC, as followers and readers check them, and with the walk over its records, as leaders do.
func BenchmarkRatioChecksum(b *testing.B) {
	records := make([]Record, 1000)
	for i := range records {
		records[i] = Record{Timestamp: int64(i), Value: noise(1 << 10)}
	}
	frame := Build(records, BuildOptions{})
	bare := func() error { crc32.Checksum(frame, castagnoli); return nil }
	b.Run("header", func(b *testing.B) {
		beside(b, len(frame), func() error {
			if _, err := DecodeHeader(frame); err != nil || !ChecksumOK(frame) {
				return errors.Join(err, errChecksum)
			}
			return nil
		}, bare)
	})
	b.Run("records", func(b *testing.B) {
		beside(b, len(frame), func() error { _, err := Check(frame, Limits{}); return err }, bare)
	})
}

// BenchmarkRatioCodec is Check of real events beside the codec's library, which decodes them into
// a buffer that is there.
func BenchmarkRatioCodec(b *testing.B) {
	plain := make([]byte, len(benchmarkBatch(b, CodecNone))-HeaderSize)
	fill := func(r io.Reader) error { _, err := io.ReadFull(r, plain); return err }
	unzstd, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1)) // the option is valid
	defer unzstd.Close()
	unzip, unlz4 := new(gzip.Reader), lz4.NewReader(nil)
	decoders := map[Codec]func([]byte) error{
		CodecGzip:   func(p []byte) error { return errors.Join(unzip.Reset(bytes.NewReader(p)), fill(unzip)) },
		CodecSnappy: func(p []byte) error { _, err := xerial.DecodeInto(plain, p); return err },
		CodecLZ4:    func(p []byte) error { unlz4.Reset(bytes.NewReader(p)); return fill(unlz4) },
		CodecZstd:   func(p []byte) error { _, err := unzstd.DecodeAll(p, plain[:0]); return err },
	}
	for _, codec := range allCodecs[1:] {
		b.Run(codec.String(), func(b *testing.B) {
			frame := benchmarkBatch(b, codec)
			beside(b, len(plain), func() error { _, err := Check(frame, Limits{}); return err },
				func() error { return decoders[codec](frame[HeaderSize:]) })
		})
	}
}
