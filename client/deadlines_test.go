package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/client/schema"
)

// freezer stands between one client and its broker. Once it is frozen, connections are accepted and
// requests are taken, but none arrives.
type freezer struct {
	// cuts says that the open connections break at the freeze, so that the client needs new ones.
	cuts bool
	// freezesAt is asked for the key of each request. It is nil until the test arms the freezer.
	freezesAt atomic.Pointer[func(kmsg.Key) bool]
	frozen    atomic.Bool
	stuck     sync.Map // of the net.Conns on which a request was lost
}

func (f *freezer) arm(freezesAt func(kmsg.Key) bool) { f.freezesAt.Store(&freezesAt) }

func (f *freezer) option() client.Option {
	quickRetries := kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond })
	return client.WithKgo(quickRetries, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &freezingConn{Conn: conn, freezer: f, old: !f.frozen.Load()}, nil
	}))
}

type freezingConn struct {
	net.Conn
	freezer *freezer
	old     bool // it was opened before the freeze
}

// Write implements net.Conn.
func (c *freezingConn) Write(request []byte) (int, error) {
	f := c.freezer
	key := kmsg.Key(binary.BigEndian.Uint16(request[4:]))
	if freezesAt := f.freezesAt.Load(); freezesAt != nil && (*freezesAt)(key) {
		f.frozen.Store(true)
	}

	switch {
	case !f.frozen.Load():
		return c.Conn.Write(request)
	case f.cuts && c.old:
		c.Conn.Close()
		return 0, net.ErrClosed
	}
	f.stuck.Store(c.Conn, true)
	return len(request), nil
}

// subject is what a call under test works on.
type subject struct {
	c     *client.Client
	admin *client.Admin
	name  string // that nothing else has

	// These are set for the calls of their types.
	member *client.Subscription
	record *client.Record // that member has read
	table  *client.Table[string]
}

// prepare makes what the named call is a method of.
func (s *subject) prepare(ctx context.Context, call string) (err error) {
	switch receiver, _, _ := strings.Cut(call, "."); receiver {
	case "Table":
		s.table, err = s.plain().Table(ctx)
	case "Subscription":
		s.member, err = s.c.Subscribe(ctx, client.Topics("plain"), client.Group(s.name), client.CommitManually())
		if err != nil {
			return err
		}
		s.member.CloseWithin(time.Millisecond)

		// The loop stays open, since its end would close the subscription.
		next, stop := iter.Pull2(s.member.Records(ctx))
		context.AfterFunc(ctx, stop)
		s.record, err, _ = next()
	}
	return err
}

func (s subject) keyed() *client.TypedTopic[string] {
	return client.NewTopic(s.c, "keyed", client.JSON[string](), nil)
}

func (s subject) plain() *client.TypedTopic[string] {
	return client.NewTopic(s.c, "plain", client.JSON[string](), nil)
}

func (s subject) registry() *schema.Registry {
	registry, _ := schema.NewRegistry(s.c)
	return registry
}

// timedCall is an exported call that takes a context and talks to brokers.
type timedCall struct {
	name string
	// requests is before how many of its first requests the broker is frozen, in turn.
	requests int
	call     func(context.Context, subject)
}

func ignoreRecord(context.Context, *client.Record) error { return nil }

var (
	wholePlain = client.TopicPartitions{Topic: "plain"}
	retention  = client.SetConfig("retention.ms", "7d")
	noLetters  = client.ErasureSpec{Topics: []string{"letters"}, Keys: []string{"nobody"}}
	anySchema  = schema.Schema{Type: "JSON", Text: `{"type":"string"}`}
)

var timedCalls = []timedCall{
	{"Admin.Create", 1, func(ctx context.Context, s subject) { s.admin.Create(ctx, client.TopicSpec{Name: "plain"}) }},
	{"Admin.Ensure", 4, func(ctx context.Context, s subject) {
		s.admin.Ensure(ctx, client.TopicSpec{Name: "keyed", Replicas: 1, Keyed: true})
	}},
	{"Admin.List", 1, func(ctx context.Context, s subject) { s.admin.List(ctx, true) }},
	{"Admin.Describe", 1, func(ctx context.Context, s subject) { s.admin.Describe(ctx, "plain") }},
	{"Admin.Configs", 1, func(ctx context.Context, s subject) { s.admin.Configs(ctx, "plain") }},
	{"Admin.Delete", 1, func(ctx context.Context, s subject) { s.admin.Delete(ctx, s.name) }},
	{"Admin.DescribeConfigs", 1, func(ctx context.Context, s subject) { s.admin.DescribeConfigs(ctx, client.TopicResource("plain")) }},
	{"Admin.AlterConfigs", 1, func(ctx context.Context, s subject) {
		s.admin.AlterConfigs(ctx, client.TopicResource("plain"), retention)
	}},
	{"Admin.ValidateConfigs", 1, func(ctx context.Context, s subject) {
		s.admin.ValidateConfigs(ctx, client.TopicResource("plain"), retention)
	}},
	{"Admin.Resources", 1, func(ctx context.Context, s subject) { s.admin.Resources(ctx) }},
	{"Admin.Grow", 1, func(ctx context.Context, s subject) { s.admin.Grow(ctx, s.name, 2) }},
	{"Admin.ValidateGrow", 1, func(ctx context.Context, s subject) { s.admin.ValidateGrow(ctx, "plain", 2) }},
	{"Admin.Committed", 2, func(ctx context.Context, s subject) { s.admin.Committed(ctx, "readers") }},
	{"Admin.DeleteOffsets", 3, func(ctx context.Context, s subject) { s.admin.DeleteOffsets(ctx, s.name, wholePlain) }},
	{"Admin.Groups", 4, func(ctx context.Context, s subject) { s.admin.Groups(ctx) }},
	{"Admin.DeleteGroups", 2, func(ctx context.Context, s subject) { s.admin.DeleteGroups(ctx, s.name) }},
	{"Admin.Lag", 7, func(ctx context.Context, s subject) { s.admin.Lag(ctx, "readers") }},
	{"Admin.LagInRecords", 1, func(ctx context.Context, s subject) { s.admin.LagInRecords(ctx, "readers") }},
	{"Admin.ConfigureQueue", 7, func(ctx context.Context, s subject) {
		s.admin.ConfigureQueue(ctx, s.name, client.QueueSpec{DeliveryLimit: 3})
	}},
	{"Admin.Seek", 14, func(ctx context.Context, s subject) { s.admin.Seek(ctx, "readers", client.Start()) }},
	{"Admin.PlanSeek", 1, func(ctx context.Context, s subject) { s.admin.PlanSeek(ctx, "readers", client.Start()) }},
	{"Admin.ApplySeek", 1, func(ctx context.Context, s subject) { s.admin.ApplySeek(ctx, client.SeekPlan{Group: "readers"}) }},
	{"Admin.Transactions", 2, func(ctx context.Context, s subject) { s.admin.Transactions(ctx) }},
	{"Admin.AbortTransaction", 1, func(ctx context.Context, s subject) { s.admin.AbortTransaction(ctx, s.name) }},
	{"Admin.AbortDescribed", 2, func(ctx context.Context, s subject) {
		s.admin.AbortDescribed(ctx, client.TransactionInfo{ID: s.name, Timeout: time.Minute})
	}},
	{"Admin.Producers", 3, func(ctx context.Context, s subject) { s.admin.Producers(ctx) }},
	{"Admin.HangingTransactions", 2, func(ctx context.Context, s subject) { s.admin.HangingTransactions(ctx, wholePlain) }},
	{"Admin.AbortHanging", 1, func(ctx context.Context, s subject) { s.admin.AbortHanging(ctx, "plain", 0, 0) }},

	{"Client.Ping", 1, func(ctx context.Context, s subject) { s.c.Ping(ctx) }},
	{"Client.CheckWrites", 2, func(ctx context.Context, s subject) { s.c.CheckWrites(ctx, "plain") }},
	{"Client.Offsets", 8, func(ctx context.Context, s subject) { s.c.Offsets(ctx, "plain", client.Time(time.Now())) }},
	{"Client.Subscribe", 10, func(ctx context.Context, s subject) {
		s.c.Subscribe(ctx, client.Topics("plain"), client.From(client.BeforeEnd(1)))
	}},
	{"Client.Subscribe and its loop", 11, func(ctx context.Context, s subject) {
		if sub, err := s.c.Subscribe(ctx, client.Topics("plain")); err == nil {
			for range sub.Records(ctx) {
			}
		}
	}},
	{"Client.Subscribe in a group", 7, func(ctx context.Context, s subject) {
		s.c.Subscribe(ctx, client.Topics("plain"), client.Group(s.name), client.From(client.End()))
	}},
	{"Client.Run", 6, func(ctx context.Context, s subject) {
		s.c.Run(ctx, ignoreRecord, client.Topics("plain"), client.DeadLetter("letters"))
	}},
	{"Client.RunBatches", 1, func(ctx context.Context, s subject) {
		s.c.RunBatches(ctx, func(context.Context, []*client.Record) error { return nil }, client.Topics("plain"), client.Group(s.name))
	}},
	{"Client.RunQueue", 7, func(ctx context.Context, s subject) {
		s.c.RunQueue(ctx, ignoreRecord, client.Topics("plain"), client.Group(s.name))
	}},
	{"Admin.PlanErasure", 3, func(ctx context.Context, s subject) { s.admin.PlanErasure(ctx, noLetters) }},
	{"Admin.Erase", 1, func(ctx context.Context, s subject) { s.admin.Erase(ctx, noLetters) }},
	{"Admin.Erasures", 2, func(ctx context.Context, s subject) { s.admin.Erasures(ctx) }},
	{"Admin.ErasureStatus", 2, func(ctx context.Context, s subject) { s.admin.ErasureStatus(ctx, 1) }},
	{"Admin.AwaitErasure", 1, func(ctx context.Context, s subject) { s.admin.AwaitErasure(ctx, 1) }},
	{"Client.Transactor", 3, func(ctx context.Context, s subject) { s.c.Transactor(ctx, s.name) }},

	{"Subscription.Commit", 1, func(ctx context.Context, s subject) { s.member.Commit(ctx, s.record) }},
	{"Table.Sync", 2, func(ctx context.Context, s subject) { s.table.Sync(ctx) }},

	{"TypedTopic.Table", 18, func(ctx context.Context, s subject) { s.plain().Table(ctx) }},
	{"TypedTopic.Get", 2, func(ctx context.Context, s subject) { s.keyed().Get(ctx, s.name) }},
	{"TypedTopic.Append", 3, func(ctx context.Context, s subject) { s.keyed().Append(ctx, s.name, client.NoVersion, "v") }},
	{"TypedTopic.History", 2, func(ctx context.Context, s subject) {
		for range s.keyed().History(ctx, s.name, 0) {
		}
	}},
	{"TypedTopic.Schedule", 1, func(ctx context.Context, s subject) { s.plain().Schedule(ctx, s.name, time.Now(), "v") }},
	{"TypedTopic.Cancel", 1, func(ctx context.Context, s subject) { s.plain().Cancel(ctx, s.name) }},

	{"schema.JSON", 1, func(ctx context.Context, s subject) { schema.JSON[string](ctx, s.c, s.name, anySchema.Text) }},
	{"Registry.LookUp", 1, func(ctx context.Context, s subject) { s.registry().LookUp(ctx, s.name, anySchema) }},
}

const (
	// shortDeadline leaves a call the time to make its requests.
	shortDeadline = 700 * time.Millisecond
	// lateAfter allows for a busy machine. franz-go alone would take ten seconds.
	lateAfter = 4 * time.Second
)

var quietLog = client.WithLogger(slog.New(slog.DiscardHandler))

// TestEveryCallKeepsItsDeadline freezes the broker before the requests of each call, in turn. Transact
// and the members of groups are left out: they take a time of their own to abort, commit and leave.
func TestEveryCallKeepsItsDeadline(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t)
	cluster.CreateTopic("plain", 1)
	cluster.CreateTopic("letters", 1)
	cluster.Send("plain", `"a"`, `"b"`)
	admin := cluster.Client().Admin()
	if err := admin.Create(limited(t), client.TopicSpec{Name: "keyed", Keyed: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.Seek(limited(t), "readers", client.Start(), wholePlain); err != nil {
		t.Fatal(err)
	}

	for connections, cuts := range map[string]bool{"old": false, "new": true} {
		var calls sync.WaitGroup
		for i, timed := range timedCalls {
			for answered := range timed.requests {
				f := &freezer{cuts: cuts}
				c := cluster.Client(f.option(), quietLog)
				c.CloseWithin(time.Millisecond)
				s := subject{c: c, admin: c.Admin(), name: fmt.Sprint(connections, "-", i, "-", answered)}
				if err := s.prepare(limited(t), timed.name); err != nil {
					t.Fatal(err)
				}

				var seen atomic.Int64
				f.arm(func(key kmsg.Key) bool { return key != kmsg.ApiVersions && seen.Add(1) > int64(answered) })
				calls.Go(func() {
					if took := timeCall(func(ctx context.Context) { timed.call(ctx, s) }); took > lateAfter {
						t.Errorf("%s, frozen after %d requests, on %s connections: returned after %s", timed.name, answered, connections, took)
					}
					f.thaw()
					c.Close()
				})
			}
		}
		calls.Wait()
	}
}

// thaw lets new connections through again, and breaks those that are stuck.
func (f *freezer) thaw() {
	f.freezesAt.Store(nil)
	f.frozen.Store(false)
	for conn := range f.stuck.Range {
		conn.(net.Conn).Close()
	}
}

// timeCall returns how long a call with the shortDeadline takes.
func timeCall(call func(context.Context)) time.Duration {
	ctx, cancel := context.WithTimeout(context.Background(), shortDeadline)
	defer cancel()

	begun := time.Now()
	call(ctx)
	return time.Since(begun)
}

func TestTimedCallsHaveAllOfAdmin(t *testing.T) {
	t.Parallel()
	listed := map[string]bool{"Kadm": true}
	for _, timed := range timedCalls {
		listed[strings.TrimPrefix(timed.name, "Admin.")] = true
	}

	for method := range reflect.TypeFor[*client.Admin]().Methods() {
		if !listed[method.Name] {
			t.Errorf("timedCalls lacks Admin.%s", method.Name)
		}
	}
}

// TestChangeWithoutResponse: the outcome is unknown if, and only if, the request has left.
func TestChangeWithoutResponse(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic, group := newTopic(t, c, 1), topicName(t)
	only := client.TopicPartitions{Topic: topic}
	if _, err := c.Admin().Seek(limited(t), group, client.Start(), only); err != nil {
		t.Fatal(err)
	}

	changes := map[kmsg.Key]func(context.Context, *client.Admin) error{
		kmsg.CreateTopics: func(ctx context.Context, a *client.Admin) error {
			_, _, err := a.Ensure(ctx, client.TopicSpec{Name: topic})
			return err
		},
		kmsg.DeleteTopics:     func(ctx context.Context, a *client.Admin) error { return a.Delete(ctx, topic) },
		kmsg.CreatePartitions: func(ctx context.Context, a *client.Admin) error { return a.Grow(ctx, topic, 2) },
		kmsg.DeleteGroups:     func(ctx context.Context, a *client.Admin) error { return a.DeleteGroups(ctx, group) },
		kmsg.OffsetDelete:     func(ctx context.Context, a *client.Admin) error { return a.DeleteOffsets(ctx, group, only) },
		kmsg.IncrementalAlterConfigs: func(ctx context.Context, a *client.Admin) error {
			return a.AlterConfigs(ctx, client.TopicResource(topic), retention)
		},
		kmsg.OffsetCommit: func(ctx context.Context, a *client.Admin) error {
			_, err := a.Seek(ctx, group, client.End())
			return err
		},
	}

	var calls sync.WaitGroup
	for key, change := range changes {
		for _, leaves := range []bool{true, false} {
			f := &freezer{cuts: !leaves}
			admin := open(t, f.option(), quietLog).Admin()
			f.arm(func(next kmsg.Key) bool { return next == key })

			calls.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()

				err := change(ctx, admin)
				if errors.Is(err, client.ErrOutcomeUnknown) != leaves || !client.Retryable(err) || !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%s, whose request leaves: %t: %v", key.Name(), leaves, err)
				}
			})
		}
	}
	calls.Wait()
}

// heldConn keeps the responses to CreateTopics back until released is closed.
type heldConn struct {
	net.Conn
	creates  chan<- struct{}
	released <-chan struct{}
	holds    atomic.Bool
}

// Write implements net.Conn.
func (c *heldConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.CreateTopics {
		c.holds.Store(true)
		defer func() { c.creates <- struct{}{} }()
	}
	return c.Conn.Write(request)
}

// Read implements net.Conn.
func (c *heldConn) Read(p []byte) (int, error) {
	if c.holds.Load() {
		<-c.released
	}
	return c.Conn.Read(p)
}

func TestOneCallersEndFailsNoOtherChange(t *testing.T) {
	t.Parallel()
	creates, released := make(chan struct{}, 10), make(chan struct{})
	admin := open(t, client.WithKgo(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &heldConn{Conn: conn, creates: creates, released: released}, nil
	}))).Admin()
	create := func(ctx context.Context) <-chan error {
		result := make(chan error, 1)
		go func() { result <- admin.Create(ctx, client.TopicSpec{Name: topicName(t), Partitions: 1}) }()
		<-creates
		return result
	}

	impatient, giveUp := context.WithCancel(t.Context())
	first := create(impatient)
	second := create(limited(t))
	giveUp()
	if err := <-first; !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("the caller that gave up: %v", err)
	}

	close(released)
	if err := <-second; err != nil {
		t.Errorf("the other caller: %v", err)
	}
}
