//go:build differential

package differential

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A scene is one conversation with both brokers. Its topics and groups have names of its own, and
// those of other scenes are left out of what it compares.
type scene struct {
	*client // the first connection
	t       *testing.T
	brokers pair
	rand    *rand.Rand
	seed    uint64 // 0 in a written scene
	prefix  string
	compare Comparer
	// topics are the scene's topics as Kafka last described them, sorted by name.
	topics []kmsg.MetadataResponseTopic
	// diverged is set once one broker made a change that the other rejected.
	diverged bool
	requests int
	// side is for the harness's own requests, which no blocked request of the scene holds up.
	side *client
}

var (
	scenePrefix = regexp.MustCompile(`scene-[0-9a-f]{8}-`)
	digits      = regexp.MustCompile(`[0-9]+`)
)

func newScene(t *testing.T) *scene { return newSceneOn(t, run.plain) }

func newSceneOn(t *testing.T, brokers pair) *scene {
	s := &scene{t: t, brokers: brokers, rand: rand.New(rand.NewPCG(0, 0)), prefix: fmt.Sprintf("scene-%08x-", rand.Uint32())}
	s.compare.Foreign = func(key string) bool { return scenePrefix.MatchString(key) && !strings.Contains(key, s.prefix) }
	s.client, s.side = s.connect(), s.connect()
	t.Cleanup(s.deleteTopics)
	return s
}

// name makes a name for a topic or group that no other scene uses.
func (s *scene) name(suffix string) string { return s.prefix + suffix }

// A client is a connection to each broker.
type client struct {
	scene           *scene
	kafka, millrace *conn
}

func (s *scene) connect() *client { return s.connectAs(s.brokers.admin) }

// connectAs returns a client that logs in, unless the account is nil.
func (s *scene) connectAs(a *account) *client {
	c := &client{s, &conn{address: s.brokers.kafka, account: a}, &conn{address: s.brokers.millrace, account: a}}
	s.t.Cleanup(c.close)
	return c
}

// close closes both connections. The next request opens new ones.
func (c *client) close() {
	c.kafka.close()
	c.millrace.close()
}

// do sends a request to both brokers and compares the responses. It returns Kafka's, or nil if
// Kafka closed the connection. The labels are conditions of the table that hold for this request.
func (c *client) do(req kmsg.Request, labels ...string) kmsg.Response {
	c.scene.t.Helper()
	return c.send(req, labels...).await()
}

// ask is do for a request to which Kafka must respond.
func ask[R kmsg.Response](s *scene, req kmsg.Request, labels ...string) R {
	s.t.Helper()
	resp, ok := s.do(req, labels...).(R)
	if !ok {
		s.t.Fatalf("Kafka closed the connection at %s", Format(req))
	}
	return resp
}

// at sets the version of a request.
func at[R kmsg.Request](version int16, req R) R {
	req.SetVersion(version)
	return req
}

// latest gives a request the newest version that both brokers serve.
func latest[R kmsg.Request](req R) R { return at(slices.Max(versions(kmsg.Key(req.Key()))), req) }

// An exchange is a request in flight to both brokers, and then their responses.
type exchange struct {
	client          *client
	req             kmsg.Request
	labels          []string
	kafka, millrace kmsg.Response
}

// send is do without the wait for the responses.
func (c *client) send(req kmsg.Request, labels ...string) *exchange {
	c.scene.t.Helper()
	return c.sendEach(req, req, labels...)
}

// sendEach is send with a request of its own for Millrace, which also has Kafka's ids.
func (c *client) sendEach(req, forMillrace kmsg.Request, labels ...string) *exchange {
	s := c.scene
	s.t.Helper()
	if err := errors.Join(c.kafka.write(req), c.millrace.write(s.compare.Translate(forMillrace))); err != nil {
		s.t.Fatal(err)
	}
	run.mu.Lock()
	defer run.mu.Unlock()
	run.sent[apiVersion{kmsg.Key(req.Key()), req.GetVersion()}] = true
	s.requests++
	return &exchange{client: c, req: req, labels: labels}
}

// await compares the responses and returns Kafka's.
func (e *exchange) await() kmsg.Response {
	s := e.client.scene
	s.t.Helper()
	e.receive()
	if changesMetadata(e.req) {
		s.settle()
	}
	e.settleTransaction()
	e.judge(e.differences())
	return e.kafka
}

// eventually repeats a request that changes nothing until the brokers agree, and until Kafka's
// response satisfies done, unless that is nil.
func (c *client) eventually(req kmsg.Request, done func(kmsg.Response) bool, labels ...string) kmsg.Response {
	c.scene.t.Helper()
	var e *exchange
	err := poll("the brokers to agree on "+Format(req), func() (bool, error) {
		e = c.send(req, labels...)
		e.receive()
		unlisted := func(d Difference) bool { return e.acceptedBy(d) == nil }
		return (done == nil || done(e.kafka)) && !slices.ContainsFunc(e.differences(), unlisted), nil
	})
	e.judge(e.differences())
	if err != nil {
		c.scene.t.Fatal(err)
	}
	return e.kafka
}

func (e *exchange) receive() {
	t := e.client.scene.t
	t.Helper()
	var err error
	if e.kafka, err = e.client.kafka.read(e.req); err != nil && !errors.Is(err, errClosed) {
		t.Fatalf("Kafka: %v\n%s", err, e)
	}
	if e.millrace, err = e.client.millrace.read(e.req); err != nil && !errors.Is(err, errClosed) {
		t.Fatalf("Millrace: %v\n%s", err, e)
	}
	if *responsesFlag {
		t.Logf("\n%s", e)
	}
}

func (e *exchange) String() string {
	s := e.client.scene
	return strings.ReplaceAll(fmt.Sprintf("request %d%s %q: %s v%d %s\n   Kafka: %s\nMillrace: %s", s.requests, e.client.kafka.account.by(), e.labels, APIName(kmsg.Key(e.req.Key())),
		e.req.GetVersion(), Format(e.req), Format(e.kafka), Format(e.millrace)), s.prefix, "~")
}

func (e *exchange) differences() []Difference {
	return e.client.scene.compare.Compare(kmsg.Key(e.req.Key()), e.kafka, e.millrace)
}

// acceptedBy returns the first row of the table that accepts a difference, or nil.
func (e *exchange) acceptedBy(d Difference) *Accepted {
	for _, row := range run.accepted {
		asked, got := conditions[row.When], outcomes[row.When]
		if row.Covers(d) && (row.When == "" || slices.Contains(e.labels, row.When) || asked != nil && asked(e.req) || got != nil && got(e.kafka)) {
			return row
		}
	}
	return nil
}

// judge fails the test for each difference that the table does not list. Only the first of each
// kind in a run is printed with its request.
func (e *exchange) judge(differences []Difference) {
	s := e.client.scene
	s.t.Helper()
	run.mu.Lock()
	defer run.mu.Unlock()
	var report []string
	for _, d := range differences {
		field := d.Path[len(d.Path)-1].Field
		oneSucceeded := field == "connection" || strings.HasSuffix(field, "ErrorCode") && (d.Kafka == "NONE" || d.Millrace == "NONE")
		s.diverged = s.diverged || oneSucceeded && !readsOnly(d.API)
		if row := e.acceptedBy(d); row != nil {
			run.matched[row] = true
			continue
		}
		s.t.Fail()
		kind := fmt.Sprint(d.API, e.labels, field, digits.ReplaceAllString(shorten(d.Kafka)+" "+shorten(d.Millrace), "0"))
		if !run.reported[kind] || *seedFlag != 0 {
			run.reported[kind] = true
			report = append(report, strings.ReplaceAll(d.String(), s.prefix, "~"))
		}
	}
	if len(report) > 0 {
		s.t.Errorf("%s\n%s\nreplay: make differential GOTESTFLAGS='%s -responses'", strings.Join(report, "\n"), e, s.replayFlags())
	}
}

func (s *scene) replayFlags() string {
	test, _, _ := strings.Cut(s.t.Name(), "/")
	if s.seed == 0 {
		return "-run " + test
	}
	return fmt.Sprintf("-run %s -seed %d", test, s.seed)
}

// readsOnly reports whether the brokers' states stay alike even if only one accepts the request.
func readsOnly(api kmsg.Key) bool {
	name := APIName(api)
	return strings.HasPrefix(name, "Describe") || strings.HasPrefix(name, "List") || slices.Contains([]kmsg.Key{
		kmsg.Fetch, kmsg.Metadata, kmsg.OffsetFetch, kmsg.FindCoordinator, kmsg.ApiVersions, kmsg.OffsetForLeaderEpoch}, api)
}
