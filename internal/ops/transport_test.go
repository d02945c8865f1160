package ops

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
		transport, request := KgoTransport(client), kmsg.NewPtrMetadataRequest
		for name, send := range map[string]func(context.Context) error{
			"Request":       func(ctx context.Context) error { _, _, err := transport.Request(ctx, request()); return err },
			"RequestBroker": func(ctx context.Context) error { _, err := transport.RequestBroker(ctx, 1, request()); return err },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			begun := time.Now()
			err := send(ctx)
			cancel()
			if took := time.Since(begun); took > time.Second+abandonAfter || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s returns after %s with %v", name, took, err)
			}
		}
	})
}
