package server

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An incremental fetch of a thousand idle partitions is under 200 bytes, request and answer
// together, and still notices a record in any of them.
func TestIdleSessionIsSmall(t *testing.T) {
	n := newTestNode(t, 1, nil)
	numbers := make([]int32, 1000)
	for i := range numbers {
		numbers[i] = int32(i)
	}
	topic := n.topic(t, "t", len(numbers), nil)
	c := dial(t, n.addr)
	defer c.close()
	last := n.cluster.partition("t", 999)
	for version := int16(7); version <= lookup(table[:], 1).max; version++ {
		full := fetchRequest(version, fetchTopicOf("t", topic.ID, numbers...))
		full.SessionEpoch, full.Topics[0].Partitions[999].FetchOffset = fetchInitial, int64(last.log.NextOffset())
		idle := fetchRequest(version, nil)
		idle.SessionID, idle.SessionEpoch = c.request(t, full).(*kmsg.FetchResponse).SessionID, 1
		asked := len(frame(c.send(t, idle), idle))
		_, body := c.receive(t)
		answered := 8 + len(body) // length and correlation id
		if t.Logf("version %d: %d bytes asked, %d answered", version, asked, answered); asked+answered >= 200 {
			t.Fail()
		}
		last.fill(batchOf(1))
		idle.SessionEpoch++
		if got := c.request(t, idle).(*kmsg.FetchResponse).Topics; len(got) != 1 || len(got[0].Partitions) != 1 || len(got[0].Partitions[0].RecordBatches) == 0 {
			t.Errorf("version %d, after a record: %+v", version, got)
		}
	}
}

// A session has all the partitions that its client believes it has, or it ends.
func TestSessionsWithoutRoom(t *testing.T) {
	c, now := newSessionCache(10), time.Now()
	open := func(id, epoch int32, topic string) (int32, int16) {
		req := fetchRequest(12, fetchTopicOf(topic, [16]byte{}, 0))
		req.SessionID, req.SessionEpoch = id, epoch
		s, code := c.open(req, now)
		return s.id, code
	}
	if id, _ := open(0, fetchInitial, strings.Repeat("x", 1000)); id != 0 {
		t.Error("a name of any length is kept")
	}
	c.partitions = maxSessionPartitions - 1
	id, _ := open(0, fetchInitial, "a")
	if _, code := open(id, 1, "b"); id == 0 || code != kerr.FetchSessionIDNotFound.Code {
		t.Errorf("one partition too many for session %d: code %d", id, code)
	}
	open(0, fetchInitial, "abandoned")
	now = now.Add(sessionIdle)
	if id, _ := open(0, fetchInitial, "a"); id == 0 {
		t.Error("an abandoned session keeps its room")
	}
}

// A tiny request brings an answer as large as its session: those that nobody reads are bounded.
func TestUnreadAnswersOfOneSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 10
		n, req := newPipedNode(t, 1024, nil), fetchOfAll("nope", partitions)
		others := maxSessionPartitions - 2*partitions
		n.sessions.lent = others
		req.SessionEpoch = fetchInitial
		c := n.connect()
		req.SessionID, req.Topics = c.request(t, req).(*kmsg.FetchResponse).SessionID, nil
		ask := func() int16 {
			req.SessionEpoch++
			defer synctest.Wait()
			return c.request(t, req).(*kmsg.FetchResponse).ErrorCode
		}
		for range 3 {
			if code := ask(); code != 0 {
				t.Fatalf("a client that reads: code %d", code)
			}
		}
		for range 2 {
			req.SessionEpoch++
			n.connect().send(t, req)
			synctest.Wait()
		}
		if code := ask(); code != kerr.FetchSessionIDNotFound.Code {
			t.Errorf("beyond the bound: code %d", code)
		}
		if elapse(2 * writeStall); n.sessions.lent != others {
			t.Errorf("%d partitions were never given back", n.sessions.lent-others)
		}
	})
}

// Partitions that are forgotten count for nothing, so every session could keep room for all there may be.
func TestSessionsLetGoOfForgottenPartitions(t *testing.T) {
	const sessions, partitions = 10, 50_000
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	numbers := make([]int32, partitions)
	for i := range numbers {
		numbers[i] = int32(i)
	}
	cache, before := newSessionCache(sessions), heap()
	for range sessions {
		opened, _ := cache.open(&kmsg.FetchRequest{Version: 12, SessionEpoch: fetchInitial}, time.Now())
		request := fetchRequest(12, fetchTopicOf("t", [16]byte{}, numbers...))
		request.SessionID, request.SessionEpoch = opened.id, 1
		request.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", Partitions: numbers[1:]}}
		if s, code := cache.open(request, time.Now()); code != 0 || len(s.wanted) != 1 {
			t.Fatalf("code %d, %d partitions", code, len(s.wanted))
		}
	}
	if kept := heap() - before; kept > 8<<20 {
		t.Errorf("%d partitions keep %d bytes", cache.partitions, kept)
	}
	runtime.KeepAlive(cache)
}
