// Package clients has the clients of a story that run in the player's process: franz-go, the SDK, and
// a model of librdkafka's producer. They have their libraries' defaults, except that the application
// chooses the partition.
package clients

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

const (
	// kgoDialTimeout is the default of franz-go, which it does not apply to a dial function.
	kgoDialTimeout = 10 * time.Second
	// kgoTimeout is how long franz-go may wait for one silent broker: 20 s for the response to a Produce
	// request, 10 s for a new connection, and twice 10 s for the metadata, which it may ask of that broker
	// both as a member and as a seed.
	kgoTimeout = 50 * time.Second
	// sdkTimeout is shorter, since the SDK probes a silent broker.
	sdkTimeout = 30 * time.Second
	// kgoGroupTimeout is how long franz-go waits for the response to a JoinGroup request.
	kgoGroupTimeout = 70 * time.Second
	// virtualGrace is how long after its deadline a call of the SDK may return. On real time, a busy
	// machine can take realGrace to schedule the caller.
	virtualGrace = 250 * time.Millisecond
	realGrace    = 2 * time.Second
	// restartPause is how long an application waits until it starts anew after a fatal error.
	restartPause = time.Second
)

// Dial connects to a Kafka address.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// ForKgo returns the function as franz-go takes it, with the time-out of franz-go's own.
func (dial Dial) ForKgo() func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, kgoDialTimeout)
		defer cancel()

		conn, err := dial(ctx, address)
		if err != nil {
			// Clients tell a failed dial from other errors by its type.
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return conn, nil
	}
}

// An application is the program around one client.
type application struct {
	stage.Client
	report stage.Reporter
	dial   Dial
	now    func() time.Time
	sent   atomic.Int64 // counts its records
	// floods has those that a service has been asked for and has not begun.
	floods chan flood
}

// A session is one life of an application. It returns when ctx ends, or with a fatal error.
type session func(*application, context.Context) error

// kind is what decides how a client behaves.
type kind struct {
	library story.Library
	role    stage.Role
}

// behaviour is what a kind of client does, and what may be expected of it.
type behaviour struct {
	session    session
	timeout    time.Duration
	idempotent bool
}

var behaviours = map[kind]behaviour{
	{story.FranzGo, stage.Producer}:   {(*application).produceWithKgo, kgoTimeout, true},
	{story.FranzGo, stage.Transactor}: {(*application).transactWithKgo, kgoTimeout, true},
	{story.FranzGo, stage.Reader}:     {(*application).consumeWithKgo, kgoTimeout, false},
	{story.FranzGo, stage.Consumer}:   {(*application).consumeWithKgo, kgoGroupTimeout, false},

	{story.SDK, stage.Producer}:   {(*application).produceWithSDK, sdkTimeout, true},
	{story.SDK, stage.Transactor}: {(*application).transactWithSDK, sdkTimeout, true},
	{story.SDK, stage.Reader}:     {(*application).consumeWithSDK, sdkTimeout, false},
	{story.SDK, stage.Consumer}:   {(*application).consumeWithSDK, kgoGroupTimeout, false},
	{story.SDK, stage.Service}:    {(*application).serveWithSDK, sdkTimeout, true},
	{story.SDK, stage.Worker}:     {(*application).workWithSDK, kgoGroupTimeout, false},

	{story.Librdkafka, stage.Producer}: {(*application).produceLikeLibrdkafka, socketTimeout, false},
}

// Start starts a client, or returns [stage.ErrCannotPlay] for a kind that this package lacks. now is
// the wall clock of the client's machine.
//
// If dial is nil, franz-go and the SDK dial by themselves. A dial function is for virtual time,
// where the SDK's consumers use the protocol of KIP-848.
func Start(c stage.Client, report stage.Reporter, dial Dial, now func() time.Time) (stage.Running, error) {
	b, known := behaviours[kind{c.Library, c.Role}]
	if !known || dial == nil && c.Library == story.Librdkafka {
		return stage.Running{}, fmt.Errorf("a %s %s: %w", c.Library, c.Role, stage.ErrCannotPlay)
	}

	a := &application{Client: c, report: report, dial: dial, now: now, floods: make(chan flood, mostWaitingFloods)}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		a.supervise(ctx, b.session)
	}()

	stop := func() {
		cancel()
		<-ended
	}
	return stage.Running{Timeout: b.timeout, Idempotent: b.idempotent, Grace: a.grace(), Flood: a.askForFlood, Stop: stop}, nil
}

// grace returns how long after its deadline a call may return.
func (a *application) grace() time.Duration {
	if a.isOnVirtualTime() {
		return virtualGrace
	}
	return realGrace
}

// supervise runs one session after another until ctx ends.
func (a *application) supervise(ctx context.Context, run session) {
	for ctx.Err() == nil {
		err := run(a, ctx)
		if err != nil && ctx.Err() == nil {
			a.report.Failed(err)
		}
		pause(ctx, restartPause)
	}
}

// isOnVirtualTime reports whether the application runs on a simulated network.
func (a *application) isOnVirtualTime() bool { return a.dial != nil }

// nextRecord returns a record with a value that the application has not sent before.
func (a *application) nextRecord() *kgo.Record {
	n := int(a.sent.Add(1))
	return &kgo.Record{Topic: a.Topic, Partition: int32(a.Partition), Value: []byte(a.Value(n)), Timestamp: a.now()}
}

func (a *application) acknowledged(r *kgo.Record) {
	a.report.Acknowledged(int(r.Partition), r.Offset, string(r.Value))
}

func (a *application) consumed(r *kgo.Record) {
	a.report.Consumed(int(r.Partition), r.Offset, startOfValue(r))
}

// startOfValue returns as much of a record's value as a report needs.
func startOfValue(r *kgo.Record) string {
	const enough = 64
	return string(r.Value[:min(enough, len(r.Value))])
}

// pause waits for a time, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
