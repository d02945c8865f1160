package network

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAByteASecondIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPipedListener(t, Config{})
		c := l.connect(t)
		for i, b := range append(binary.BigEndian.AppendUint32(nil, 100<<20), make([]byte, 100)...) {
			if _, err := c.Write([]byte{b}); err != nil {
				break
			}
			if elapse(time.Second); l.config.Memory.InUse() > 0 || i > 40 {
				t.Fatalf("after %d s it is there, with %d bytes", i, l.config.Memory.InUse())
			}
		}
		if l.log.count(errSlowRequest.Error()) != 1 {
			t.Error("the log does not say why")
		}
	})
}

func TestIdleClientIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPipedListener(t, Config{IdleTimeout: 50 * time.Millisecond})
		c := l.connect(t)
		c.ping()
		c.expectClosed()
		if synctest.Wait(); l.Connections() != 0 {
			t.Error("the connection is still counted")
		}
	})
}

// slowHandler takes a second over each response.
var slowHandler = &fakeHandler{respond: func(ctx context.Context, r *Request) (*Response, error) {
	select {
	case <-time.After(time.Second):
		return responseOf(r, 0), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}}

// A connection that waits for a response is not idle.
func TestWaitingIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPipedListener(t, Config{Handler: slowHandler, IdleTimeout: 30 * time.Millisecond}).connect(t)
		c.ping()
		c.ping()
	})
}

// A request does not keep the memory that was guessed for it while it waits. The members of a large
// group would use up the memory that the rest need to join.
func TestWaitingRequestKeepsNoGuess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPipedListener(t, Config{Handler: slowHandler})
		l.connect(t).send(&kmsg.FetchRequest{Version: 12, Rack: string(make([]byte, readBuffer))})
		if synctest.Wait(); l.config.Memory.InUse() > 0 {
			t.Errorf("a small request holds %d bytes", l.config.Memory.InUse())
		}
	})
}

// Requests that came together keep that time while they wait for their turn, and the next has its own.
func TestArrivedIsTheTimeOfTheRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const together = freeCalls + 2
		arrivals := make(chan time.Time, together+1)
		handler := &fakeHandler{respond: slowHandler.respond, begin: func(r *Request) { arrivals <- r.Arrived }}
		c := newPipedListener(t, Config{Handler: handler}).connect(t)

		elapse(time.Second) // while the reader waits in Read
		sent := time.Now()
		c.send(slices.Repeat([]kmsg.Request{&kmsg.HeartbeatRequest{}}, together)...)
		for i := range together {
			c.receive()
			arrived := <-arrivals
			if !arrived.Equal(sent) {
				t.Errorf("request %d arrived at %v, want %v", i, arrived, sent)
			}
		}

		sent = time.Now()
		c.ping()
		arrived := <-arrivals
		if !arrived.Equal(sent) {
			t.Errorf("the later request arrived at %v, want %v", arrived, sent)
		}
	})
}
