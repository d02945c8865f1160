package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestKgoTransportReturnsWhenTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := kgo.NewClient(kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			ours, frozen := net.Pipe()
			go io.Copy(io.Discard, frozen)
			return ours, nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		service := New(KgoTransport(client))
		for name, send := range map[string]sendFunc{"Request": service.routed(), "RequestBroker": service.to(1)} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			begun := time.Now()
			_, err := send(ctx, kmsg.NewPtrMetadataRequest())
			cancel()
			if took := time.Since(begun); took > time.Second+abandonAfter || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s returns after %s with %v", name, took, err)
			}
		}
	})
}
