package client_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
)

func TestTLS(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	trust := web.Client().Transport.(*http.Transport).TLSClientConfig
	front, err := tls.Listen("tcp", "127.0.0.1:0", web.TLS)
	if err != nil {
		t.Fatal(err)
	}
	defer front.Close()
	go func() {
		for outer, err := front.Accept(); err == nil; outer, err = front.Accept() {
			if inner, err := net.Dial("tcp", addresses[0]); err == nil {
				go func() { io.Copy(inner, outer); inner.Close() }()
				go func() { io.Copy(outer, inner); outer.Close() }()
			}
		}
	}()
	for name, option := range map[string]client.Option{"WithTLS": client.WithTLS(trust), "franz-go's": client.WithKgo(kgo.DialTLSConfig(trust))} {
		c, err := client.Open(limited(t), []string{front.Addr().String()}, option)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		c.Close()
	}
	if c, err := client.Open(limited(t), addresses, client.WithTLS(trust), client.WithKgo(kgo.Dialer(new(net.Dialer).DialContext))); err == nil {
		c.Close()
		t.Error("WithTLS beside a dial function connects in plain text")
	}
}

// lossyConn breaks when the response to the next request with the key in lose arrives.
type lossyConn struct {
	net.Conn
	lose   *atomic.Int32
	doomed atomic.Bool
}

// Write implements net.Conn.
func (c *lossyConn) Write(p []byte) (int, error) {
	if c.lose.CompareAndSwap(int32(binary.BigEndian.Uint16(p[4:])), -1) {
		c.doomed.Store(true)
	}
	return c.Conn.Write(p)
}

// Read implements net.Conn.
func (c *lossyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.doomed.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}

// TestRepeatedWriteHasUnknownOutcome: the rejection of a repeat tells the state, but not who made it.
func TestRepeatedWriteHasUnknownOutcome(t *testing.T) {
	t.Parallel()
	var lose atomic.Int32
	lose.Store(-1)
	c := open(t, client.WithKgo(kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &lossyConn{Conn: conn, lose: &lose}, nil
		})))
	ctx, admin, spec := limited(t), c.Admin(), client.TopicSpec{Name: topicName(t), Partitions: 1}
	for _, write := range []struct {
		key       kmsg.Key
		do        func() error
		rejection error
	}{
		{kmsg.CreateTopics, func() error { return admin.Create(ctx, spec) }, client.ErrTopicExists},
		{kmsg.CreatePartitions, func() error { return admin.Grow(ctx, spec.Name, 2) }, client.ErrInvalidTopic},
		{kmsg.DeleteTopics, func() error { return admin.Delete(ctx, spec.Name) }, client.ErrUnknownTopic},
		{kmsg.DeleteGroups, func() error { return admin.DeleteGroups(ctx, spec.Name) }, client.ErrUnknownGroup},
	} {
		lose.Store(int32(write.key))
		if err := write.do(); !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, write.rejection) {
			t.Errorf("%s with a lost response: %v", write.key.Name(), err)
		}
		if err := write.do(); errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, write.rejection) {
			t.Errorf("%s again: %v", write.key.Name(), err)
		}
	}
	lose.Store(int32(kmsg.CreateTopics))
	if _, differences, err := admin.Ensure(ctx, spec); err != nil || len(differences) > 0 {
		t.Errorf("Ensure with a lost response: %v, %v", differences, err)
	}
}

// noLookupConn fails each Metadata request for a topic id.
type noLookupConn struct {
	net.Conn
	id []byte
}

// Write implements net.Conn.
func (c noLookupConn) Write(p []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.Metadata && bytes.Contains(p, c.id) {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func TestOffsetsWithoutTheirTopicAreAnError(t *testing.T) {
	t.Parallel()
	ctx, c := limited(t), open(t)
	topic := newTopic(t, c, 1)
	listed, err := c.Admin().Kadm().ListTopics(ctx, topic)
	if err := errors.Join(err, c.Admin().Kadm().CommitAllOffsets(ctx, topic, kadm.Offsets{topic: {0: {Topic: topic, LeaderEpoch: -1}}})); err != nil {
		t.Fatal(err)
	}
	id := listed[topic].ID
	c = open(t, client.WithKgo(kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return noLookupConn{conn, id[:]}, nil
		})))
	if offsets, err := c.Admin().Committed(ctx, topic); !client.Retryable(err) {
		t.Errorf("offsets %v, with the error %v", offsets, err)
	}
}
