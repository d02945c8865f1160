package client

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client/internal/liveness"
)

// TestPastFrozen: only a frozen broker makes a read worth repeating, also as one of several.
func TestPastFrozen(t *testing.T) {
	offline, err := kgo.NewClient(kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("offline") }))
	if err != nil {
		t.Fatal(err)
	}
	defer offline.Close()
	admin, denied := (&Client{kgo: offline}).Admin(), errors.New("denied")
	partly := &kadm.ShardErrors{Errs: []kadm.ShardError{{Err: denied}, {Err: liveness.ErrFrozen}}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	results, reads := []error{liveness.ErrFrozen, partly, denied, nil}, 0
	if _, err := pastFrozen(ctx, admin, func() (int, error) { reads++; return 0, results[reads-1] }); err != denied {
		t.Errorf("ends with %v after %d reads", err, reads)
	}
}
