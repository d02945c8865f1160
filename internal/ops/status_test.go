package ops

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

type fakeBroker func(kmsg.Request) (kmsg.Response, error)

func (b fakeBroker) Request(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	return b(request)
}

// sends returns a broker that knows one tagged field of DescribeCluster. The tests spell out the
// numbers, since released brokers have them.
func sends(tag uint32, content string) fakeBroker {
	return func(request kmsg.Request) (kmsg.Response, error) {
		response := kmsg.NewPtrDescribeClusterResponse()
		if r := request.(*kmsg.DescribeClusterRequest); r.IncludeFencedBrokers && tags.Has(&r.UnknownTags, tag) {
			response.UnknownTags.Set(tag, []byte(content))
		}
		return response, nil
	}
}

// Broker and clients share one type, so no other test would notice a renamed field.
func TestStatusKeepsItsJSONNames(t *testing.T) {
	const sent = `{"node":1,"version":"v1","go":"go1","platform":"linux/amd64","cpus":2,"started":"2026-01-02T03:04:05Z",
		"level":3,"target_level":4,"max_level":5,"rpc_listen":":1","http":":2","https":true,"local":":3","remote":":4",
		"memory":{"limit":1,"minimum":2,"requests":3,"http":4,"cache":5,"replicas":6},"file_limit":7,"open_segments":8,"replicas":9,
		"limits":[{"key":"k","of":"topics","used":1,"max":2,"hint":"h"}],"hung_disks":["d"],
		"brokers":[{"node":2,"version":"v2","rpc":":5","reached":true,"max_level":5,"confirmed":true}],
		"security":{"listeners":[{"name":"n","protocol":"SSL","address":":6","login":true,"connections":1}],
			"rpc":{"mode":"optional","problem":"p","links":[{"node":2,"protocol":"tls","problem":"q"}],"tls_connections":1,"plaintext_connections":2},
			"audit":true,"audit_problem":"a","rpc_tls_recorded":true,"authorizer":"log","has_superuser":true},
		"warnings":[{"name":"n","message":"m","hint":"h","failure":true}],"certificates_expire":"2027-01-02T03:04:05Z"}`
	var want bytes.Buffer
	if err := json.Compact(&want, []byte(sent)); err != nil {
		t.Fatal(err)
	}
	status, _, err := Status(t.Context(), sends(10_000, sent))
	if got, _ := json.Marshal(status); err != nil || string(got) != want.String() {
		t.Errorf("got  %s, %v\nwant %s", got, err, &want)
	}
}

func TestNoStatus(t *testing.T) {
	for name, c := range map[string]struct {
		broker fakeBroker
		err    error
	}{
		"Kafka":           {sends(1, "{}"), nil},
		"another product": {sends(10_000, `{"node":"one"}`), nil},
		"no response":     {func(kmsg.Request) (kmsg.Response, error) { return nil, io.EOF }, io.EOF},
		"denied": {func(kmsg.Request) (kmsg.Response, error) {
			return &kmsg.DescribeClusterResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}, nil
		}, kerr.ClusterAuthorizationFailed},
	} {
		if status, response, err := Status(t.Context(), c.broker); status != nil || err != c.err || (response == nil) != (err == io.EOF) {
			t.Errorf("%s: got %v, %v, %v", name, status, response, err)
		}
		if now, err := Clock(t.Context(), c.broker); err == nil {
			t.Errorf("%s: the clock reads %s", name, now)
		}
	}
}

func TestClock(t *testing.T) {
	if now, err := Clock(t.Context(), sends(10_001, "1970-01-01T00:00:01.000000002Z")); err != nil || !now.Equal(time.Unix(1, 2)) {
		t.Errorf("got %s, %v", now, err)
	}
}
