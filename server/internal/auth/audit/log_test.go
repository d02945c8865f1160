package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/auth/login"
	"github.com/millrace/millrace/server/internal/network"
)

// fixture is a running Log whose topic can be down. It is for a synctest bubble.
type fixture struct {
	*Log
	down    atomic.Bool
	slow    atomic.Bool // an append takes a second
	mu      sync.Mutex
	written [][]byte
}

func start(t *testing.T, refuse bool) *fixture {
	f := &fixture{}
	f.Log = New(Config{Node: 1, Refuse: refuse, Logger: slog.New(slog.DiscardHandler), Append: func(_ context.Context, records [][]byte) error {
		if f.down.Load() {
			return errors.New("down")
		}
		if f.slow.Load() {
			time.Sleep(time.Second)
		}
		if size := len(bytes.Join(records, []byte{'\n'})); size > maxCallBytes {
			t.Errorf("a call of %d bytes", size)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.written = append(f.written, records...)
		return nil
	}})
	var running sync.WaitGroup
	running.Go(func() { f.Run(t.Context()) })
	t.Cleanup(running.Wait)
	f.take(t, 0)
	return f
}

// take lets time pass, and returns the records since the last call that are not of a flood.
func (f *fixture) take(t *testing.T, d time.Duration) (events []event) {
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, line := range f.written {
		if e := new(event); len(line) < maxText {
			if err := json.Unmarshal(line, e); err != nil {
				t.Fatal(err)
			}
			events = append(events, *e)
		}
	}
	f.written = nil
	return events
}

func (f *fixture) deny(principal, topic string) {
	f.Denial(&acl.Denial{Subject: acl.Subject{Principal: principal, Client: "10.0.0.1:99"}, Enforced: true,
		Action: acl.Action{Operation: acl.Read, Type: acl.Topic, Name: topic}})
}

// fill queues large records of a type until the queue drops or refuses.
func (f *fixture) fill(kind string) {
	details := slices.Repeat([]string{strings.Repeat("x", maxText)}, maxDetails)
	for before := f.Stats().Dropped; f.Stats().Dropped == before && !f.Refuses(); {
		f.enqueue(&event{facts: facts{Type: kind}, Details: details, Count: 1})
	}
}

func TestRepeatsAreCountedByTheMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, false)
		for port := range 5 {
			f.Login(login.Outcome{User: "alice", Client: fmt.Sprintf("[::1]:%d", 1000+port)})
			f.Bootstrapped("admin")
		}
		if got := f.take(t, time.Second); len(got) != 6 || got[0].Address != "::1" || got[0].Port != "1000" || got[0].Count != 1 || got[1].ID == got[2].ID {
			t.Fatalf("want one login and every change, got %+v", got)
		}
		if got := f.take(t, repeatPeriod); len(got) != 1 || got[0].Count != 4 || got[0].Principal != "User:alice" || got[0].Since == "" || got[0].Port != "" {
			t.Fatalf("after a minute: %+v", got)
		}
		f.Login(login.Outcome{User: "alice", Client: "[::1]:1000"})
		if got := f.take(t, 2*repeatPeriod); len(got) != 1 || got[0].Count != 1 {
			t.Fatalf("in the next minute: %+v", got)
		}
	})
}

func TestAFloodHidesNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, false)
		for i := range maxDistinctPerSender + 500 {
			f.deny("User:eve", fmt.Sprint(i))
		}
		f.deny("User:bob", "orders")
		got := f.take(t, repeatPeriod)[maxDistinctPerSender:]
		if len(got) != 2 || got[0].Resource != "orders" || got[1].Principal != "User:eve" || got[1].Count != 500 || got[1].Reason != tooMany {
			t.Fatalf("%+v", got)
		}
	})
	var r repeats
	for i := range 2 * maxDistinct {
		r.add(&event{facts: facts{Principal: fmt.Sprint(i)}}, time.Time{})
	}
	if counts := r.events(); len(r.byKey) != maxDistinct+1 || len(counts) != 1 || counts[0].Count != maxDistinct {
		t.Errorf("%d keys, and %d counts", len(r.byKey), len(counts))
	}
}

func TestAFullQueueCountsWhatItDrops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, false)
		f.down.Store(true)
		f.fill(typeDenial)
		f.Bootstrapped("kept")
		f.fill(typeChange)
		f.fill(typeChange)
		f.take(t, stalledWait+time.Second)
		if s := f.Stats(); s.Dropped != 3 || s.QueuedBytes > queueBytes || s.QueuedBytes <= queueBytes-batchBytes || s.Problem != "down" || f.Refuses() {
			t.Fatalf("%+v", s)
		}
		f.down.Store(false)
		if got := f.take(t, time.Second); len(got) != 2 || got[0].Resource != "kept" || got[1].Type != typeDropped || got[1].Count != 3 {
			t.Errorf("%+v", got)
		}
		if s := f.Stats(); s.QueuedBytes != 0 || s.Problem != "" {
			t.Errorf("%+v", s)
		}
	})
}

func TestOnlyChangesLeadToRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, true)
		f.down.Store(true)
		if f.fill(typeLogin); f.Refuses() {
			t.Fatal("logins have filled the queue")
		}
		f.fill(typeChange)
		f.Bootstrapped("admitted")
		if s := f.Stats(); s.Dropped != 1 || !f.Refuses() {
			t.Fatalf("%+v", s)
		}
		f.down.Store(false)
		if got := f.take(t, time.Second); len(got) != 2 || got[0].Resource != "admitted" || f.Refuses() {
			t.Errorf("%+v", got)
		}
	})
}

func TestFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, began := start(t, false), time.Now()
		f.deny("User:bob", "orders")
		f.deny("User:bob", "orders")
		if f.Flush(); f.Stats().Written != 4 || time.Since(began) != 0 {
			t.Errorf("want the start, the denial, its repeat and the stop at once, got %+v", f.take(t, 0))
		}
		f.down.Store(true)
		if f.Flush(); time.Since(began) != flushWait {
			t.Errorf("it waited %v for a topic that is down", time.Since(began))
		}
	})
}

// A client cannot hide a change behind many others, or behind a duplicate that fails.
func TestEveryKeyOfAChangeIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, false)
		edits := append(make([]kmsg.AlterConfigsRequestResourceConfig, maxDetails), kmsg.AlterConfigsRequestResourceConfig{Name: "retention.ms", Value: new("1")})
		f.Change(Request{Session: &network.Session{}, View: new(metadata.View),
			Body:     &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{Configs: edits}}},
			Response: &kmsg.AlterConfigsResponse{Resources: []kmsg.AlterConfigsResponseResource{{}, {ErrorCode: 31}}}})
		if got := f.take(t, 0); len(got) != 2 || got[1].Outcome != unknown || !slices.Equal(got[1].Details, []string{"set retention.ms=1"}) {
			t.Errorf("%+v", got)
		}
	})
}

func TestALargeChangeWaitsOnlyForAQueueThatMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, false)
		request := Request{Session: &network.Session{}, Stopping: t.Context(), Body: &kmsg.DeleteGroupsRequest{},
			Response: &kmsg.DeleteGroupsResponse{Groups: slices.Repeat([]kmsg.DeleteGroupsResponseGroup{{Group: "g"}}, 3)}}
		f.down.Store(true)
		f.fill(typeLogin)
		f.take(t, 0)
		began := time.Now()
		if f.Change(request); time.Since(began) != 0 {
			t.Errorf("it waited %v for a topic that is down", time.Since(began))
		}
		f.slow.Store(true)
		f.down.Store(false)
		f.take(t, 2*time.Second)
		if f.Change(request); f.Stats().QueuedBytes > paceBytes+maxText {
			t.Errorf("it did not wait: %+v", f.Stats())
		}
		f.slow.Store(false)
		f.take(t, time.Second)
	})
}

func TestOutcomesOfChanges(t *testing.T) {
	users := func(code *kerr.Error) kmsg.Response {
		return &kmsg.AlterUserSCRAMCredentialsResponse{Results: []kmsg.AlterUserSCRAMCredentialsResponseResult{{User: "new", ErrorCode: code.Code}}}
	}
	moves := []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1}}, {Replicas: []int32{9}}}
	for _, tt := range []struct {
		request  kmsg.Request
		response kmsg.Response
		want     string
	}{
		{&kmsg.AlterUserSCRAMCredentialsRequest{}, users(kerr.ResourceNotFound), "failure  [];"},
		{&kmsg.AlterUserSCRAMCredentialsRequest{}, users(kerr.RequestTimedOut), "unknown new [];"},
		{&kmsg.AlterUserSCRAMCredentialsRequest{}, users(kerr.NotController), "unknown new [];"},
		{&kmsg.OffsetDeleteRequest{Group: "g"}, &kmsg.OffsetDeleteResponse{ErrorCode: kerr.CoordinatorNotAvailable.Code}, "unknown g [];"},
		{&kmsg.OffsetDeleteRequest{Group: "g"}, &kmsg.OffsetDeleteResponse{Topics: []kmsg.OffsetDeleteResponseTopic{{Topic: "t",
			Partitions: make([]kmsg.OffsetDeleteResponseTopicPartition, 3)}}}, "success g [topic=t partition=0];"},
		{&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: acl.Topic, ResourcePatternType: 1, Operation: 1, PermissionType: 2, Principal: new("User:eve")}}},
			&kmsg.DeleteACLsResponse{Results: []kmsg.DeleteACLsResponseResult{{ErrorCode: kerr.RequestTimedOut.Code}}}, "unknown  [permission=deny principal=User:eve type=topic];"},
		{&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t", Partitions: moves}}},
			&kmsg.AlterPartitionAssignmentsResponse{Topics: []kmsg.AlterPartitionAssignmentsResponseTopic{{Topic: "t",
				Partitions: []kmsg.AlterPartitionAssignmentsResponseTopicPartition{{}, {ErrorCode: kerr.InvalidReplicaAssignment.Code}}}}},
			"success t [partition=0 replicas=[1]];failure t [partition=0 replicas=[9]];"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, got := start(t, false), ""
			request := Request{Session: &network.Session{}, Stopping: t.Context(), Body: tt.request, Response: tt.response}
			if tt.request.Key() == int16(kmsg.AlterUserSCRAMCredentials) { // a lookup for each partition would copy a topic's long name
				request.View = new(metadata.View)
			}
			f.Change(request)
			for _, e := range f.take(t, 0) {
				got += fmt.Sprintf("%s %s %v;", e.Outcome, e.Resource, e.Details)
			}
			if got != tt.want {
				t.Errorf("%T: %q, want %q", tt.request, got, tt.want)
			}
		})
	}
}

func FuzzRecord(f *testing.F) {
	for _, seed := range []string{"", "orders", "10.0.0.1:07", "a\"}\n{\"type\":\"login", "\x1b[2J\u009b\x7f\u202e\U000e0001\xff", "注文", strings.Repeat("\x00é", maxText)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		e := event{facts: facts{Resource: text, Reason: text}, Details: slices.Repeat([]string{text}, maxDetails+1)}
		e.from(text, "", cut(text))
		e.bound()
		line := e.encode()
		records, err := decodeCall(line)
		if err != nil || len(records) != 1 || len(line) > maxCallBytes-batchBytes || bytes.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Fatalf("%q: %v", line, err)
		}
		var back event
		if err := json.Unmarshal(line, &back); err != nil || back.Resource != string([]rune(cut(text))) {
			t.Errorf("%q came back as %q: %v", text, back.Resource, err)
		}
	})
}

func FuzzDecodeCall(f *testing.F) {
	for _, seed := range []string{"", "\n", "{}", "{}\n", "{}\n{\"a\":1}", "1", "{"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		records, err := decodeCall(body)
		if err == nil && (len(records) == 0 || !bytes.Equal(bytes.Join(records, []byte{'\n'}), body)) {
			t.Errorf("%q gave %q", body, records)
		}
	})
}
