package leaders

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

func TestReportsSurviveTheWire(t *testing.T) {
	want := []report{
		{transport.GroupID{Topic: segment.TopicID{1}, Partition: 3}, Info{Node: 2, Term: 7, InSync: []metadata.NodeID{1, 2}}, 1<<40 + 5},
		{transport.GroupID{Partition: 2}, Info{Node: 2, Term: 7, InSync: []metadata.NodeID{2}, Voters: []metadata.NodeID{1, 2}}, 3},
		{transport.GroupID{Partition: 1}, Info{Node: raftutil.NoLeader, Term: 1}, 1},
	}
	got, err := decodeReports(encodeReports(want))
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, got, cmp.AllowUnexported(report{})); d != "" {
		t.Error(d)
	}
}

// The partition was on its way from 1,2,3 to 1,2,4, and now goes to 1,2,5.
func TestVotersOfAMoveWithAnAbandonedTarget(t *testing.T) {
	type nodes = []metadata.NodeID
	p := metadata.Partition{
		Replicas: []metadata.Replica{{Node: 1}, {Node: 2}, {Node: 5, Index: 8}},
		Leaving:  []metadata.Replica{{Node: 3}, {Node: 4, Index: 7}},
	}

	for name, c := range map[string]struct{ inSync, reported, want nodes }{
		"it never got a vote":                {nodes{1, 2, 3}, nodes{1, 2, 3}, nodes{1, 2, 3}},
		"it votes, and is down":              {nodes{1, 2, 3}, nodes{1, 2, 3, 4}, nodes{1, 2, 3, 4}},
		"the new target votes, and is down":  {nodes{1, 2, 3}, nodes{1, 2, 3, 5}, nodes{1, 2, 5, 3}},
		"unreported":                         {nodes{1, 2, 3}, nil, nodes{1, 2, 3, 4}},
		"unreported, the new target in sync": {nodes{1, 2, 3, 5}, nil, nodes{1, 2, 5, 3, 4}},
	} {
		got := Info{InSync: c.inSync, Voters: c.reported}.VotersOf(p)
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}

func FuzzDecodeReports(f *testing.F) {
	f.Add(encodeReports([]report{{info: Info{Node: 1, InSync: []metadata.NodeID{1}}}}))
	f.Add(encodeReports([]report{{info: Info{Node: 1, Voters: []metadata.NodeID{1}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		reports, err := decodeReports(b)
		if err == nil && string(encodeReports(reports)) != string(b) {
			t.Error("decoded and encoded again, the bytes differ")
		}
	})
}

func TestHighestTermLeads(t *testing.T) {
	table := newTable()
	group := transport.GroupID{Partition: 1}
	for i, row := range []struct {
		by       metadata.NodeID
		info     Info
		sequence uint64
		news     bool
		want     metadata.NodeID
	}{
		{1, Info{Node: 1, Term: 3}, 1, true, 1},
		{1, Info{Node: 1, Term: 3}, 1, false, 1},
		{2, Info{Node: 2, Term: 2}, 9, false, 1},
		{2, Info{Node: raftutil.NoLeader, Term: 3}, 9, false, 1}, // of another's term
		{1, Info{Node: raftutil.NoLeader, Term: 3}, 3, true, raftutil.NoLeader},
		{1, Info{Node: 1, Term: 3, InSync: []metadata.NodeID{1}}, 2, false, raftutil.NoLeader}, // said before
		{2, Info{Node: 2, Term: 4}, 1, true, 2},
		{1, Info{Node: raftutil.NoLeader, Term: 3}, 4, false, 2},
		{2, Info{Node: 2, Term: 4, InSync: []metadata.NodeID{2}}, 2, true, 2},
	} {
		if got := table.learn(row.by, report{group, row.info, row.sequence}); got != row.news {
			t.Errorf("report %d was news: %v, want %v", i, got, row.news)
		}
		if info, _ := table.get(group); info.Node != row.want {
			t.Errorf("after report %d node %d leads, want %d", i, info.Node, row.want)
		}
	}
}

// Peers must be able to tell which of two reports is newer.
func TestOwnReportsAreNumbered(t *testing.T) {
	table := newTable()
	group := transport.GroupID{Partition: 1}
	table.learn(2, report{group, Info{Node: 2, Term: 2}, 7})
	for i, row := range []struct {
		info     Info
		news     bool
		sequence uint64
	}{
		{Info{Node: 1, Term: 1}, false, 0},
		{Info{Node: 1, Term: 2}, false, 0}, // another's term
		{Info{Node: 1, Term: 3}, true, 1},
		{Info{Node: 1, Term: 3}, false, 1},
		{Info{Node: 1, Term: 3, InSync: []metadata.NodeID{1}}, true, 2},
		{Info{Node: raftutil.NoLeader, Term: 3}, true, 3},
		{Info{Node: 1, Term: 5}, true, 1},
	} {
		if got := table.publish(1, group, row.info); got != row.news {
			t.Errorf("report %d was news: %v, want %v", i, got, row.news)
		}
		if report, own := table.reportBy(1, group); own != (row.sequence > 0) || own && report.sequence != row.sequence {
			t.Errorf("report %d: own %v, sequence %d, want %d", i, own, report.sequence, row.sequence)
		}
	}
}

// A broker has lost the only replica, and two peers echo its old claim to lead. One of them has
// missed its last report.
func TestClaimOfEarlierProcessIsRetracted(t *testing.T) {
	group := transport.GroupID{Partition: 1}
	reports := map[metadata.NodeID]report{}
	for node, sequence := range map[metadata.NodeID]uint64{1: 3, 3: 4} {
		reports[node] = report{group, Info{Node: 2, Term: 5}, sequence}
	}
	for _, order := range [][]metadata.NodeID{{1, 3}, {3, 1}} {
		own, others := newTable(), map[metadata.NodeID]*table{1: newTable(), 3: newTable()}
		for node, table := range others {
			table.learn(2, reports[node])
		}
		for _, node := range order {
			own.retract(2, reports[node])
			said, _ := own.reportBy(2, group)
			for _, table := range others {
				table.learn(2, said)
			}
		}
		for node, table := range others {
			if info, _ := table.get(group); info.Node != raftutil.NoLeader {
				t.Errorf("heard of %v: node %d takes node %d for the leader", order, node, info.Node)
			}
		}
		leads := newTable()
		leads.publish(2, group, Info{Node: 2, Term: 5})
		said, _ := leads.reportBy(2, group)
		if leads.retract(2, said) {
			t.Error("a leader takes back what it says")
		}
	}
}
