package groups

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/wire"
)

// checkCounts compares the coordinator's counts with the groups and offsets that it holds.
func checkCounts(t *testing.T, c *Coordinator, after string) {
	t.Helper()
	var groups, offsets int64
	for s := range c.runtime.All() {
		for _, g := range s.groups {
			groups++
			for target := range g.everything {
				offsets += int64(max(1, len(g.transactional()[target])))
			}
		}
	}
	if g, o := c.groupCount.Load(), c.offsetCount.Load(); g != groups || o != offsets {
		t.Errorf("after %q: %d groups and %d offsets are counted, %d and %d exist", after, g, o, groups, offsets)
	}
}

// startLogged is start in a synctest bubble. It returns a loaded coordinator, and a function that
// returns the warnings since its last call.
func startLogged(t *testing.T, change func(*Config)) (*Coordinator, *memStore, func() string) {
	var log bytes.Buffer
	c, store := start(t, func(cfg *Config) {
		cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		change(cfg)
	})
	t.Cleanup(func() { c.Close() })
	synctest.Wait()
	return c, store, func() string {
		synctest.Wait()
		defer log.Reset()
		return log.String()
	}
}

func wantLogged(t *testing.T, log string, lines int, parts ...string) {
	t.Helper()
	if got := strings.Count(log, "\n"); got != lines {
		t.Errorf("%d lines were logged, want %d:\n%s", got, lines, log)
	}
	for _, part := range parts {
		if !strings.Contains(log, part) {
			t.Errorf("the log lacks %q:\n%s", part, log)
		}
	}
}

func firstPartitions(n int32) []int32 {
	partitions := make([]int32, n)
	for i := range n {
		partitions[i] = i
	}
	return partitions
}

func TestRejectionsAreLoggedAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, logged := startLogged(t, func(cfg *Config) {
			cfg.MaxGroups, cfg.MaxCommittedOffsets, cfg.MaxAppendBytes = 1, 1, 1000
		})
		commit := func(group string, partitions ...int32) {
			c.Handle(t.Context(), commitRequest(group, 1, partitions...), ClientInfo{})
		}
		commit("first", 0)
		for i := range 100 {
			commit(fmt.Sprint("new-", i/2), 0)
		}
		wantLogged(t, logged(), warningGroups, "millrace.max.groups", "group=new-0 ", "limit=1")
		commit("first", 1)
		commit("first", 2)
		wantLogged(t, logged(), 1, "millrace.max.committed.offsets", "group=first", "limit=1")
		commit("first", firstPartitions(100)...)
		wantLogged(t, logged(), 1, "too large", "group=first", "partitions=100", "limit=1000")
		<-time.After(warningPeriod)
		commit("later", 0)
		wantLogged(t, logged(), 1, "group=later", "lines_left_out=81")
	})
}

func TestGroupStateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 10_000
		c, store, logged := startLogged(t, func(cfg *Config) { cfg.MaxGroupStateBytes = limit })
		member := ""
		form := func(assignment int) int16 {
			joined := c.Handle(t.Context(), joinRequestOf("big", member, "range"), ClientInfo{}).(*kmsg.JoinGroupResponse)
			member = joined.MemberID
			return c.Handle(t.Context(), &kmsg.SyncGroupRequest{
				Group: "big", MemberID: member, Generation: joined.Generation,
				GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: member, MemberAssignment: make([]byte, assignment)}},
			}, ClientInfo{}).(*kmsg.SyncGroupResponse).ErrorCode
		}
		form(0)
		room := limit - recordOverhead - len(store.log[0][0].Key) - len(store.log[0][0].Value)
		if code := form(room + 1); code != codeUnknownServer {
			t.Errorf("one byte over the limit: %s", codeName(code))
		}
		wantLogged(t, logged(), 1, "millrace.group.state.max.bytes", "group=big", "bytes=10001", "limit=10000")
		if code := form(room); code != codeNone {
			t.Errorf("at the limit: %s", codeName(code))
		}

		lower := c.cfg
		lower.MaxGroupStateBytes = 100
		next := New(lower)
		defer next.Close()
		next.Lead(0, 1)
		synctest.Wait()
		if code := next.heartbeatCode(&kmsg.HeartbeatRequest{Group: "big", MemberID: member, Generation: 3}); code != codeNone {
			t.Errorf("heartbeat in a group that was stored under a higher limit: %s", codeName(code))
		}
	})
}

func TestUnreadableOffsetIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store, logged := startLogged(t, func(*Config) {})
		c.Handle(t.Context(), commitRequest("g", 1, 3), ClientInfo{})
		store.log[0][0].Value = []byte("corrupt")
		store.elect(0, 2)
		c.Lead(0, 2)
		logged()
		c.Handle(t.Context(), &kmsg.OffsetFetchRequest{Version: 7, Group: "g"}, ClientInfo{})
		wantLogged(t, logged(), 1, "cannot be read", "group=g", "offset_of=t/3")
	})
}

// A group whose records are many times MaxQueuedBytes is committed and removed in one step each.
func TestGroupLargerThanTheQueue(t *testing.T) {
	removals := map[string]func(*testing.T, *Coordinator){
		"DeleteGroups": func(t *testing.T, c *Coordinator) {
			if code := firstCode(c.Handle(t.Context(), &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, ClientInfo{})); code != codeNone {
				t.Errorf("delete: %s", codeName(code))
			}
		},
		"expiry":         func(_ *testing.T, c *Coordinator) { <-time.After(c.cfg.SweepInterval) },
		"topic deletion": func(_ *testing.T, c *Coordinator) { c.TopicDeleted("t", 1) },
	}
	for name, remove := range removals {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, store, _ := startLogged(t, func(cfg *Config) {
					cfg.MaxAppendBytes, cfg.MaxQueuedBytes, cfg.Retention = 4<<20, 100<<10, time.Minute
				})
				const partitions = 20_000
				if code := commitCode(c.Handle(t.Context(), commitRequest("g", 1, firstPartitions(partitions)...), ClientInfo{})); code != codeNone {
					t.Fatalf("commit: %s", codeName(code))
				}
				remove(t, c)
				synctest.Wait()
				checkCounts(t, c, name)
				store.elect(0, 2)
				c.Lead(0, 2)
				synctest.Wait()
				if left, err := c.Offsets(t.Context(), "g"); err != nil || len(left) > 0 {
					t.Errorf("%d of %d offsets are left in the log: %v", len(left), partitions, err)
				}
			})
		})
	}
}

func TestLongestNamesAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store, _ := startLogged(t, func(*Config) {})
		name := strings.Repeat("n", maxStringSize)
		protocols := []string{name}
		for i := range 300 {
			protocols = append(protocols, fmt.Sprint(i))
		}
		join := joinRequestOf(name, "", protocols...)
		join.Version, join.InstanceID, join.ProtocolType = 9, &name, name
		joined := c.Handle(t.Context(), join, ClientInfo{ID: name}).(*kmsg.JoinGroupResponse)
		c.Handle(t.Context(), &kmsg.SyncGroupRequest{Group: name, MemberID: joined.MemberID, Generation: 1}, ClientInfo{})
		store.elect(0, 2)
		c.Lead(0, 2)
		synctest.Wait()
		g := c.describeGroup(name, 6)
		if len(g.Members) != 1 || g.Protocol != name || g.ProtocolType != name ||
			wire.Text(g.Members[0].InstanceID) != name || g.Members[0].ClientID != name {
			t.Errorf("join: %s; the next coordinator has %d members, or other names", codeName(joined.ErrorCode), len(g.Members))
		}
	})
}

func TestRepeatsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := startLogged(t, func(*Config) {})
		commit, metadata := commitRequest("g", 1, 0), strings.Repeat("m", 4000)
		commit.Topics[0].Partitions[0].Metadata = &metadata
		c.Handle(t.Context(), commit, ClientInfo{})
		c.Handle(t.Context(), joinRequestOf("g", "", "range"), ClientInfo{ID: metadata})
		for _, times := range []int{3, 5000} {
			describe, groups := &kmsg.DescribeGroupsRequest{}, &kmsg.OffsetFetchRequest{Version: 8}
			for range times {
				describe.Groups = append(describe.Groups, "g")
				groups.Groups = append(groups.Groups, kmsg.OffsetFetchRequestGroup{Group: "g"})
			}
			partitions := &kmsg.OffsetFetchRequest{
				Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: make([]int32, times)}},
			}
			for i, r := range []kmsg.Request{describe, groups, partitions} {
				wire := c.Handle(t.Context(), r, ClientInfo{}).AppendTo(nil)
				if got := bytes.Count(wire, []byte(metadata)); got < 3 || got > min(times, 1+repeatBytes/len(metadata)) {
					t.Errorf("request %d names the same %d times and gets it %d times", i, times, got)
				}
			}
		}
	})
}

func TestSizesBoundTheRecords(t *testing.T) {
	v := goldenGroup()
	if got, want := groupValueSize(&v), len(v.AppendTo(nil)); got != want {
		t.Errorf("group value: %d bytes, encoded %d", got, want)
	}
	target, p := topicPartition{"orders", 3}, goldenOffset()
	r := offsetRecord("billing", target, p)
	want := recordOverhead + len(r.Key) + len(r.Value) + 8 + len(r.Headers[0].Key) + len(r.Headers[0].Value)
	if got := offsetRecordSize("billing", target, p); got != want {
		t.Errorf("offset record: %d bytes, want %d", got, want)
	}
}

func TestFullGroupTakesTheMemberIDBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := startLogged(t, func(cfg *Config) { cfg.MaxGroupSize = 1 })
		join := joinRequestOf("g", "", "range")
		join.Version = 4
		join.MemberID = c.Handle(t.Context(), join, ClientInfo{}).(*kmsg.JoinGroupResponse).MemberID
		c.Handle(t.Context(), joinRequestOf("g", "", "range"), ClientInfo{})
		if got := c.Handle(t.Context(), join, ClientInfo{}).(*kmsg.JoinGroupResponse); got.ErrorCode != codeGroupMaxSize || got.MemberID != "" {
			t.Errorf("%s with member id %q", codeName(got.ErrorCode), got.MemberID)
		}
	})
}
