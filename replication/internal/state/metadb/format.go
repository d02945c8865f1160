package metadb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// What segment.FormatMetadata2 adds to raft-boltdb's two buckets.
//
// "logs": an entry's Extensions begin with the CRC32C (4) of
//
//	index (8) | term (8) | type (1) | data (4+n) | the rest of the extensions
//
// "conf": all values of the stable store are one, under valuesKey, so that none can be lost
// alone. It is an envelope of that format, with the body
//
//	count (4) | count x [key (4+n) | value (4+n)]      in the order of the keys
//
// The keys of segment.FormatMetadata1 may be left beside it, and say nothing then.
const (
	valuesKey = "millrace/values"
	sumSize   = 4
)

// IdentityKey is the key in the stable store whose value distinguishes this directory from all
// others. It is set before anything else.
const IdentityKey = "millrace/identity"

// v1Keys lists all keys of segment.FormatMetadata1.
var v1Keys = []string{"CurrentTerm", "LastVoteCand", "LastVoteTerm", IdentityKey}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func entrySum(entry *raft.Log) []byte {
	var e segment.Encoder
	e.Uint64(entry.Index)
	e.Uint64(entry.Term)
	e.Uint8(uint8(entry.Type))
	e.Bytes(entry.Data)
	e.Raw(entry.Extensions)
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(e.Body(), castagnoli))
}

// withSums returns copies of the entries with checksums, as they are stored.
func withSums(entries []*raft.Log) []*raft.Log {
	stored := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		stored[i] = new(*entry)
		stored[i].Extensions = append(entrySum(entry), entry.Extensions...)
	}
	return stored
}

// decodeEntries reads the bucket "logs"; summed says that each entry must have a checksum.
func decodeEntries(pairs []pair, summed bool) ([]*raft.Log, error) {
	entries := make([]*raft.Log, len(pairs))
	decoder := codec.NewDecoderBytes(nil, new(codec.MsgpackHandle))
	for i, p := range pairs {
		if len(p.key) != 8 {
			return nil, fmt.Errorf("an entry has a key of %d bytes", len(p.key))
		}
		entry, index := new(raft.Log), binary.BigEndian.Uint64(p.key)
		decoder.ResetBytes(p.value)
		if err := decoder.Decode(entry); err != nil || entry.Index != index {
			return nil, fmt.Errorf("entry %d cannot be read", index)
		}
		sum := entry.Extensions[:min(sumSize, len(entry.Extensions))]
		entry.Extensions = append([]byte(nil), entry.Extensions[len(sum):]...)
		if (summed || len(sum) > 0) && !bytes.Equal(sum, entrySum(entry)) {
			return nil, fmt.Errorf("the checksum of entry %d is wrong", index)
		}
		entries[i] = entry
	}
	return entries, nil
}

func encodeValues(values map[string]string) []byte {
	var e segment.Encoder
	e.Uint32(uint32(len(values)))
	for _, key := range slices.Sorted(maps.Keys(values)) {
		e.String(key)
		e.String(values[key])
	}
	return segment.Wrap(segment.FormatMetadata2, e.Body())
}

// decodeValues reads the bucket "conf", and tells whether it is of segment.FormatMetadata2.
func decodeValues(pairs []pair) (values map[string]string, summed bool, err error) {
	values = map[string]string{}
	at := slices.IndexFunc(pairs, func(p pair) bool { return string(p.key) == valuesKey })
	if at < 0 {
		for _, p := range pairs {
			if !slices.Contains(v1Keys, string(p.key)) {
				return nil, false, fmt.Errorf("unknown key %.40q", p.key)
			}
			values[string(p.key)] = string(p.value)
		}
		return values, false, nil
	}
	body, err := segment.Unwrap(segment.FormatMetadata2, pairs[at].value)
	if err != nil {
		return nil, false, fmt.Errorf("term and vote: %w", err)
	}
	d := segment.NewDecoder(body)
	for range d.Count(8) {
		key := d.String()
		values[key] = d.String()
	}
	return values, true, d.Finish()
}
