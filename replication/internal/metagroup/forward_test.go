package metagroup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// TestChangeMustComeFromItsOrigin checks that the leader accepts a forwarded change only from its
// origin, as the handshake identifies it. Otherwise one node could end another's session, or have
// its replicas forgotten.
func TestChangeMustComeFromItsOrigin(t *testing.T) { synctest.Test(t, testChangeMustComeFromItsOrigin) }

func testChangeMustComeFromItsOrigin(t *testing.T) {
	net := newTestCluster(t)
	net.timings.Heartbeat = testutil.LongTimings.Heartbeat // the leader stays
	net.bootstrapped(3)
	leader := net.leader()
	var sender, third *testNode
	for _, n := range net.nodes {
		switch {
		case n == leader:
		case sender == nil:
			sender = n
		default:
			third = n
		}
	}
	own := metadata.Origin{Node: sender.id, Session: sender.group.Session(), Sequence: 1000, Done: 1000}
	others := metadata.Origin{Node: third.id, Session: third.group.Session(), Sequence: 1000, Done: 1000}
	change := &metadata.DeleteTopic{ID: segment.TopicID{1}}
	registration, foreign := sender.group.registration(), third.group.registration()
	wrongDisk := *registration
	wrongDisk.Incarnation++
	for _, row := range []struct {
		name   string
		origin metadata.Origin
		cmd    metadata.Command
		want   string // of the rejection; empty if the change is accepted
	}{
		{"its own", own, change, ""},
		{"of another node's session", others, change, "sends a change"},
		{"outside of any session", metadata.Origin{Node: sender.id}, change, "outside of any session"},
		{"another's deletion", own, &metadata.ConfirmDelete{Node: third.id}, "on behalf of"},
		{"another's producer ids", own, &metadata.AllocateProducerIDs{Node: third.id, Count: 1}, "on behalf of"},
		{"the founding", own, &metadata.BootstrapCluster{ClusterID: "other"}, "founding"},
		{"its own registration", metadata.Origin{}, registration, ""},
		{"its registration in a session", own, registration, "belongs to none"},
		{"another's registration", metadata.Origin{}, foreign, "registers node"},
		{"its registration with another disk", metadata.Origin{}, &wrongDisk, "registers node"},
	} {
		command, err := metadata.EncodeCommand(row.origin, row.cmd)
		testutil.Must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		before := leader.group.View()
		_, err = sender.mux.Call(ctx, leader.id, transport.Control, transport.MethodMetaChange, command)
		cancel()
		var remote *transport.RemoteError
		switch {
		case row.want == "" && err == nil:
		case row.want == "":
			t.Errorf("%s: %v", row.name, err)
		case !errors.As(err, &remote) || remote.Code != transport.CodeBadRequest || !strings.Contains(remote.Message, row.want):
			t.Errorf("%s: refused with %v, want %q", row.name, err, row.want)
		case leader.group.View() != before:
			t.Errorf("%s: the state has changed", row.name)
		}
	}
}

// TestChangeAppliesOnceDespiteLostResponses lets the leader apply a forwarded change while its
// responses are lost.
func TestChangeAppliesOnceDespiteLostResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		leader := net.leader()
		var other *testNode
		for _, n := range nodes {
			if n != leader {
				other = n
			}
		}
		from, to := fmt.Sprintf("host%d", leader.id), fmt.Sprintf("host%d", other.id)
		before := leader.group.View().NextProducerID()
		answered := make(chan error, 1)
		net.network.Drop(from, to) // requests arrive, responses do not
		go func() {
			_, err := other.change(&metadata.AllocateProducerIDs{Node: other.id, Count: 10})
			answered <- err
		}()
		testutil.Eventually(t, "the change at the leader", func() bool { return leader.group.View().NextProducerID() > before })
		net.network.Cut(from, to) // the response is lost for good, so the change is retried
		net.network.Restore(from, to)
		if err := <-answered; err != nil {
			t.Fatal(err)
		}
		if got := net.leader().group.View().NextProducerID() - before; got != 10 {
			t.Errorf("%d ids were taken for one block of 10", got)
		}
	})
}

func TestRefusalIsTyped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		nodes[1].create("a")
		for _, n := range nodes {
			_, err := n.change(&metadata.CreateTopic{Name: "a", ID: [16]byte{9}})
			var refusal *metadata.Refusal
			if !errors.As(err, &refusal) || refusal.Code != metadata.TopicExists {
				t.Errorf("node %d: %v", n.id, err)
			}
		}
	})
}

func TestChangeWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		nodes[1].stop()
		nodes[2].stop()
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		_, _, err := nodes[0].group.Change(ctx, &metadata.AllocateProducerIDs{Node: 1, Count: 1})
		if !errors.Is(err, ErrMetadataUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("change: %v", err)
		}
		if err := nodes[0].group.CaughtUp(ctx); !errors.Is(err, ErrMetadataUnavailable) {
			t.Errorf("caught up: %v", err)
		}
	})
}
