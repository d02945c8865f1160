package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server"
)

// awaitCheck repeats CheckWrites until its error matches want, which may be nil, and returns it.
func awaitCheck(t *testing.T, c *client.Client, want error, topics ...string) error {
	t.Helper()
	ctx := limited(t)
	for {
		err := c.CheckWrites(ctx, topics...)
		if errors.Is(err, want) {
			return err
		}
		if ctx.Err() != nil {
			t.Fatalf("the check of %v says %v, want %v", topics, err, want)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// expectOutage checks that an error may pass, has a hint, and says this.
func expectOutage(t *testing.T, err error, says string) {
	t.Helper()
	if !client.Retryable(err) || client.Hint(err) == "" || !strings.Contains(err.Error(), says) {
		t.Errorf("got %v with the hint %q, want a retryable error that says %q", err, client.Hint(err), says)
	}
}

// withoutTags makes a client use versions that have no tagged fields, so that it learns no more than
// from Kafka.
func withoutTags() client.Option {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.ListOffsets), 5)
	versions.SetMaxKeyVersion(int16(kmsg.Metadata), 8)
	return client.WithKgo(kgo.MaxVersions(versions))
}

func TestCheckWritesWhileBrokersDie(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	cluster.CreateTopic("orders", 1)
	cluster.CreateTopic("strict", 1, "min.insync.replicas=3")
	c, untagged := cluster.Client(quietLog), cluster.Client(quietLog, withoutTags())
	for _, c := range []*client.Client{c, untagged} {
		awaitCheck(t, c, nil, "orders", "strict", "orders")
		awaitCheck(t, c, nil)
	}

	leader := cluster.Leader("orders", 0)
	cluster.Kill(leader%3 + 1)
	for _, c := range []*client.Client{c, untagged} {
		expectOutage(t, awaitCheck(t, c, kerr.NotEnoughReplicas, "orders", "strict"), `topic "strict" partition 0: min.insync.replicas is 3`)
		awaitCheck(t, c, nil, "orders")
		awaitCheck(t, c, nil)
	}

	// The survivor still takes itself for the leader, so the very first check is the hard one.
	cluster.Kill((leader+1)%3 + 1)
	ofCluster := make(chan error)
	go func() { ofCluster <- c.CheckWrites(context.Background()) }()
	expectOutage(t, c.CheckWrites(context.Background(), "orders"), `topic "orders" partition 0`)
	expectOutage(t, <-ofCluster, "no majority")
	if err := c.Ping(limited(t)); err != nil {
		t.Errorf("Ping: %v", err)
	}
}

func TestCheckWritesPassesOverAnIsolatedBroker(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	cluster.CreateTopic("orders", 1)
	c := cluster.Client(quietLog)

	cluster.Isolate(cluster.Leader("orders", 0))
	awaitCheck(t, c, nil, "orders")
	awaitCheck(t, c, nil)
	for range 4 { // the client asks the brokers in turn
		if err := errors.Join(c.CheckWrites(limited(t), "orders"), c.CheckWrites(limited(t))); err != nil {
			t.Errorf("with a majority: %v", err)
		}
	}

	cluster.Split([]int{1}, []int{2})
	expectOutage(t, c.CheckWrites(limited(t), "orders"), `topic "orders" partition 0`)

	cluster.Heal()
	awaitCheck(t, c, nil, "orders")
	cluster.Expect("orders")
}

func TestCheckWritesNeedsTheRightToProduce(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Secure())
	for _, topic := range []string{"written", "read", "hidden"} {
		cluster.CreateTopic(topic, 2)
	}
	user := cluster.CreateUser("shop", millracetest.Produces("written"), millracetest.Consumes("read"))

	for _, tags := range []client.Option{nil, withoutTags()} {
		c := cluster.Client(client.WithSCRAM(user.Name, user.Password), tags)
		awaitCheck(t, c, nil, "written")
		awaitCheck(t, c, nil)

		for _, topic := range []string{"read", "hidden"} {
			err := c.CheckWrites(limited(t), "written", topic)
			if !errors.Is(err, client.ErrDenied) || client.Retryable(err) || !strings.Contains(err.Error(), `lacks Write on topic "`+topic) {
				t.Errorf("%s: %v", topic, err)
			}
		}
	}
}

func TestCheckWritesOfAMissingTopic(t *testing.T) {
	t.Parallel()
	c, topic := open(t), topicName(t)
	for range 2 { // the first check must not create it
		if err := c.CheckWrites(limited(t), topic); !errors.Is(err, client.ErrUnknownTopic) || client.Retryable(err) {
			t.Errorf("a missing topic: %v", err)
		}
	}

	c.Close()
	if err := c.CheckWrites(limited(t)); !errors.Is(err, client.ErrClosed) {
		t.Errorf("a closed client: %v", err)
	}
}

func TestCheckWritesEndsAtAFrozenLeader(t *testing.T) {
	t.Parallel()
	f := new(freezer)
	c := open(t, f.option(), quietLog)
	topic := newTopic(t, c, 1)

	f.arm(func(key kmsg.Key) bool { return key == kmsg.ListOffsets })
	expectOutage(t, c.CheckWrites(context.Background(), topic), "partition 0: its leader, broker 1, does not answer")
}

// gaugedDisk is a volume of a gigabyte, of which a test says what is free.
type gaugedDisk struct {
	vfs.FS
	free atomic.Int64
}

// Space implements vfs.FS.
func (g *gaugedDisk) Space(string) (vfs.Space, error) {
	return vfs.Space{Total: 1e9, Free: g.free.Load()}, nil
}

func TestCheckWritesFindsAFullDisk(t *testing.T) {
	t.Parallel()
	disk := &gaugedDisk{FS: vfs.OS()}
	disk.free.Store(7e8)
	broker := testbroker.Start(t, nil, func(c *server.Config) { hook.Of(c).FS = disk })
	c, err := client.Open(limited(t), []string{broker.KafkaAddr()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	topic := newTopic(t, c, 1)
	awaitCheck(t, c, nil, topic)

	disk.free.Store(4e7)
	expectOutage(t, awaitCheck(t, c, kerr.KafkaStorageError, topic), "partition 0: the disk of its leader")
	expectOutage(t, c.CheckWrites(limited(t)), "are full")

	disk.free.Store(7e8)
	awaitCheck(t, c, nil, topic)
}

// deafConn loses the next Metadata request once loses is set, and all that follows it.
type deafConn struct {
	net.Conn
	loses *atomic.Bool
	deaf  atomic.Bool
}

// Write implements net.Conn.
func (c *deafConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Metadata && c.loses.Swap(false) {
		c.deaf.Store(true)
	}
	if c.deaf.Load() {
		return len(request), nil
	}
	return c.Conn.Write(request)
}

func TestCheckWritesAsksOthersWhenOneIsSilent(t *testing.T) {
	t.Parallel()
	var loses atomic.Bool
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	c := cluster.Client(quietLog, client.WithKgo(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &deafConn{Conn: conn, loses: &loses}, nil
	})))
	awaitCheck(t, c, nil)

	loses.Store(true)
	if err := c.CheckWrites(limited(t)); err != nil {
		t.Error(err)
	}
}
