package transfer

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file has the format in which millrace erase export writes a cluster's orders, and a restore reads them.

const (
	erasureFileKind   = "millrace erasures"
	erasureFileFormat = 1
)

// MaxErasureFileBytes is more than a full list takes, also after an editor has indented it.
const MaxErasureFileBytes = 512 << 20

// ErasureList is a cluster's orders at one time.
type ErasureList struct {
	Cluster string              `json:"cluster"`
	Time    time.Time           `json:"time"`
	Orders  []tags.ErasureOrder `json:"orders"`
}

// erasureFile is a list as it is stored.
type erasureFile struct {
	Kind   string `json:"kind"`
	Format int    `json:"format"`
	// Checksum covers List without its white space. A changed digit would spare an erased record, or remove another.
	Checksum string          `json:"sha256"`
	List     json.RawMessage `json:"list"`
}

func checksumOf(list []byte) string {
	var compact bytes.Buffer
	_ = json.Compact(&compact, list) // It was written or read as JSON.
	return fmt.Sprintf("%x", sha256.Sum256(compact.Bytes()))
}

// Encode returns the content of a file.
func (l ErasureList) Encode() ([]byte, error) {
	list, err := json.Marshal(l)
	if err != nil {
		return nil, err
	}

	text, err := json.Marshal(erasureFile{Kind: erasureFileKind, Format: erasureFileFormat, Checksum: checksumOf(list), List: list})
	return append(text, '\n'), err
}

// DecodeErasureList reads the content of a file. Its errors complete a sentence that names the file.
func DecodeErasureList(text []byte) (list ErasureList, _ error) {
	var file erasureFile
	err := json.Unmarshal(text, &file)
	syntax, isSyntax := errors.AsType[*json.SyntaxError](err)

	switch {
	case isSyntax && bytes.Contains(text, []byte(erasureFileKind)):
		return list, fmt.Errorf("it is cut off or damaged at byte %d", syntax.Offset)
	case err != nil, file.Kind != erasureFileKind:
		return list, errors.New("it is not from millrace erase export")
	case file.Format > erasureFileFormat:
		return list, errors.New("a newer version of millrace has written it")
	case file.Format != erasureFileFormat, file.Checksum != checksumOf(file.List):
		return list, errors.New("it was changed after millrace erase export wrote it")
	}

	if err := json.Unmarshal(file.List, &list); err != nil {
		return list, fmt.Errorf("its list is malformed: %w", err)
	}
	return list, nil
}
