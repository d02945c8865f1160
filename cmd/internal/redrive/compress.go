package redrive

import (
	"bytes"
	"compress/gzip"
	"context"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
)

// maxUncompressed is the size of the largest record that a client can buffer.
const maxUncompressed = 64 << 20

// produceCompressed writes a record that is larger than its topic's max.message.bytes. That limit counts
// compressed bytes, so the topic may have taken the record before, and may take it again.
func (j *Job) produceCompressed(ctx context.Context, record *client.Record) error {
	if j.compressing == nil {
		compressor, err := newSmallestOf(
			kgo.ZstdCompression().WithLevel(int(zstd.SpeedBetterCompression)),
			kgo.GzipCompression().WithLevel(gzip.BestCompression))
		if err != nil {
			return err
		}

		// A client with a batch size of its own leaves it to the broker to judge a record's size.
		options := client.WithKgo(kgo.ProducerBatchMaxBytes(maxUncompressed), kgo.WithCompressor(compressor))
		j.compressing, err = j.Connect(ctx, options)
		if err != nil {
			return err
		}
	}
	return j.compressing.Produce(ctx, record)
}

func (j *Job) closeCompressing() {
	if j.compressing != nil {
		j.compressing.Close()
		j.compressing = nil
	}
}

// smallestOf tries several codecs, since a dead letter does not say with which one its record has fitted.
type smallestOf []kgo.Compressor

func newSmallestOf(codecs ...kgo.CompressionCodec) (all smallestOf, _ error) {
	for _, codec := range codecs {
		compressor, err := kgo.DefaultCompressor(codec)
		if err != nil {
			return nil, err
		}
		all = append(all, compressor)
	}
	return all, nil
}

// Compress implements kgo.Compressor.
func (all smallestOf) Compress(_ *bytes.Buffer, src []byte, flags ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	smallest, smallestCodec := src, kgo.CodecNone
	for _, compressor := range all {
		compressed, codec := compressor.Compress(new(bytes.Buffer), src, flags...)
		if codec != kgo.CodecError && len(compressed) < len(smallest) {
			smallest, smallestCodec = compressed, codec
		}
	}
	return smallest, smallestCodec
}
