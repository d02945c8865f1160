package host

import (
	"context"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestAnswers: which words of a peer are answered.
func TestAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u raftutil.PeerStates
		for i, test := range []struct {
			wait   time.Duration
			said   transport.GroupUp
			answer bool
		}{
			{0, transport.GroupUp{Replica: "2/b", Term: 1}, true},
			{time.Hour, transport.GroupUp{Replica: "2/b", Term: 1}, false},
			{0, transport.GroupUp{Replica: "2/b", Term: 2}, false}, // of an election that an answer may have begun
			{0, transport.GroupUp{Replica: "2/b", Term: 2, LastIndex: 1}, true},
			{0, transport.GroupUp{Replica: "2/b", Term: 2, Probation: 1}, true},
			{0, transport.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, false},
			{raftutil.AnswerPause, transport.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, true},
			{0, transport.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, false},
		} {
			time.Sleep(test.wait)
			if u.Record(test.said) != test.answer {
				t.Errorf("word %d: answered: %t", i, !test.answer)
			}
		}
	})
}

// TestLongest: for which log a replica on hard probation may vote.
func TestLongest(t *testing.T) {
	up := func(id raft.ServerID, probation, term segment.Term, index segment.Index) transport.GroupUp {
		return transport.GroupUp{Replica: id, Probation: probation, LastTerm: term, LastIndex: index}
	}
	follows := func(who transport.GroupUp, leader raft.ServerID, in segment.Term) transport.GroupUp {
		who.Leader, who.Term = leader, in
		return who
	}
	silent := func(id raft.ServerID) bool { return id == "5/e" }
	voters := []raft.ServerID{"1/a", "2/b", "3/c"}
	for _, test := range []struct {
		name   string
		own    transport.GroupUp
		voters []raft.ServerID
		peers  []transport.GroupUp
		want   *raftutil.LogEnd
	}{
		{"the only voter", up("1/a", 5, 5, 10), voters[:1], nil, &raftutil.LogEnd{5, 10}},
		{"one is missing", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9)}, nil},
		{"a stranger instead", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), up("4/d", 0, 5, 9)}, nil},
		{"the others can do it", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 0, 5, 9), up("3/c", 0, 5, 9)}, nil},
		{"its own", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 4, 90)}, &raftutil.LogEnd{5, 10}},
		{"one in no doubt", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 6, 3)}, &raftutil.LogEnd{6, 3}},
		{"one in doubt", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 11), up("3/c", 0, 5, 3)}, &raftutil.LogEnd{5, 11}},
		{"no voter itself", up("4/d", 5, 5, 10), voters[:1], []transport.GroupUp{up("1/a", 5, 5, 11)}, nil},
		{"one knows a leader", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "2/b", 6)}, nil},
		{"one knows this as its leader", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "1/a", 6)}, &raftutil.LogEnd{5, 10}},
		{"it knows a leader", follows(up("1/a", 5, 5, 10), "3/c", 6), voters, []transport.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "", 6)}, nil},
		{"it knows one that was", follows(up("1/a", 5, 5, 10), "3/c", 6), voters, []transport.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "", 7)}, &raftutil.LogEnd{5, 10}},
		{"it leads", follows(up("1/a", 5, 5, 10), "1/a", 6), voters, []transport.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 5, 9)}, nil},
		{"one is lost for ever", up("1/a", 5, 5, 10), []raft.ServerID{"1/a", "2/b", "5/e"}, []transport.GroupUp{up("2/b", 0, 5, 11), up("5/e", 0, 6, 9)}, &raftutil.LogEnd{5, 11}},
	} {
		var u raftutil.PeerStates
		for _, peer := range test.peers {
			u.Record(peer)
		}
		if got := u.Longest(test.own, test.voters, silent, time.Time{}); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
		if got := u.Longest(test.own, test.voters, silent, time.Now().Add(time.Hour)); len(test.voters) > 1 && got != nil {
			t.Errorf("%s: %v, by what was said before there was a leader", test.name, got)
		}
	}
}

// TestDurabilityOfATopic: each node follows the topic's configuration, both ways; and the
// only replica of a partition, which nobody can bring up to date, comes back by itself.
func TestDurabilityOfATopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		n.stop()
		c.policy = func(topic *metadata.Topic) replica.Policy {
			policy := replica.Policy{SegmentBytes: 1 << 20}
			if topic.Configs["millrace.durability"] == "replicated" {
				policy.FlushInterval = time.Hour
			}
			return policy
		}
		n.start()
		c.ready()
		topic := c.create("orders", 1)
		alter := func(value string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			_, _, err := n.host.Meta.Change(ctx, &metadata.AlterTopicConfigs{ID: topic.ID, Set: map[string]string{"millrace.durability": value}})
			testutil.Must(t, err)
		}
		restart := func() map[segment.Offset]uint64 {
			t.Helper()
			n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
			n.stop()
			n.start()
			p := c.leader(topic, 0)
			testutil.Eventually(t, "the end of the probation", func() bool { return !replica.Inspect(p).OnProbation() })
			return testutil.Values(t, p.Log())
		}
		c.produce(topic, 0, 1)
		alter("replicated")
		testutil.Eventually(t, "an append that is not synced", func() bool {
			trace := n.fs.Trace()
			c.produce(topic, 0, 2)
			trace.Stop()
			return trace.Count(crashfs.OpSync, ".log") == 0
		})
		if found := restart(); found[0] != 1 || !n.logs.Has("may be lost") {
			t.Errorf("after a power cut: %v", found)
		}
		c.produce(topic, 0, 3)
		alter("fsync")
		var last segment.Offset
		testutil.Eventually(t, "an append that is synced", func() bool {
			trace := n.fs.Trace()
			last = c.produce(topic, 0, 4)
			trace.Stop()
			return trace.Count(crashfs.OpSync, ".log") > 0
		})
		if found := restart(); len(found) != int(last)+1 || found[last] != 4 {
			t.Errorf("%d records after a power cut, acknowledged up to %d", len(found), last)
		}
	})
}

// TestFlushOfALostReplica: a flush that fails because somebody removed the folder ends the
// replica, not the broker.
func TestFlushOfALostReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		n.stop()
		c.policy = func(topic *metadata.Topic) replica.Policy {
			policy := replica.Policy{SegmentBytes: 1 << 20}
			if topic.Configs["millrace.durability"] != "fsync" {
				policy.FlushInterval = time.Hour
			}
			return policy
		}
		n.start()
		c.ready()
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		_, _, err := n.host.Meta.Change(ctx, &metadata.AlterTopicConfigs{ID: topic.ID, Set: map[string]string{"millrace.durability": "fsync"}})
		testutil.Must(t, err)
		testutil.Eventually(t, "the end of the replica", func() bool { return n.host.ReplicaFailed(topic.ID, 0) != nil })
		if n.logs.Has("storage failed") {
			t.Error("the broker stops for a folder that was removed")
		}
	})
}
