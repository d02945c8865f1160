// Package offsetfile reads the offsets that "millrace group seek --to-file" is given. It tells
// three forms apart by their content:
//
//   - lines of topic, partition and offset, separated by white space, as rpk takes them;
//   - the same separated by commas, as kafka-consumer-groups exports them, with the group in front
//     if several were exported; or by semicolons, as some spreadsheets save that;
//   - the output of "millrace group describe --format json".
package offsetfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/internal/bom"
)

// maxBytes is enough for the JSON of more than 200,000 partitions.
const maxBytes = 64 << 20

// Entry is the offset of a partition.
type Entry struct {
	Topic     string
	Partition int32
	Offset    int64
	// Line is where the file has it, counted from 1.
	Line int
}

// Read returns at least one entry, and no partition twice. Of a file with several groups it takes
// the lines of this one.
func Read(r io.Reader, group string) ([]Entry, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, fmt.Errorf("it is larger than %d MiB", maxBytes>>20)
	}
	if text, err = decode(text); err != nil {
		return nil, err
	}
	var entries []Entry
	if start := bytes.TrimSpace(text); len(start) > 0 && (start[0] == '{' || start[0] == '[') {
		entries, err = parseJSON(text)
	} else {
		entries, err = parseLines(string(text), group)
	}
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, errors.New("it has no offsets")
	}
	return distinct(entries)
}

// decode gives UTF-8 with line feeds.
func decode(saved []byte) ([]byte, error) {
	text, err := bom.Decode(saved)
	if err != nil {
		return nil, err
	}
	text = bytes.ReplaceAll(text, []byte("\ufeff"), nil) // where two files were joined
	return bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n")), nil
}

// distinct drops an entry that repeats another, and refuses one that contradicts it.
func distinct(entries []Entry) (kept []Entry, _ error) {
	seen := map[Entry]Entry{}
	for _, e := range entries {
		partition := Entry{Topic: e.Topic, Partition: e.Partition}
		first, again := seen[partition]
		if !again {
			seen[partition], kept = e, append(kept, e)
		} else if first.Offset != e.Offset {
			return nil, fmt.Errorf("line %d: topic %q partition %d has offset %d here and %d in line %d",
				e.Line, e.Topic, e.Partition, e.Offset, first.Offset, first.Line)
		}
	}
	return kept, nil
}
