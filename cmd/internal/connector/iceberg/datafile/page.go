package datafile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/bits"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// lengthBytes is the size of the length that Parquet puts before byte arrays and levels.
const lengthBytes = 4

var errShortPage = errors.New("a page has less data than its header says")

// page is whole rows of one column, not yet encoded.
type page struct {
	definitions []byte // a level for each value, null or not
	repetitions []byte // the same, but empty outside lists and maps
	values      []byte // those that are not null, in PLAIN encoding, but a boolean takes a byte
}

func (p *page) size() int     { return len(p.definitions) + len(p.repetitions) + len(p.values) }
func (p *page) capacity() int { return cap(p.definitions) + cap(p.repetitions) + cap(p.values) }

func (p *page) reset() {
	p.definitions = p.definitions[:0]
	p.repetitions = p.repetitions[:0]
	p.values = p.values[:0]
}

func (p *page) copyFrom(other *page) {
	p.definitions = append(p.definitions[:0], other.definitions...)
	p.repetitions = append(p.repetitions[:0], other.repetitions...)
	p.values = append(p.values[:0], other.values...)
}

func (p *page) addLevels(l *leaf, repetition, definition byte) {
	p.definitions = append(p.definitions, definition)
	if l.repetition > 0 {
		p.repetitions = append(p.repetitions, repetition)
	}
}

func (p *page) repetitionAt(index int) byte {
	if len(p.repetitions) == 0 {
		return 0
	}
	return p.repetitions[index]
}

func (p *page) rows() int {
	if len(p.repetitions) == 0 {
		return len(p.definitions)
	}
	return bytes.Count(p.repetitions, []byte{0})
}

func (p *page) nonNulls(l *leaf) int { return bytes.Count(p.definitions, []byte{l.definition}) }

// pageHeader is the part of format.PageHeader that these files use. That type leaves out a checksum
// that is zero, and always writes page statistics.
type pageHeader struct {
	Type              format.PageType `thrift:"1,required"`
	UncompressedBytes int32           `thrift:"2,required"`
	CompressedBytes   int32           `thrift:"3,required"`
	Checksum          int32           `thrift:"4,required"`
	Data              dataPageHeader  `thrift:"5,required"`
}

type dataPageHeader struct {
	Values             int32           `thrift:"1,required"`
	Encoding           format.Encoding `thrift:"2,required"`
	DefinitionEncoding format.Encoding `thrift:"3,required"`
	RepetitionEncoding format.Encoding `thrift:"4,required"`
}

// All Writers share the compressor, the decompressor and the scratch buffers.
var (
	compressor = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil,
			zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithAllLitEntropyCompression(true), // Halves random hexadecimal ids.
			zstd.WithWindowSize(1<<20),
			zstd.WithEncoderConcurrency(2),
			zstd.WithEncoderCRC(false)) // The page has its own.
	})
	decompressor = sync.OnceValues(func() (*zstd.Decoder, error) { return zstd.NewReader(nil) })
	scratchPool  = sync.Pool{New: func() any { return new(scratch) }}
)

// scratch is the buffers in which a page is encoded.
type scratch struct{ levels, body, compressed []byte }

// encodePage returns a page as the file has it, with its header, and its size without compression.
func encodePage(l *leaf, p *page) (encoded []byte, uncompressedBytes int, err error) {
	s := scratchPool.Get().(*scratch)
	defer scratchPool.Put(s)

	s.body = s.body[:0]
	if err := s.appendLevels(p.repetitions, l.repetition); err != nil {
		return nil, 0, err
	}
	if err := s.appendLevels(p.definitions, l.definition); err != nil {
		return nil, 0, err
	}
	if l.physical == format.Boolean {
		s.body = appendBits(s.body, p.values)
	} else {
		s.body = append(s.body, p.values...)
	}

	encoder, err := compressor()
	if err != nil {
		return nil, 0, err
	}
	s.compressed = encoder.EncodeAll(s.body, s.compressed[:0])

	header, err := thrift.Marshal(new(thrift.CompactProtocol), &pageHeader{
		Type:              format.DataPage,
		UncompressedBytes: int32(len(s.body)),
		CompressedBytes:   int32(len(s.compressed)),
		Checksum:          int32(crc32.ChecksumIEEE(s.compressed)),
		Data: dataPageHeader{
			Values:             int32(len(p.definitions)),
			Encoding:           format.Plain,
			DefinitionEncoding: format.RLE,
			RepetitionEncoding: format.RLE,
		},
	})
	return slices.Concat(header, s.compressed), len(header) + len(s.body), err
}

// appendLevels adds levels to the body. Parquet omits those that can only be zero.
func (s *scratch) appendLevels(levels []byte, highest byte) (err error) {
	if highest == 0 {
		return nil
	}

	encoding := rle.Encoding{BitWidth: bits.Len8(highest)}
	s.levels, err = encoding.EncodeLevels(s.levels, levels)
	if err != nil {
		return err
	}

	s.body = binary.LittleEndian.AppendUint32(s.body, uint32(len(s.levels)))
	s.body = append(s.body, s.levels...)
	return nil
}

// appendBits packs booleans eight to a byte, from the lowest bit.
func appendBits(packed, booleans []byte) []byte {
	for i, boolean := range booleans {
		if i%8 == 0 {
			packed = append(packed, 0)
		}
		packed[len(packed)-1] |= boolean << (i % 8)
	}
	return packed
}

// pageDecoder reads what encodePage wrote, and reuses its buffers for each page.
type pageDecoder struct {
	page     page
	body     []byte
	booleans []byte
}

// decode reads the next page of a chunk into d.page.
func (d *pageDecoder) decode(l *leaf, pages *bytes.Buffer) error {
	count, err := d.decompress(pages)
	if err != nil {
		return err
	}

	d.page.reset()
	body := bytes.NewBuffer(d.body)
	if l.repetition > 0 {
		d.page.repetitions, err = readLevels(d.page.repetitions, body, l.repetition, count)
		if err != nil {
			return err
		}
	}
	d.page.definitions, err = readLevels(d.page.definitions, body, l.definition, count)
	if err != nil {
		return err
	}

	d.page.values = body.Bytes()
	if l.physical == format.Boolean {
		return d.unpackBits(d.page.nonNulls(l))
	}
	return nil
}

// decompress verifies the next page of a chunk, fills d.body, and returns the number of values.
func (d *pageDecoder) decompress(pages *bytes.Buffer) (count int, err error) {
	var header pageHeader
	reader := new(thrift.CompactProtocol).NewReader(pages)
	if err := thrift.NewDecoder(reader).Decode(&header); err != nil {
		return 0, err
	}
	if header.Type != format.DataPage || header.Data.Encoding != format.Plain {
		return 0, errors.New("a page has an encoding that this version does not write")
	}

	compressed := pages.Next(int(header.CompressedBytes))
	if int32(crc32.ChecksumIEEE(compressed)) != header.Checksum {
		return 0, errors.New("a page does not match its checksum")
	}

	decoder, err := decompressor()
	if err != nil {
		return 0, err
	}
	d.body, err = decoder.DecodeAll(compressed, d.body[:0])
	return int(header.Data.Values), err
}

// unpackBits undoes appendBits for the values of d.page.
func (d *pageDecoder) unpackBits(count int) error {
	packed := d.page.values
	if len(packed)*8 < count {
		return errShortPage
	}

	d.booleans = d.booleans[:0]
	for i := range count {
		d.booleans = append(d.booleans, packed[i/8]>>(i%8)&1)
	}
	d.page.values = d.booleans
	return nil
}

// readLevels reads count levels from the body of a page into an empty buffer.
func readLevels(buffer []byte, body *bytes.Buffer, highest byte, count int) ([]byte, error) {
	if highest == 0 {
		return append(buffer, make([]byte, count)...), nil
	}
	if body.Len() < lengthBytes {
		return nil, errShortPage
	}

	length := binary.LittleEndian.Uint32(body.Next(lengthBytes))
	encoding := rle.Encoding{BitWidth: bits.Len8(highest)}
	levels, err := encoding.DecodeLevels(buffer, body.Next(int(length)))
	if err != nil {
		return nil, err
	}
	if len(levels) < count {
		return nil, errShortPage
	}
	return levels[:count], nil
}
