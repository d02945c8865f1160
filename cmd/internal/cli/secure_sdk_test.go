package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server/admin"
)

// The SDK's tests against a secure broker are here, because the commands set its users and ACLs up.

func (s *secureBroker) trust(t *testing.T) client.Option {
	config, err := admin.ClientTLS(s.path("ca.crt"), "", "")
	if err != nil {
		t.Fatal(err)
	}
	return client.WithTLS(config)
}

func (s *secureBroker) open(t *testing.T, login client.Option) *client.Client {
	c, err := client.Open(t.Context(), []string{s.ListenerAddr("MAIN")}, s.trust(t), login,
		client.WithOpenTimeout(time.Minute), client.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// testLeastRightsCauseNoWarning works as a user who may only write to one topic.
func (s *secureBroker) testLeastRightsCauseNoWarning(t *testing.T) {
	page := s.tell(t, `<MARK user create writer --new-password-file -
		acl add writer --operation write --topic out
		MILLRACE_PASSWORD=MARK <x produce out --user writer
		schedule enable out
		acl add writer --operation write --topic __scheduled.out
		MILLRACE_PASSWORD=MARK <x produce out --after 1h --id a --user writer
		MILLRACE_PASSWORD=MARK schedule cancel out a --user writer
		topic delete __scheduled.out -y
		MILLRACE_PASSWORD=MARK topic list --user writer`)
	err := s.open(t, client.WithSCRAM("writer", marked)).Produce(t.Context(), &client.Record{Topic: "out"})
	if err != nil || strings.Contains(page, "\nexit ") {
		t.Fatal(err, page)
	}
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	if log := fmt.Sprint(s.log.w); strings.Contains(log, "User:writer") || !strings.Contains(log, "User:bob") {
		t.Errorf("want denials of bob, and none of writer:\n%s", log)
	}
}

func (s *secureBroker) testRejections(t *testing.T) {
	down, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer down.Close()
	go func() { // a broker that stops hangs up, as one does that wants a login
		for conn, err := down.Accept(); err == nil; conn, err = down.Accept() {
			conn.Close()
		}
	}()
	trust, right := s.trust(t), client.WithSCRAM("admin", "admin-"+marked)
	for want, c := range map[error]struct {
		listener string
		options  []client.Option
	}{
		client.ErrTLSRequired:       {"MAIN", []client.Option{right}},
		client.ErrTLSNotOffered:     {"CLEAR", []client.Option{trust}},
		client.ErrBrokerCertificate: {"MAIN", []client.Option{client.WithTLS(&tls.Config{})}},
		client.ErrClientCertificate: {"CERT", []client.Option{trust}},
		client.ErrLoginRequired:     {"MAIN", []client.Option{trust}},
		client.ErrLoginNotOffered:   {"OPEN", []client.Option{right}},
		client.ErrMechanism:         {"CLEAR", []client.Option{right}},
		client.ErrCredentials:       {"MAIN", []client.Option{trust, client.WithPlain("admin", marked)}},
	} {
		_, err := client.Open(t.Context(), []string{s.ListenerAddr(c.listener), down.Addr().String()}, c.options...)
		if !errors.Is(err, want) || !errors.Is(err, client.ErrDenied) || client.Retryable(err) || client.Hint(err) == "" ||
			!strings.Contains(err.Error(), s.ListenerAddr(c.listener)) || strings.Contains(err.Error(), marked) {
			t.Errorf("want %q: %v", want, err)
		}
	}
	if _, err := client.Open(t.Context(), []string{down.Addr().String()}); errors.Is(err, client.ErrDenied) || !client.Retryable(err) {
		t.Errorf("a broker that hangs up: %v", err)
	}
}

// testDenials follows the hint of each denial until the call works, and so finds the least rights.
func (s *secureBroker) testDenials(t *testing.T) {
	s.tell(t, "topic create in\ntopic create out -c max.message.bytes=3000000\ntopic create dead\n<x produce in")
	c := s.open(t, client.WithSCRAM("alice", "alice-"+marked))
	needs := func(call func(ctx context.Context) error, grants ...string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for _, grant := range grants {
			err := call(ctx)
			if _, command, _ := strings.Cut(client.Hint(err), "millrace "); !errors.Is(err, client.ErrDenied) || command != "acl add alice --operation "+grant {
				t.Fatalf("want a denial of %s: %v\n%s", grant, err, client.Hint(err))
			}
			s.tell(t, "acl add alice --operation "+grant)
		}
		if err := cmp.Or(call(ctx), ctx.Err()); err != nil {
			t.Fatal(err)
		}
	}
	produce := func(topic string, size int) func(context.Context) error {
		return func(ctx context.Context) error {
			return c.Produce(ctx, &client.Record{Topic: topic, Value: make([]byte, size)})
		}
	}
	s.tell(t, "acl add alice --operation describe --topic out")
	needs(produce("out", 1), "write --topic out")
	needs(produce("out", 2<<20))
	needs(func(ctx context.Context) error {
		tx, err := c.Transactor(ctx, "pay")
		if err != nil {
			return err
		}
		defer tx.Close()
		return tx.Transact(ctx, produce("private", 1))
	}, "write --transactional-id pay", "write --topic private")
	run := func(group string, handler client.Handler, options ...client.RunOption) func(context.Context) error {
		return func(ctx context.Context) error {
			return c.Run(ctx, handler, append(options, client.Topics("in"), client.Group(group), client.From(client.Start()), client.Until(client.End()))...)
		}
	}
	fail := func(context.Context, *client.Record) error { return client.Permanent(errors.New("bad")) }
	needs(run("g", fail, client.DeadLetter("dead")), "write --topic dead", "read --topic in", "read --group g")
	needs(run("once", func(ctx context.Context, _ *client.Record) error { return produce("out", 1)(ctx) }, client.ExactlyOnce()),
		"write --transactional-id-prefix once-", "read --group once")
	s.tell(t, "acl add alice --operation read --topic-prefix in.r.retry. --group r --group r.retry")
	needs(func(ctx context.Context) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		var calls atomic.Int32
		return c.Run(ctx, func(context.Context, *client.Record) error {
			if calls.Add(1) == 1 {
				return errors.New("later")
			}
			stop()
			return nil
		}, client.Topics("in"), client.Group("r"), client.From(client.Start()), client.Retry(client.Backoff{Attempts: 1}), client.RetryTopics(time.Millisecond), client.DeadLetter("dead"))
	}, "create --topic in.r.retry.1", "write --topic in.r.retry.1")
}
