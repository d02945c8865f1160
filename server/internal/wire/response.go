package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// EncodeResponse returns the frame of the response to the request with header h, in h's version.
func EncodeResponse(h Header, response kmsg.Response) []byte {
	response.SetVersion(h.Version)
	tags := response.IsFlexible() && h.Key != int16(kmsg.ApiVersions)
	b := AppendResponseBody(AppendResponseHeader(make([]byte, 0, 256), h.CorrelationID, tags), response)
	SetResponseLength(b, int64(len(b)))
	return b
}

// AppendResponseHeader begins a response that the caller encodes by hand. The caller must fill in
// the length with [SetResponseLength].
func AppendResponseHeader(b []byte, correlationID int32, tags bool) []byte {
	b = append(b, 0, 0, 0, 0)
	b = binary.BigEndian.AppendUint32(b, uint32(correlationID))
	if tags {
		b = append(b, 0)
	}
	return b
}

// SetResponseLength writes the length prefix of a response of total bytes, prefix included, into
// the first four bytes of b.
func SetResponseLength(b []byte, total int64) {
	binary.BigEndian.PutUint32(b, uint32(total-4))
}
