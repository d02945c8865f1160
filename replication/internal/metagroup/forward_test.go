package metagroup

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// TestMetaChangeIsOfItsSender: the leader takes a forwarded change only of the node
// that it is from, as its handshake says; else one node could end another's session
// or have its replicas forgotten.
func TestMetaChangeIsOfItsSender(t *testing.T) { synctest.Test(t, testMetaChangeIsOfItsSender) }

func testMetaChangeIsOfItsSender(t *testing.T) {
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
	own := metadata.Origin{Node: sender.id, Session: sender.group.session.Load(), Sequence: 1000, Done: 1000}
	others := metadata.Origin{Node: third.id, Session: third.group.session.Load(), Sequence: 1000, Done: 1000}
	change := &metadata.DeleteTopic{ID: segment.TopicID{1}}
	registration, foreign := sender.group.registration(), third.group.registration()
	wrongDisk := *registration
	wrongDisk.Incarnation++
	for _, row := range []struct {
		name   string
		origin metadata.Origin
		cmd    metadata.Command
		want   string // of the refusal, empty: it is taken
	}{
		{"its own", own, change, ""},
		{"of another node's session", others, change, "sends a change"},
		{"outside of any session", metadata.Origin{Node: sender.id}, change, "outside of any session"},
		{"another's deletion", own, &metadata.ConfirmDelete{Node: third.id}, "on behalf of"},
		{"another's producer ids", own, &metadata.AllocateProducerIDs{Node: third.id, Count: 1}, "on behalf of"},
		{"the founding", own, &metadata.Found{ClusterID: "other"}, "founding"},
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
