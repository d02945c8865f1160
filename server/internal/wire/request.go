package wire

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var errUnknownAPI = errors.New("unknown API key or version")

// API is the range of versions that the broker serves for one key. The zero value stands for a key
// that it does not serve.
type API struct {
	// Name is Kafka's name of the API, for error messages.
	Name string
	// MinVersion and MaxVersion are both included.
	MinVersion, MaxVersion int16
}

func (a API) serves(version int16) bool {
	return a.Name != "" && version >= a.MinVersion && version <= a.MaxVersion
}

// DecodeRequest decodes a frame whose key belongs to api. Before it allocates the body, it calls
// reserve with the bytes that the body will take beyond the frame, and stops if that fails.
//
// An unknown key, an unsupported version and a malformed body are errors, on which Kafka too closes
// the connection. The exception is an unsupported version of ApiVersions: it is returned with a nil
// body, so that the response can list the supported versions (KIP-511).
func DecodeRequest(frame []byte, api API, reserve func(cost int64) error) (Header, kmsg.Request, error) {
	var body kmsg.Request
	h, rest, err := decodeHeader(frame, func(key, version int16) bool {
		if !api.serves(version) {
			return false
		}
		body = kmsg.RequestForKey(key)
		body.SetVersion(version)
		return body.IsFlexible()
	})
	switch {
	case err != nil:
		return h, nil, err
	case api.Name == "":
		return h, nil, fmt.Errorf("%w: key %d", errUnknownAPI, h.Key)
	case body == nil && h.Key == int16(kmsg.ApiVersions):
		return h, nil, nil
	case body == nil:
		return h, nil, fmt.Errorf("%w: %s version %d, spoken are %d to %d",
			errUnknownAPI, api.Name, h.Version, api.MinVersion, api.MaxVersion)
	}
	cost, err := scanBody(rest, schemaOf(h.Key), h.Version, body.IsFlexible())
	if err == nil {
		err = reserve(cost)
	}
	if err == nil {
		err = body.ReadFrom(rest)
	}
	if err != nil {
		return h, nil, fmt.Errorf("decode %s version %d: %w", api.Name, h.Version, err)
	}
	return h, body, nil
}
