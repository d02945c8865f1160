package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// During a load, compaction may remove a committed offset that the coordinator has not read yet, in
// favor of one that was committed after the load began.
func TestLoadFollowsTheEnd(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, offsetsTopic, 1, nil)
	p := n.Cluster.Replica(offsetsTopic, 0)
	term, seen := p.Leadership().Term, 0
	commit := func() {
		p.Records.Append(segment.Build([]segment.Record{{Key: []byte("k")}}, segment.BuildOptions{}), term)
	}
	commit()
	apitest.Must(t, offsetsStore(n.Cluster).Replay(t.Context(), 0, term, func(segment.Header, segment.Record) error {
		if seen++; seen == 1 {
			commit()
		}
		return nil
	}))
	if seen != 2 {
		t.Errorf("%d records were loaded", seen)
	}
}

func TestGroupSettingsReachTheCoordinator(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{
		"millrace.max.groups": "2", "millrace.max.committed.offsets": "1", "millrace.group.state.max.bytes": "2000",
		"offset.metadata.max.bytes": "0", "group.initial.rebalance.delay.ms": "0",
	})
	n.Topic(t, offsetsTopic, 1, nil)
	n.Topic(t, "t", 2, nil)
	if err := apitest.JoinGroup(t, n.Addr, 2, make([]byte, 1000)).Assign(t, nil); err != kerr.UnknownServerError {
		t.Errorf("a state over the limit: %v", err)
	}
	for _, tt := range []struct {
		partition int32
		metadata  string
		want      error
	}{
		{0, "", nil},
		{0, "x", kerr.OffsetMetadataTooLarge},
		{1, "", kerr.PolicyViolation},
	} {
		commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: tt.partition, Metadata: &tt.metadata}},
		}}}
		code := n.Call(t, commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		if err := kerr.ErrorForCode(code); err != tt.want {
			t.Errorf("commit %+v: %v", tt, err)
		}
	}
	third := n.Call(t, &kmsg.JoinGroupRequest{Group: "third", SessionTimeoutMillis: 10_000}).(*kmsg.JoinGroupResponse)
	if third.ErrorCode != kerr.PolicyViolation.Code {
		t.Errorf("a third group: %v", kerr.ErrorForCode(third.ErrorCode))
	}
}

// The members' requests together need several times the request memory, and the leader's SyncGroup
// is longer than maxOrdinaryFrame.
func TestGroupLargerThanTheRequestMemory(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.request.memory.bytes": "1048576", "group.initial.rebalance.delay.ms": "0"})
	n.Topic(t, offsetsTopic, 1, nil)
	const members = 20
	g := apitest.JoinGroup(t, n.Addr, members, make([]byte, 30_000))
	apitest.Must(t, g.Assign(t, make([]byte, apitest.MaxOrdinaryFrame/members+1)))
}

// A JoinGroup request that has returned its memory keeps nothing whose size the client chose.
func TestWaitingJoinKeepsNothingLarge(t *testing.T) {
	join := &kmsg.JoinGroupRequest{Reason: new("why"), Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
	join.UnknownTags.Set(9, []byte("tag"))
	newRequest(join).free()
	if join.Reason != nil || join.Protocols != nil || join.UnknownTags.Len() > 0 {
		t.Errorf("the request still has %+v", join)
	}
}

// commitRaw commits an offset on a connection, as a consumer outside any group.
func commitRaw(t *testing.T, w *apitest.Client, offset int64) int16 {
	t.Helper()
	return commitCode(w.Request(t, rawCommit(offset)))
}

// rawCommit is a commit for the group g that names no member.
func rawCommit(offset int64) *kmsg.OffsetCommitRequest {
	req, topic := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopic()
	req.SetVersion(8)
	req.Group, req.Generation, topic.Topic = "g", -1, "t"
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset = offset
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	return req
}

func commitCode(resp kmsg.Response) int16 {
	return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

// joinAlone makes the only member of the group g.
func (n *testNode) joinAlone(t *testing.T) *kmsg.JoinGroupResponse {
	t.Helper()
	join := &kmsg.JoinGroupRequest{Version: 3, Group: "g", SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
	member := n.Call(t, join).(*kmsg.JoinGroupResponse)
	wantCode(t, member.ErrorCode, nil)

	sync := &kmsg.SyncGroupRequest{Group: "g", MemberID: member.MemberID, Generation: member.Generation}
	wantCode(t, n.Call(t, sync).(*kmsg.SyncGroupResponse).ErrorCode, nil)
	return member
}

// committed returns the group's committed offset. It retries until the coordinator has loaded.
func (n *testNode) committed(t *testing.T) (offset int64) {
	t.Helper()
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version, fetch.Group = 7, "g"
	apitest.Eventually(t, "the coordinator has loaded", func() bool {
		resp := n.Call(t, fetch).(*kmsg.OffsetFetchResponse)
		if resp.ErrorCode != 0 || len(resp.Topics) != 1 {
			return resp.ErrorCode == 0
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return true
	})
	return offset
}

// leadAgain makes this broker lead a partition in a later term, after another did.
func (n *testNode) leadAgain(p *apitest.Partition, term segment.Term) {
	for _, l := range []replication.Leadership{{Term: term - 1}, {Leader: true, Ready: true, Term: term}} {
		p.Role.Store(&l)
		n.Cluster.MustChange(&metadata.RegisterBroker{Node: 1, Incarnation: 1, Session: uint64(l.Term), Start: uint64(l.Term),
			RPCAddress: "host1:33145", KafkaAddress: "host1:9092", Version: metadata.CurrentVersion("")}) // wakes who watches
	}
}

// A member's commit that was delayed while its client reconnected does not move the committed offset
// back, neither in the term in which it was sent nor when this broker coordinates the group again.
// The broker closes its connection, and accepts a retry on a new one. A commit that moves the offset
// forward is accepted from any connection.
func TestLateCommit(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	n.Topic(t, offsetsTopic, 1, nil)
	n.Topic(t, "t", 1, nil)
	n.committed(t)
	member := n.joinAlone(t)
	connect := func() *apitest.Client {
		c := apitest.Dial(t, n.Addr)
		t.Cleanup(func() { c.Close() })
		c.Request(t, kmsg.NewPtrApiVersionsRequest()) // it is accepted, and numbered
		return c
	}
	must := func(what string, c *apitest.Client, offset int64, code int16, want int64) {
		t.Helper()
		req := rawCommit(offset)
		req.MemberID, req.Generation = member.MemberID, member.Generation
		if got := commitCode(c.Request(t, req)); got != code {
			t.Fatalf("%s: %v", what, kerr.ErrorForCode(got))
		}
		if got := n.committed(t); got != want {
			t.Fatalf("%s: the position is %d, want %d", what, got, want)
		}
	}
	oldest, old, second := connect(), connect(), connect()
	must("the first", old, 100, 0, 100)
	must("on the next connection", second, 200, 0, 200)
	must("back on the same", second, 190, 0, 190)
	must("late", old, 150, kerr.NotCoordinator.Code, 190)
	old.ExpectClosed(t)
	must("sent again", connect(), 150, 0, 150)

	n.leadAgain(n.Cluster.Replica(offsetsTopic, 0), 7)
	if got := n.committed(t); got != 150 { // only the shard of the new term is confirmed
		t.Fatalf("after the change the position is %d", got)
	}
	must("forward on an old connection", oldest, 160, 0, 160)
	must("late by a change of coordinator", second, 140, kerr.NotCoordinator.Code, 160)
	second.ExpectClosed(t)
	must("sent again after the change", connect(), 140, 0, 140)
}

// A commit without a generation that moves an offset back on an old connection is accepted at the
// first try if its client is still there, since an admin client may not try again.
func TestCommitWithoutGenerationIsLateOnlyIfItsClientHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runningNode(t, 1, nil)
		n.Topic(t, offsetsTopic, 1, nil)
		n.Topic(t, "t", 1, nil)
		n.committed(t)
		want := func(what string, offset int64) {
			t.Helper()
			if got := n.committed(t); got != offset {
				t.Fatalf("%s: the offset is %d, want %d", what, got, offset)
			}
		}
		admin, givenUp, consumer := n.Dial(), n.Dial(), n.Dial()
		defer admin.Close()
		defer consumer.Close()
		wantCode(t, commitRaw(t, consumer, 100), nil)

		givenUp.Send(t, rawCommit(90))
		apitest.Elapse(hangUpWait / 2)
		givenUp.Close()
		apitest.Elapse(hangUpWait)
		want("after a late commit", 100)

		wantCode(t, commitRaw(t, admin, 50), nil)
		want("after a reset", 50)

		began := time.Now()
		wantCode(t, commitRaw(t, admin, 40), nil)
		if waited := time.Since(began); waited >= hangUpWait {
			t.Errorf("the second reset took %v", waited)
		}

		n.leadAgain(n.Cluster.Replica(offsetsTopic, 0), 7)
		want("after a change of coordinator", 40)
		wantCode(t, commitRaw(t, admin, 30), nil)
		want("after a reset at the new coordinator", 30)
	})
}

// A client with an old connection can move its committed offset back after a change of coordinator:
// the rule against late commits causes it no error.
func TestClientMayGoBack(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, offsetsTopic, 1, nil)
	n.Topic(t, "t", 1, nil)
	client := apitest.NewClient(t, []string{n.Addr})
	for i, offset := range []int64{100, 90, 40} {
		positions := kadm.Offsets{}
		positions.AddOffset("t", 0, offset, -1)
		if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", positions); err != nil {
			t.Fatalf("commit %d: %v", offset, err)
		}
		if got := n.committed(t); got != offset {
			t.Fatalf("the position is %d, want %d", got, offset)
		}
		n.leadAgain(n.Cluster.Replica(offsetsTopic, 0), segment.Term(7+2*i))
		n.committed(t)
	}
}
