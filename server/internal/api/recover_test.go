package api

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
)

// recoverRequest is an election of our own kind.
func recoverRequest(t *testing.T, asked any, topics map[string][]int32) *kmsg.ElectLeadersRequest {
	t.Helper()
	req := electRequest(tags.RecoverElection, topics)
	content, err := json.Marshal(asked)
	if err != nil {
		t.Fatal(err)
	}
	req.UnknownTags.Set(tags.Recover, content)
	return req
}

// TestRecoverElection: it does nothing without a word that it can read, reports what is
// left, and recovers only when the loss is accepted.
func TestRecoverElection(t *testing.T) {
	n := newTestNode(t, 3, nil)
	n.Topic(t, "t", 2, nil, 1, 2, 3)
	one := map[string][]int32{"t": {1}}
	n.Cluster.Mu.Lock()
	n.Cluster.SurvivorState = replication.Survivors{Leader: replication.NoLeader, Recovering: true, Waiting: []metadata.NodeID{3}, Replicas: []replication.ReplicaState{
		{Node: 1, Up: true, Known: true, LastTerm: 3, LastIndex: 9, End: 4}, {Node: 2, Up: true, Known: true, LastTerm: 3, LastIndex: 10, End: 5}, {Node: 3}}}
	n.Cluster.Mu.Unlock()
	for name, req := range map[string]*kmsg.ElectLeadersRequest{
		"no word":        electRequest(tags.RecoverElection, one),
		"another word":   recoverRequest(t, "yes", one),
		"two partitions": recoverRequest(t, tags.RecoverRequest{AcceptDataLoss: true}, map[string][]int32{"t": {0, 1}}),
		"all partitions": recoverRequest(t, tags.RecoverRequest{AcceptDataLoss: true}, nil),
	} {
		if got := n.Call(t, req).(*kmsg.ElectLeadersResponse); got.ErrorCode != kerr.InvalidRequest.Code {
			t.Errorf("%s: code %d", name, got.ErrorCode)
		}
	}
	report := func(asked tags.RecoverRequest) (r replication.RecoverReport) {
		t.Helper()
		got := n.Call(t, recoverRequest(t, asked, one)).(*kmsg.ElectLeadersResponse)
		if lines := elected(got); len(lines) != 1 || lines[0] != "t/1 OK" {
			t.Fatalf("%v", lines)
		}
		got.Topics[0].Partitions[0].UnknownTags.Each(func(tag uint32, content []byte) {
			if err := json.Unmarshal(content, &r); tag != tags.Recover || err != nil {
				t.Fatalf("tag %d: %v", tag, err)
			}
		})
		return r
	}
	recovered := func() string {
		n.Cluster.Mu.Lock()
		defer n.Cluster.Mu.Unlock()
		return fmt.Sprint(n.Cluster.Recovered)
	}
	want := replication.RecoverReport{Leader: -1, Recovering: true, Waiting: []int32{3}, Replicas: n.Cluster.SurvivorState.Replicas, Best: 2, MayRun: []int32{3}}
	if diff := cmp.Diff(want, report(tags.RecoverRequest{From: -1})); diff != "" || recovered() != "[]" {
		t.Errorf("recovered %s (-want +got):\n%s", recovered(), diff)
	}
	if r := report(tags.RecoverRequest{AcceptDataLoss: true, From: 2, Gone: []int32{3}}); r.LeaderEpoch != 1007 || recovered() != "[2 [3]]" {
		t.Errorf("%+v, recovered %s", r, recovered())
	}
	for err, want := range map[error]string{
		replication.ErrHasLeader:     "t/1 ELECTION_NOT_NEEDED",
		replication.ErrMayRun:        "t/1 ELIGIBLE_LEADERS_NOT_AVAILABLE",
		replication.ErrNoSurvivor:    "t/1 ELIGIBLE_LEADERS_NOT_AVAILABLE",
		replication.ErrNoMetadata:    "t/1 REQUEST_TIMED_OUT",
		replication.ErrRecoveryWaits: "t/1 REQUEST_TIMED_OUT",
		&metadata.Refusal{Code: metadata.AssignmentChanged, Detail: "since"}: "t/1 REQUEST_TIMED_OUT",
		&metadata.Refusal{Code: metadata.BeingRecovered, Detail: "now"}:      "t/1 REASSIGNMENT_IN_PROGRESS",
		fmt.Errorf("of broker 9: %w", replication.ErrNotGone):                "t/1 ELIGIBLE_LEADERS_NOT_AVAILABLE",
	} {
		n.Cluster.Mu.Lock()
		n.Cluster.RecoverErr = err
		n.Cluster.Mu.Unlock()
		got := n.Call(t, recoverRequest(t, tags.RecoverRequest{AcceptDataLoss: true}, one)).(*kmsg.ElectLeadersResponse)
		if lines := elected(got); len(lines) != 1 || lines[0] != want || got.Topics[0].Partitions[0].ErrorMessage == nil {
			t.Errorf("%v: %v, want %s", err, lines, want)
		}
	}
}
