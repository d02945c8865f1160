package relay

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/wire"
)

// mirror hands a broker's calls to its own handler, as if they came from a peer.
type mirror struct {
	Peers
	handler replication.Handler
}

func (*mirror) Node() metadata.NodeID { return 1 }

func (m *mirror) Handle(_ replication.Method, handler replication.Handler) { m.handler = handler }

func (m *mirror) Call(ctx context.Context, _ metadata.NodeID, class replication.Class, method replication.Method, body []byte) (reply []byte, err error) {
	m.handler(replication.NewRequest(ctx, replication.Peer{Cluster: "c"}, class, method, body,
		func(bodies [][]byte, failure error) { reply, err = slices.Concat(bodies...), failure }))
	return reply, err
}

func TestRequestsOfPeersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, proceed := New(t.Context(), &mirror{}, nil, 64<<20, slog.Default()), make(chan bool)
		service := Register(r, "wait", func(context.Context, []byte) bool { return <-proceed })
		r.Start()
		results := make(chan error)
		for range 2 { // the second round needs the memory of the first
			for range 3 {
				go func() {
					_, err := service.Ask(t.Context(), 2, make([]byte, r.size/3))
					results <- err
				}()
			}
			if err := <-results; !errors.Is(err, ErrNotSent) {
				t.Fatalf("the request beyond the bound: %v", err)
			}
			for range 2 {
				proceed <- true
				if err := <-results; err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

func TestOverlongStringIsRefused(t *testing.T) {
	r := New(t.Context(), &mirror{}, nil, 64<<20, slog.Default())
	request := &kmsg.OffsetFetchRequest{Version: 7, Group: strings.Repeat("g", wire.MaxStringBytes+1)}

	_, err := r.Request(t.Context(), 1, acl.Subject{}, request, 1<<20)
	if !errors.Is(err, kerr.InvalidRequest) || !strings.Contains(err.Error(), "more than 32767 bytes") {
		t.Errorf("got %v, want an invalid request and the limit", err)
	}
}
