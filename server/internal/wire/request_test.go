package wire

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDecodeRequest(t *testing.T) {
	errFull := errors.New("no memory")
	metadata := &kmsg.MetadataRequest{Version: 9, Topics: make([]kmsg.MetadataRequestTopic, 3)}
	for name, row := range map[string]struct {
		request  kmsg.Request
		api      API
		reserve  error
		want     error
		reserved int64
		decoded  bool
	}{
		"served":               {metadata, API{"Metadata", 9, 9}, nil, nil, 3 * elementCost, true},
		"no memory":            {metadata, API{"Metadata", 9, 9}, errFull, errFull, 3 * elementCost, false},
		"version too old":      {metadata, API{"Metadata", 10, 12}, nil, errUnknownAPI, 0, false},
		"version too new":      {metadata, API{"Metadata", 0, 8}, nil, errUnknownAPI, 0, false},
		"key not served":       {&kmsg.MetadataRequest{}, API{}, nil, errUnknownAPI, 0, false},
		"key without a schema": {&kmsg.StopReplicaRequest{}, API{"StopReplica", 0, 0}, nil, errNoSchema, 0, false},
		"newer ApiVersions":    {&kmsg.ApiVersionsRequest{Version: 3}, API{"ApiVersions", 0, 2}, nil, nil, 0, false},
	} {
		frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("me")).AppendRequest(nil, row.request, 7)
		var reserved int64
		h, body, err := DecodeRequest(frame[4:], row.api, func(cost int64) error {
			reserved = cost
			return row.reserve
		})
		if !errors.Is(err, row.want) || reserved != row.reserved || (body != nil) != row.decoded {
			t.Errorf("%s: body %v after reserving %d bytes, %v", name, body, reserved, err)
		}
		if want := (Header{row.request.Key(), row.request.GetVersion(), 7, "me"}); h != want {
			t.Errorf("%s: header %+v, want %+v", name, h, want)
		}
	}
}
