package network

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/admission"
)

func TestSessionNamesListenerAndPrincipal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sessions := make(chan *Session, 1)
		c := newPipedListener(t, Config{Handler: &fakeHandler{connect: func(s *Session) { sessions <- s }}}).connect(t)
		s := <-sessions
		if s.Listener != "TEST" || s.Principal != "User:ANONYMOUS" || s.RemoteAddr != "pipe" {
			t.Errorf("%s from %s on %s", s.Principal, s.RemoteAddr, s.Listener)
		}
		c.ping()
		s.Drain()
		c.expectClosed()
	})
}

// A Pipelined request begins while a long poll or another of its kind waits, but not before an
// Ordered request has had its response. Responses keep the order of requests in any case.
func TestPipelinedRequestOvertakesNoOrderedOne(t *testing.T) {
	for first, overtakes := range map[kmsg.Request]bool{
		&kmsg.ProduceRequest{}: true, &kmsg.FetchRequest{}: true, &kmsg.HeartbeatRequest{}: false,
	} {
		synctest.Test(t, func(t *testing.T) {
			began := make(chan time.Time, 2)
			c := newPipedListener(t, Config{Handler: &fakeHandler{
				begin: func(*Request) { began <- time.Now() },
				respond: func(_ context.Context, r *Request) (*Response, error) {
					<-time.After(time.Second)
					return responseOf(r, 0), nil
				},
			}}).connect(t)
			c.send(first, &kmsg.ProduceRequest{})
			if order := []int32{c.receive(), c.receive()}; !slices.Equal(order, []int32{1, 2}) {
				t.Errorf("after %T: responses in the order %v", first, order)
			}
			if one, two := <-began, <-began; two.Equal(one) != overtakes {
				t.Errorf("Produce began %s after %T", two.Sub(one), first)
			}
		})
	}
}

// When a connection fails, the work that Begin has started is joined, and no other is started.
func TestFailedConnectionJoinsPipelinedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls []string
		l := newPipedListener(t, Config{Handler: &fakeHandler{
			respond: func(ctx context.Context, r *Request) (*Response, error) {
				<-ctx.Done()
				calls = append(calls, fmt.Sprint("respond ", r.CorrelationID))
				return nil, ctx.Err()
			},
			done: func(r *Request, _ error) { calls = append(calls, fmt.Sprint("done ", r.CorrelationID)) },
		}})
		c := l.connect(t)
		c.send(&kmsg.ProduceRequest{}, &kmsg.ProduceRequest{}, &kmsg.HeartbeatRequest{})
		synctest.Wait()
		c.Close()
		if synctest.Wait(); l.Connections() != 0 || !slices.Equal(calls, []string{"respond 1", "done 1", "respond 2"}) {
			t.Errorf("%d connections are left after %q", l.Connections(), calls)
		}
	})
}

// Without memory for a large response, an idempotent request waits and is handled again. Any other
// is handled once.
func TestOnlyIdempotentRequestsAreRepeated(t *testing.T) {
	for request, want := range map[kmsg.Request]int{&kmsg.MetadataRequest{}: 2, &kmsg.HeartbeatRequest{}: 1} {
		synctest.Test(t, func(t *testing.T) {
			responded, done := 0, 0
			l := newPipedListener(t, Config{Handler: &fakeHandler{
				respond: func(_ context.Context, r *Request) (*Response, error) {
					responded++
					return responseOf(r, 2*admission.Allowance), nil
				},
				done: func(*Request, error) { done++ },
			}})
			others := l.config.Memory.NewClaim(new(admission.Account), admission.ResponsePool)
			others.Charge(testMemory)
			c := l.connect(t)
			c.send(request)
			synctest.Wait()
			others.Release()
			if c.receive(); responded != want || done != 1 {
				t.Errorf("%T: %d calls of Respond and %d of Done", request, responded, done)
			}
		})
	}
}

// A client that pipelines requests behind large responses is paced until it is known to read. One
// that waits for each response is not.
func TestPipeliningClientIsPaced(t *testing.T) {
	const size, unread = 30_000, 512 << 10
	const shortPause, longPause = time.Millisecond, 50 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		large := func(_ context.Context, r *Request) (*Response, error) { return responseOf(r, size), nil }
		c := newPipedListener(t, Config{Handler: &fakeHandler{respond: large}}).connect(t)
		began, fetch := time.Now(), kmsg.Request(&kmsg.FetchRequest{})
		for range 5 {
			c.send(fetch)
			c.receive()
			synctest.Wait()
		}
		if time.Since(began) > 0 {
			t.Errorf("one after the other: %s", time.Since(began))
		}
		c.send(slices.Repeat([]kmsg.Request{fetch}, 40)...)
		for range 40 {
			synctest.Wait()
			c.receive()
		}
		if took := time.Since(began); took < 5*shortPause || took > unread/size*longPause {
			t.Errorf("pipelined: %s", took)
		}
	})
}
