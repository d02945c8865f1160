package ops

import (
	"context"
	"io"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fakeCluster is a Transport whose Request reaches one fakeBroker.
type fakeCluster struct {
	Transport
	broker fakeBroker
}

func (c fakeCluster) Request(_ context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	response, err := c.broker(request)
	return response, 1, err
}

func TestFindCoordinator(t *testing.T) {
	type entry = kmsg.FindCoordinatorResponseCoordinator
	found := entry{Key: "g", NodeID: 3, Host: "b3", Port: 9092}
	denied := entry{Key: "g", ErrorCode: kerr.GroupAuthorizationFailed.Code, ErrorMessage: new("no ACL")}
	for name, c := range map[string]struct {
		response kmsg.FindCoordinatorResponse
		want     entry
		err      error
	}{
		"version 4":         {response: kmsg.FindCoordinatorResponse{Coordinators: []entry{found}}, want: found},
		"version 4, denied": {response: kmsg.FindCoordinatorResponse{Coordinators: []entry{denied}}, want: denied},
		"version 3":         {response: kmsg.FindCoordinatorResponse{NodeID: 3, Host: "b3", Port: 9092}, want: found},
		"version 3, denied": {response: kmsg.FindCoordinatorResponse{ErrorCode: denied.ErrorCode, ErrorMessage: denied.ErrorMessage}, want: denied},
		"no response":       {err: io.EOF},
	} {
		var asked []string
		got, err := FindCoordinator(t.Context(), fakeCluster{broker: func(r kmsg.Request) (kmsg.Response, error) {
			asked = append(asked, r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys...)
			return &c.response, c.err
		}}, "g")
		if !reflect.DeepEqual(got, c.want) || err != c.err || !slices.Equal(asked, []string{"g"}) {
			t.Errorf("%s: asked for %q, and got %+v, %v", name, asked, got, err)
		}
	}
}
