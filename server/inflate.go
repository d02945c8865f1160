package server

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/configs"
)

// codecClients are the names, as sent in ApiVersions, of client libraries that
// decode every codec. They get the stored bytes; all others, and those that send
// no name, get batches inflated, because a client without zstd fails on records
// that its own producers never compressed. `make interop` holds the list against
// the real clients.
//
// A name belongs here only if the library has all codecs as it is usually installed.
// "kafka-python" is the same with and without its extras. So is "librdkafka", the
// name of every binding that gives none of its own: Rust's rdkafka builds it
// without zstd unless asked, and node-rdkafka wherever it finds no libzstd.
var codecClients = []string{
	"apache-kafka-java",
	"kgo",
	"confluent-kafka-go",
	"confluent-kafka-python",
	"confluent-kafka-dotnet",
	"confluent-kafka-javascript",
	"krafka", // only its encoder of zstd is optional
	"sarama",
	"millrace-go", // package client, which the command line uses too
}

// decodesAll reports whether a client of that name decodes every codec.
func decodesAll(software string) bool {
	name := strings.ToLower(software)
	for _, known := range codecClients {
		if name == known {
			return true
		}
	}
	return false
}

// zstdVersion is the first Fetch version whose clients know zstd (KIP-110).
const zstdVersion = 10

// inflates reports whether a batch of that codec is inflated on its way to the
// client, and whether it may be sent at all.
func (f *fetching) inflates(codec segment.Codec, mode string) (inflate bool, failure *failure) {
	old := codec == segment.CodecZstd && f.body.Version < zstdVersion
	switch {
	case codec == segment.CodecNone:
		return false, nil
	case mode == "never":
		if old {
			return false, fail(kerr.UnsupportedCompressionType, "")
		}
		return false, nil
	default:
		return mode == "always" || old || !decodesAll(f.client.software), nil
	}
}

const (
	// inflateRatio is what a batch that states no size is expected to grow by at most. One
	// that grows more is inflated again with as much more room: a batch
	// never takes memory before the budget gave it.
	inflateRatio = 8
	// minInflateRoom is the least room for an inflated batch.
	minInflateRoom = 64 << 10
)

// inflate replaces the result's records by inflated ones where the client needs
// that. What does not fit into maxBytes or the node's memory budget is left for the next
// fetch; a batch above the topic's limit is sent as stored, so that the client
// names the codec it lacks.
func (f *fetching) inflate(result *fetchResult, s *configs.Topic, maxBytes int64) *failure {
	if result.size == 0 || s.Inflate == "auto" && f.body.Version >= zstdVersion && decodesAll(f.client.software) ||
		s.Inflate == "never" && f.body.Version >= zstdVersion {
		return nil
	}
	// The headers first: records that need no inflating stay in their file.
	needed := false
	for at := int64(0); !needed && at < result.size; {
		b, failure := f.batchAt(result, at, s)
		if failure != nil {
			return failure
		}
		at += b.size
		needed = b.inflate
	}
	if !needed {
		return nil
	}
	var out []byte
	for at := int64(0); at < result.size; {
		b, failure := f.batchAt(result, at, s)
		if failure != nil {
			return failure
		}
		space := maxBytes - int64(len(out))
		if f.bytes == 0 && out == nil { // the first batch of a response is sent whatever its size
			space = math.MaxInt64
		}
		more, err := f.addBatch(result, s, b, out, space)
		if errors.Is(err, errFetchLimit) {
			result.claimed = maxBytes
			break
		}
		if err != nil {
			return readFailure(err)
		}
		if more == nil {
			break
		}
		out = more
		at += b.size
	}
	result.bytes, result.size = out, int64(len(out))
	return nil
}

// storedBatch is a batch in a slice.
type storedBatch struct {
	position int64 // in the slice
	size     int64 // in bytes
	stated   int64 // see segment.StatedSize
	inflate  bool
}

// batchAt looks at the header of the batch at a position of a result.
func (f *fetching) batchAt(result *fetchResult, at int64, s *configs.Topic) (storedBatch, *failure) {
	var room [segment.StatedPrefix]byte
	head, err := sliceBytes(&result.slice, at, room[:min(int64(len(room)), result.size-at)])
	if err != nil {
		return storedBatch{}, readFailure(err)
	}
	h, err := segment.DecodeHeader(head)
	if err != nil || int64(h.FrameSize()) > result.size-at {
		f.node.logger.Error("a slice of the log is not made of whole batches", "position", result.slice.Position+at, "err", err)
		return storedBatch{}, fail(kerr.KafkaStorageError, "")
	}
	want, failure := f.inflates(h.Attributes.Codec(), s.Inflate)
	return storedBatch{at, int64(h.FrameSize()), segment.StatedSize(head, h.Attributes.Codec()), want}, failure
}

// errFetchLimit says that a batch would pass a limit of the request.
var errFetchLimit = errors.New("the batch does not fit into the response")

// addBatch appends a batch to out, inflated or as it is, if it then takes at most space bytes. Memory is taken before it
// is used: for what is read from the file, and for what may come out; the answer
// keeps only what did come out. nil ends the answer, for lack of memory.
func (f *fetching) addBatch(result *fetchResult, s *configs.Topic, b storedBatch, out []byte, space int64) ([]byte, error) {
	read := int64(0)
	if result.slice.File != nil {
		read = b.size
	}
	// One answer at a time may be larger than its budget, but not by any amount.
	limit := min(s.InflatedBytes, f.node.settings.RequestMemory/2-read-segment.HeaderSize)
	if b.inflate && b.stated > space && b.stated <= limit {
		return nil, errFetchLimit
	}
	room := min(max(min(cmp.Or(b.stated, inflateRatio*b.size), space), minInflateRoom), limit)
	for {
		if !b.inflate || limit <= 0 {
			room = b.size
		}
		taken := read + segment.HeaderSize + room
		if !f.memory.TryAdd(taken) {
			return nil, nil
		}
		frame, err := sliceBytes(&result.slice, b.position, make([]byte, read))
		if err != nil {
			f.memory.Remove(taken)
			return nil, err
		}
		frame = frame[:b.size]
		if b.inflate && limit > 0 {
			if !segment.ChecksumOK(frame) { // since the log's check; under a new CRC no client could tell
				f.memory.Remove(taken)
				return nil, errors.New("a stored batch has a wrong checksum")
			}
			plain, err := segment.Inflate(frame, room)
			if errors.Is(err, segment.ErrInflatedTooLarge) {
				f.memory.Remove(taken)
				if room >= space {
					return nil, errFetchLimit
				}
				if b.inflate = room < limit; b.inflate {
					room = min(inflateRatio*room, limit)
				}
				continue // with more room, or as stored
			}
			if err == nil { // else: it was checked when it came in; the client will say what it finds
				frame = plain
			}
		}
		if int64(len(frame)) > space {
			f.memory.Remove(taken)
			return nil, errFetchLimit
		}
		keep := min(int64(len(frame)), taken)
		f.memory.Remove(taken - keep)
		if out == nil && read > 0 { // nobody else has it: no copy is needed
			return frame, nil
		}
		return append(out, frame...), nil
	}
}

// sliceBytes is a slice's content from a position on: that of len(into) bytes read
// from its file, or what there is in memory.
func sliceBytes(s *log.Slice, position int64, into []byte) ([]byte, error) {
	if s.File == nil {
		return s.Bytes[position:], nil
	}
	if _, err := s.File.ReadAt(into, s.Position+position); err != nil {
		return nil, fmt.Errorf("read segment: %w", err)
	}
	return into, nil
}
