package webhook

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/client"
)

const (
	// idBytes is how much of its hash an id keeps.
	idBytes = 16
	// envelopeBytes is room for the names of a body's fields, and for its timestamp.
	envelopeBytes = 96
)

// message is what all requests for one record have in common.
type message struct {
	id   string
	body []byte
}

// newMessage takes a record whose parts with a schema are decoded.
func newMessage(r *client.Record) message {
	return message{id: idOf(r), body: bodyOf(r)}
}

// idOf returns a record's webhook-id. Receivers store it, so it must never change. The timestamp tells
// the record from one at the same offset of an earlier topic with that name.
func idOf(r *client.Record) string {
	place := make([]byte, 0, 128)
	place = append(place, r.Topic...)
	place = binary.BigEndian.AppendUint32(place, uint32(r.Partition))
	place = binary.BigEndian.AppendUint64(place, uint64(r.Offset))
	place = binary.BigEndian.AppendUint64(place, uint64(r.Timestamp.UnixMilli()))

	sum := sha256.Sum256(place)
	return hex.EncodeToString(sum[:idBytes])
}

// bodyOf returns a record as JSON in valid UTF-8.
func bodyOf(r *client.Record) []byte {
	body := make([]byte, 0, envelopeBytes+len(r.Topic)+len(r.Key)+len(r.Value))

	body = append(body, `{"type":"`...)
	body = append(body, r.Topic...) // no character of a topic's name needs an escape
	body = append(body, `","timestamp":"`...)
	body = r.Timestamp.UTC().AppendFormat(body, time.RFC3339Nano)
	body = append(body, '"')

	body = appendKey(body, r.Key)
	body = appendData(body, r.Value)
	return append(body, '}')
}

func appendKey(body, key []byte) []byte {
	if key == nil {
		return append(body, `,"key":null`...)
	}

	// Small binary numbers are valid UTF-8, but have zero bytes.
	isText := utf8.Valid(key) && bytes.IndexByte(key, 0) < 0
	if !isText {
		return appendBase64(body, `,"key_base64":`, key)
	}

	quoted, _ := json.Marshal(string(key)) // a string cannot fail
	body = append(body, `,"key":`...)
	return append(body, quoted...)
}

// appendData copies JSON without parsing it, so numbers keep their digits and objects their order.
func appendData(body, value []byte) []byte {
	if value == nil {
		return append(body, `,"data":null`...)
	}

	isJSON := json.Valid(value) && utf8.Valid(value)
	if !isJSON {
		return appendBase64(body, `,"data_base64":`, value)
	}

	body = append(body, `,"data":`...)
	return append(body, value...)
}

func appendBase64(body []byte, field string, data []byte) []byte {
	body = append(body, field...)
	body = append(body, '"')
	body = base64.StdEncoding.AppendEncode(body, data)
	return append(body, '"')
}
