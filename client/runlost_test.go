package client_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
)

// expel removes the members of a group, as the timeout of their sessions would.
func expel(t *testing.T, c *client.Client, group string) {
	described, err := c.Admin().Kadm().DescribeGroups(limited(t), group)
	if err != nil {
		t.Error(err)
	}
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group = group
	for _, m := range described[group].Members {
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID})
	}
	if _, err := leave.RequestWith(limited(t), c.Kgo()); err != nil {
		t.Error(err)
	}
}

// TestRemovedMemberJoinsAgain: the loop is shown no error, which would end Run.
func TestRemovedMemberJoinsAgain(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, w.option(), quickGroups)
	topic := newTopic(t, c, 1)
	numbers(t, c, topic, 1)
	read := 0
	for _, err := range subscribe(t, c, client.Topics(topic), client.Group(topic), client.CommitManually()).Records(limited(t)) {
		if err != nil {
			t.Fatal(err)
		}
		if read++; read == 2 {
			break
		}
		expel(t, c, topic)
	}
}

// TestRunUntilAfterLostPartitions: the member is removed when all records are in its buffer.
func TestRunUntilAfterLostPartitions(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, w.option(), quickGroups)
	topic := newTopic(t, c, 1)
	numbers(t, c, topic, 4)
	var tr trail
	err := c.Run(limited(t), func(ctx context.Context, r *client.Record) error {
		if tr.note("%d", r.Offset); len(tr.all()) == 2 {
			expel(t, c, topic)
			<-ctx.Done()
		}
		return ctx.Err()
	}, client.Topics(topic), client.Group(topic), client.Until(client.End()))
	if got := groupOffset(t, c, topic); err != nil || got != 4 {
		t.Errorf("handled %v, committed %d: %v", tr.all(), got, err)
	}
}

// TestRunHandlerOutlivesItsPartition: Run must not return nil while a call still runs.
func TestRunHandlerOutlivesItsPartition(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, w.option(), quickGroups)
	topic := newTopic(t, c, 1)
	numbers(t, c, topic, 1)
	release := make(chan struct{})
	defer close(release)
	var lost atomic.Bool
	stop := start(t, c, func(ctx context.Context, _ *client.Record) error {
		expel(t, c, topic)
		<-ctx.Done()
		lost.Store(true)
		<-release
		return nil
	}, client.Topics(topic), client.Group(topic))
	waitUntil(t, "the partition is lost", lost.Load)
	if err := stop(); !strings.Contains(fmt.Sprint(err), "partition 0 offset 0 has not returned") {
		t.Error(err)
	}
}

// TestRunBehindProxy: while its broker is down, a proxy such as Docker's accepts connections and
// closes them. franz-go takes that for a mistake about TLS.
func TestRunBehindProxy(t *testing.T) {
	t.Parallel()
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	go func() {
		for conn, err := proxy.Accept(); err == nil; conn, err = proxy.Accept() {
			conn.(*net.TCPConn).CloseWrite()
			io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	var down atomic.Bool
	var connections sync.Map
	dial := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if connections.Store(conn, nil); !down.Load() {
			return conn, nil
		}
		conn.Close()
		return new(net.Dialer).DialContext(ctx, network, proxy.Addr().String())
	})
	var w warnings
	c := open(t, w.option(), quickGroups)
	topic := newTopic(t, c, 1)
	var last atomic.Value
	stop := start(t, c, func(_ context.Context, r *client.Record) error { last.Store(string(r.Key)); return nil },
		client.Topics(topic), client.Group(topic), client.SubscribeKgo(dial))
	keyed(t, c, topic, "a")
	waitUntil(t, "the first record", func() bool { return last.Load() == "a" })
	down.Store(true)
	for conn := range connections.Range {
		conn.(net.Conn).Close()
	}
	waitUntil(t, "a log line", func() bool { return w.has("reading goes on") })
	down.Store(false)
	keyed(t, c, topic, "b")
	waitUntil(t, "the second record", func() bool { return last.Load() == "b" })
	if err := stop(); err != nil {
		t.Error(err)
	}
}
