package outbox

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/client"
)

// HeaderID is the header with an event's id, a UUID as text. Every delivery of the event has the
// same one.
const HeaderID = "outbox.id"

// wholeTopic is the key hash of a failure that concerns every key of its topic.
const wholeTopic = 0

// lane is the events that keep their order among each other. Two keys with the same hash merely
// share a lane.
type lane struct {
	topic   string
	keyHash int64
}

// event is a row of the outbox.
type event struct {
	lane
	seq    int64
	id     string
	record *client.Record
	err    error // why the row gives no record
}

// newID returns a UUID of version 7, whose order in time keeps an inbox's index compact.
func newID() string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], uint64(time.Now().UnixMilli())<<16)
	rand.Read(b[6:])
	b[6], b[8] = b[6]&0x0f|0x70, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// hashKey is never wholeTopic. An event with a null key gets a lane of its own.
func hashKey(key []byte, id string) int64 {
	if key == nil {
		key = []byte(id)
	}
	sum := sha256.Sum256(key)
	return int64(binary.BigEndian.Uint64(sum[:]) | 1)
}

// appendField writes a length, which is -1 for null, and the bytes, as a Kafka record does.
func appendField(to, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(to, -1)
	}
	return append(binary.AppendVarint(to, int64(len(field))), field...)
}

func encodeHeaders(headers []client.Header) []byte {
	encoded := []byte{}
	for _, h := range headers {
		encoded = appendField(appendField(encoded, []byte(h.Key)), h.Value)
	}
	return encoded
}

var errHeaders = errors.New("the column headers of its row is damaged")

func decodeHeaders(encoded []byte) ([]client.Header, error) {
	var headers []client.Header
	for len(encoded) > 0 {
		var fields [2][]byte
		for i := range fields {
			length, n := binary.Varint(encoded)
			if n <= 0 || length < -1 || length > int64(len(encoded)-n) {
				return nil, errHeaders
			}
			if encoded = encoded[n:]; length >= 0 {
				fields[i], encoded = encoded[:length:length], encoded[length:]
			}
		}
		headers = append(headers, client.Header{Key: string(fields[0]), Value: fields[1]})
	}
	return headers, nil
}
