package schemas

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Part is the key or the value of a record.
type Part int

// The parts. They index arrays.
const (
	Key Part = iota
	Value
)

// Parts has both.
var Parts = [2]Part{Key, Value}

// Headers can name the schema of each part, in place of a prefix.
var Headers = [2]string{"__key_schema_id", "__value_schema_id"}

// String returns "key" or "value".
func (p Part) String() string { return [...]string{"key", "value"}[p] }

// Subject returns the part's usual subject for a topic.
func (p Part) Subject(topic string) string { return topic + "-" + p.String() }

// In returns a record's key or value, and the last header for it.
func (p Part) In(r *kgo.Record) (data, header []byte) {
	for _, h := range r.Headers {
		if h.Key == Headers[p] {
			header = h.Value
		}
	}
	return [...][]byte{r.Key, r.Value}[p], header
}

// Name is how a record names its schema: by ID, or if that is 0 by GUID.
type Name struct {
	ID   int32
	GUID [16]byte
}

// String returns the id or the GUID.
func (n Name) String() string {
	if g := n.GUID; n.ID == 0 {
		return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return strconv.Itoa(int(n.ID))
}

// ParseGUID reads a UUID.
func ParseGUID(text string) (guid [16]byte, ok bool) {
	raw, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	copy(guid[:], raw)
	return guid, err == nil && len(raw) == len(guid)
}

// AppendID appends the five-byte prefix.
func AppendID(dst []byte, id int32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, 0), uint32(id))
}

// ErrNoID is the error for bytes that no registry's serializer has written.
var ErrNoID = errors.New("it has no schema id")

// Split returns the schema that a key or value names, and its payload. header may be nil. Protobuf's
// message indexes begin the payload, even if they were in the header.
func Split(data, header []byte) (name Name, payload []byte, err error) {
	prefix := header
	if header == nil {
		prefix = data
	}
	switch {
	case len(prefix) >= 5 && prefix[0] == 0 && int32(binary.BigEndian.Uint32(prefix[1:])) > 0:
		name.ID, payload = int32(binary.BigEndian.Uint32(prefix[1:])), prefix[5:]
	case len(header) >= 17 && header[0] == 1:
		name.GUID, payload = [16]byte(header[1:]), header[17:]
	default:
		return name, nil, ErrNoID
	}
	if header != nil && len(payload) == 0 {
		payload = data
	} else if header != nil {
		payload = slices.Concat(payload, data)
	}
	return name, payload, nil
}
