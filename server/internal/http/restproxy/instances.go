package restproxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

const (
	maxConsumers, consumersOfUser = 256, 64
	idleTimeout                   = 5 * time.Minute
	// A long poll is a series of short ones, between which the consumer sends its heartbeats, and the
	// broker that the client has reached notices if that has hung up.
	shortPoll, maxPoll = time.Second, 30 * time.Second

	instancePath   = " /consumers/{group}/instances/{name}"
	recordsRoute   = "GET" + instancePath + "/records"
	subscribeRoute = "POST" + instancePath + "/subscription"
	assignRoute    = "POST" + instancePath + "/assignments"
	assignedRoute  = "GET" + instancePath + "/assignments"
	commitRoute    = "POST" + instancePath + "/offsets"
	committedRoute = "GET" + instancePath + "/offsets"
	seekRoute      = "POST" + instancePath + "/positions"
	beginningRoute = seekRoute + "/beginning"
	endRoute       = seekRoute + "/end"
)

// consumerRoutes run at the broker that has the consumer, under its lock.
var consumerRoutes = map[string]func(*consumer, context.Context, operation) (any, error){
	"DELETE" + instancePath:                   (*consumer).remove,
	recordsRoute:                              (*consumer).records,
	subscribeRoute:                            (*consumer).subscribe,
	"GET" + instancePath + "/subscription":    (*consumer).showSubscription,
	"DELETE" + instancePath + "/subscription": (*consumer).unsubscribe,
	assignRoute:                               (*consumer).assign,
	assignedRoute:                             (*consumer).showAssignment,
	commitRoute:                               (*consumer).commit,
	committedRoute:                            (*consumer).showCommitted,
	seekRoute:                                 (*consumer).seek,
	beginningRoute:                            (*consumer).seekToEdge,
	endRoute:                                  (*consumer).seekToEdge,
}

// consumerID has the owner, so nobody can use another's consumer or learn of it.
type consumerID struct {
	Principal   string
	ByPassword  bool
	Group, Name string
}

// operation is a request on its way to the broker that has the consumer. Without a Route it only asks
// whether it has.
type operation struct {
	ID            consumerID
	Subject       acl.Subject
	Route, Accept string
	Body          arguments
	Wait          time.Duration
	MaxBytes      int64
}

type outcome struct {
	Found   bool
	Format  format
	Body    json.RawMessage
	Problem *web.Problem
}

func idOf(c *web.Call, name string) consumerID {
	return consumerID{c.Subject.Principal, c.Subject.ByPassword, c.R.PathValue("group"), name}
}

func (p *Proxy) createConsumer(c *web.Call) (any, error) {
	config, err := readConsumerConfig(c)
	if err != nil {
		return nil, err
	}
	created := &consumer{proxy: p, id: idOf(c, cmp.Or(config.ID, config.Name, "rest-consumer-"+rand.Text())), who: c.Subject, used: time.Now(), member: gateway.NoMember}
	created.user, created.busy = created.storedUser(), make(chan struct{}, 1)
	if err := created.configure(config); err != nil {
		return nil, err
	}
	// So a caller without rights on the group takes no place.
	if _, err := created.client().Committed(c.R.Context(), created.id.Group); err != nil {
		return nil, err
	}
	if _, exists := p.locate(c.R.Context(), created.id); exists {
		return nil, errConsumerExists
	}
	uri := c.Origin() + "/consumers/" + url.PathEscape(created.id.Group) + "/instances/" + url.PathEscape(created.id.Name)
	return object{"instance_id": created.id.Name, "base_uri": uri}, p.add(created)
}

var (
	errConsumerExists = coded(codeConsumerExists, "the group has a consumer of that name already")
	errNoConsumer     = coded(codeNoConsumer, "there is no such consumer: it was idle for %v, its broker has stopped, or it is another user's; create it again", idleTimeout)
)

func (p *Proxy) add(c *consumer) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	owned := 0
	for id := range p.consumers {
		if id.Principal == c.id.Principal && id.Principal != principals.Anonymous {
			owned++
		}
	}
	switch {
	case p.server.Stopping.Err() != nil:
		return errors.New("this broker is stopping")
	case p.consumers[c.id] != nil:
		return errConsumerExists
	case len(p.consumers) >= maxConsumers || owned >= consumersOfUser:
		return web.Errorf(http.StatusTooManyRequests, "a broker has at most %d consumers, and %d of one user: delete some, or use another broker", maxConsumers, consumersOfUser)
	}
	p.consumers[c.id] = c
	p.running.Go(func() { c.run(p.server.Stopping) })
	return nil
}

// Wait returns when all consumers have left their groups, which they do once the broker begins to stop.
func (p *Proxy) Wait() {
	p.mu.Lock()
	clear(p.consumers)
	p.mu.Unlock()
	p.running.Wait()
}

func (p *Proxy) find(id consumerID) *consumer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.consumers[id]
}

// locate returns the broker that has a consumer. Clients choose the names, so none can tell the broker.
func (p *Proxy) locate(ctx context.Context, id consumerID) (metadata.NodeID, bool) {
	if p.find(id) != nil {
		return p.cluster.Node(), true
	}
	for node, response := range p.peers.AskAll(ctx, 3*time.Second, operation{ID: id}) {
		if response.Found {
			return node, true
		}
	}
	return 0, false
}

func (p *Proxy) useConsumer(c *web.Call) (any, error) {
	// A GET of records moves the consumer, and the guard lets every GET pass.
	if err := p.server.Guard.CheckChange(c.R); err != nil {
		return nil, err
	}
	if c.R.Method == http.MethodHead {
		return nil, web.Errorf(http.StatusMethodNotAllowed, "use GET")
	}
	route := strings.TrimSuffix(c.R.Pattern, "/{$}")
	body, nothing, err := readArguments(c, route)
	millis, badTimeout := number(c, "timeout", "timeout.ms", shortPoll.Milliseconds(), maxPoll.Milliseconds())
	maxBytes, badBytes := number(c, "max_bytes", "max.bytes", responseBytes, responseBytes)
	badRequest := cmp.Or(err, badTimeout, badBytes)

	op := operation{ID: idOf(c, c.R.PathValue("name")), Subject: c.Subject, Route: route, Accept: c.R.Header.Get("Accept"), Body: body, MaxBytes: maxBytes}
	if nothing { // it still keeps the consumer from being idle
		op.Route = assignedRoute
	}
	node, found := p.locate(c.R.Context(), op.ID)
	if !found {
		// This comes before a fault of the request, since clients answer it by creating the consumer.
		return nil, errNoConsumer
	}
	if badRequest != nil {
		return nil, badRequest
	}

	if millis > shortPoll.Milliseconds() {
		if end, err := c.BeginStream(); err == nil { // otherwise the limit of ordinary connections applies
			defer end()
		}
	}
	for deadline := time.Now().Add(time.Duration(millis) * time.Millisecond); ; {
		op.Wait = min(time.Until(deadline), shortPoll)
		if route == recordsRoute && node != p.cluster.Node() { // that broker knows nothing of the memory here
			release, err := p.server.Gateway.Hold(0)
			if release(); err != nil {
				if <-time.After(pollPause); time.Now().Before(deadline) && c.R.Context().Err() == nil {
					continue
				}
				return []object{}, nil
			}
		}
		switch got, err := p.peers.Ask(c.R.Context(), node, op); {
		case err != nil:
			return nil, err
		case got.Problem != nil:
			return nil, got.Problem
		case nothing && route == commitRoute:
			return []object{}, nil
		case nothing, got.Body == nil:
			return nil, nil
		case op.Route != recordsRoute:
			return got.Body, nil
		case string(got.Body) != "[]" || !time.Now().Before(deadline) || c.R.Context().Err() != nil || c.CheckLogin() != nil:
			c.W.Header().Set("Content-Type", got.Format.mediaType())
			release, _ := p.server.Gateway.Hold(len(got.Body))
			defer release()
			_, _ = c.Write(got.Body) // these fail only if the client is gone
			_, _ = c.Write([]byte("\n"))
			return sent{}, nil
		}
	}
}

// number returns a parameter, which takes the units of a setting with that key. As in the original,
// one that is not positive stands for the default.
func number(c *web.Call, name, key string, otherwise, most int64) (int64, error) {
	text := cmp.Or(c.R.URL.Query().Get(name), "0")
	plain, _ := rules.PlainSetting(key, text) // empty after an error
	n, err := strconv.ParseInt(plain, 10, 64)
	if err != nil {
		return 0, web.Invalid("%s is %.40q, want a number", name, text)
	}
	return min(cmp.Or(max(n, 0), otherwise), most), nil
}

func (p *Proxy) operate(ctx context.Context, op operation) outcome {
	c, handle := p.find(op.ID), consumerRoutes[op.Route]
	if c == nil || handle == nil {
		return outcome{Found: c != nil, Problem: errNoConsumer}
	}
	select {
	case c.busy <- struct{}{}:
		defer func() { <-c.busy }()
	case <-ctx.Done():
		return outcome{Problem: web.ProblemOf(ctx.Err())}
	}
	if !c.exists() {
		return outcome{Problem: errNoConsumer}
	}

	if !c.who.Groups.Equal(op.Subject.Groups) {
		// With other groups, the pattern may match other topics.
		c.matchedIn = nil
	}
	c.who, c.used = op.Subject, time.Now()
	c.followTopics()
	done := outcome{Format: c.format}
	body, err := handle(c, ctx, op)
	if encoded, ok := body.(json.RawMessage); ok {
		done.Body = encoded
	} else if err == nil && body != nil {
		done.Body, err = json.Marshal(body)
	}
	if err != nil {
		done.Problem = web.ProblemOf(err)
	}
	return done
}
