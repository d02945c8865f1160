package api

import (
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/metrics"
	"github.com/millrace/millrace/server/internal/network"
)

// recorder is a link that logs its calls, and rejects the requests of one API.
type recorder struct {
	name    string
	calls   *[]string
	mu      *sync.Mutex
	rejects kmsg.Key
	err     error
}

func (l recorder) note(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*l.calls = append(*l.calls, l.name+fmt.Sprintf(format, args...))
}

func (l recorder) admit(r *request) error {
	if l.note(" admits"); r.Key != l.rejects.Int16() {
		return nil
	}
	return l.err
}

func (l recorder) done(_ *request, response *network.Response, err error) {
	if err != nil {
		l.note(" sees %v", err)
	} else {
		l.note(" sees %d", response.ErrorCode)
	}
}

func TestChainStopsAtTheFirstRejection(t *testing.T) {
	write := apitest.ProduceRequest("t", 0, apitest.ZeroBatch(10))
	for _, row := range []struct {
		name    string
		req     kmsg.Request
		second  recorder
		calls   string
		changes bool
	}{
		{"admitted", write, recorder{}, "a admits, b admits, c admits, a sees 0, b sees 0, c sees 0", true},
		{"pipelined, rejected", write, recorder{err: io.EOF}, "a admits, b admits, a sees EOF, b sees EOF, c sees EOF", false},
		{"ordered, admitted", apitest.CreateRequest("new", 1, 1), recorder{}, "a admits, b admits, c admits, a sees 0, b sees 0, c sees 0", true},
		{"ordered, rejected", apitest.CreateRequest("new", 1, 1), recorder{rejects: kmsg.CreateTopics, err: io.EOF},
			"a admits, b admits, a sees EOF, b sees EOF, c sees EOF", false},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, apitest.Options{Brokers: 1}, nil)
				n.Topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
				var calls []string
				var mu sync.Mutex
				second := row.second
				second.name, second.calls, second.mu = "b", &calls, &mu
				n.dispatcher.chain = chain{recorder{name: "a", calls: &calls, mu: &mu}, second, recorder{name: "c", calls: &calls, mu: &mu}}
				n.ListenOnPipes(t, n.listener, 0)
				c := n.Dial()
				defer c.Close()
				if second.err != nil {
					c.Send(t, row.req)
					if _, err := c.Read(make([]byte, 1)); err != io.EOF {
						t.Errorf("the connection is open: %v", err)
					}
				} else if code := apierror.FirstCode(c.Request(t, row.req)); code != 0 {
					t.Errorf("the client got code %d", code)
				}
				synctest.Wait()
				if got := strings.Join(calls, ", "); got != row.calls {
					t.Errorf("the links were called as\n%s, want\n%s", got, row.calls)
				}
				if changed := len(n.Cluster.Replica("t", 0).Records.Stored()) > 0 || n.Cluster.View().TopicCount() > 1; changed != row.changes {
					t.Errorf("the request took effect: %v", changed)
				}
			})
		})
	}
}

func TestChainOrder(t *testing.T) {
	var names []string
	for _, l := range newChain(nil) {
		names = append(names, reflect.TypeOf(l).Name())
	}
	if got := strings.Join(names, " "); got != "authenticate throttle authorize meter" {
		t.Errorf("the chain is %s", got)
	}
}

func TestChainAdmitsEveryAPIWithoutAllocating(t *testing.T) {
	c, response := newChain(metrics.New(Names())), &network.Response{}
	for _, row := range apis {
		r := newRequest(kmsg.RequestForKey(row.key))
		allocations := testing.AllocsPerRun(100, func() {
			if err := c.admit(r); err != nil {
				t.Fatalf("%s is rejected: %v", row.name, err)
			}
			c.done(r, response, nil)
		})
		if allocations > 0 {
			t.Errorf("%s: %v allocations", row.name, allocations)
		}
	}
}

func TestOnlyPreAuthAPIsPassWithoutAPrincipal(t *testing.T) {
	for _, row := range apis {
		r := newRequest(kmsg.RequestForKey(row.key))
		r.client.Principal = ""
		if err := newChain(nil).admit(r); (err == nil) != slices.Contains([]string{"ApiVersions", "SaslHandshake", "SaslAuthenticate"}, row.name) {
			t.Errorf("%s: %v", row.name, err)
		}
	}
}

func TestRowWithoutACLIsDenied(t *testing.T) {
	r := newRequest(kmsg.NewPtrMetadataRequest())
	r.row = &row{name: "Metadata"}
	if err := newChain(nil).admit(r); err == nil || !strings.Contains(err.Error(), "has no access rule") {
		t.Errorf("got %v", err)
	}
}
