package groups

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// crowded is a coordinator with a MiB for its members, whose groups rebalance without a delay.
type crowded struct {
	*driver
	groups int
}

func newCrowded(t *testing.T) *crowded {
	d := newDriver(t)
	d.cfg.MaxMemberBytes = 1 << 20
	d.step("config delay=-1s")
	d.step("lead")
	t.Cleanup(d.close)
	return &crowded{driver: d}
}

// joinWith joins with a subscription of a size. An empty group is a new one.
func (c *crowded) joinWith(version int16, group, member string, size int) *kmsg.JoinGroupResponse {
	if group == "" {
		c.groups++
		group = fmt.Sprint("crowd-", c.groups)
	}
	return c.c.joinGroup(c.ctx, &kmsg.JoinGroupRequest{
		Version: version, Group: group, MemberID: member, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "test", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p", Metadata: make([]byte, size)}},
	}, ClientInfo{}).(*kmsg.JoinGroupResponse)
}

// fill joins new groups until one is rejected, and checks how much of the memory is then in use.
func (c *crowded) fill(version int16, size int, quarters int64) {
	c.t.Helper()
	for c.joinWith(version, "", "", size).ErrorCode != codeNotAvailable {
		if c.groups > 10_000 {
			c.t.Fatal("nobody is refused")
		}
	}
	limit := c.cfg.MaxMemberBytes / 4 * quarters
	if used := c.c.footprints.bytes.Load(); used > limit || used < limit-int64(size)-2*memberOverhead {
		c.t.Errorf("members of %d bytes are refused at %d, want %d", size, used, limit)
	}
}

// assign is the sync of a group's only member.
func (c *crowded) assign(group string, joined *kmsg.JoinGroupResponse, size int) int16 {
	return c.c.syncGroup(c.ctx, &kmsg.SyncGroupRequest{
		Group: group, MemberID: joined.MemberID, Generation: joined.Generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: make([]byte, size)}},
	}).(*kmsg.SyncGroupResponse).ErrorCode
}

func TestGroupsAtWorkGoOnBesideACrowdOfMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		working := c.joinWith(3, "working", "", 100)
		c.fill(3, 100_000, 2)
		c.fill(3, 1000, 3)
		if got := c.joinWith(3, "working", working.MemberID, 100_000); got.ErrorCode != codeNotAvailable {
			t.Errorf("a member grows large: code %d", got.ErrorCode)
		}
		if working = c.joinWith(3, "working", working.MemberID, 10_000); working.ErrorCode != codeNone {
			t.Errorf("a member grows a little: code %d", working.ErrorCode)
		}
		if large, small := c.assign("working", working, 100_000), c.assign("working", working, 10_000); large != codeNotAvailable || small != codeNone {
			t.Errorf("a large assignment has code %d, a small one %d", large, small)
		}
		c.step("sleep 2m")
		if used := c.c.footprints.bytes.Load(); used != 0 {
			t.Errorf("%d bytes are counted when all sessions have ended", used)
		}
	})
}

func TestIdsThatAreNeverUsedAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { newCrowded(t).fill(4, 0, 3) })
}

func TestAssignmentsCountAlsoWhenLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		c.assign("g", c.joinWith(3, "g", "", 20_000), 300_000)
		before := c.c.footprints.bytes.Load()
		c.step("lead term=2")
		if after := c.c.footprints.bytes.Load(); before < 320_000 || after != before {
			t.Errorf("%d bytes were counted, and %d by the next leader", before, after)
		}
	})
}

func TestGroupGetsItsLargeAssignmentAgainBesideACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		working := c.joinWith(3, "working", "", 100)
		c.assign("working", working, 100_000)
		c.fill(3, 1000, 3)
		for _, size := range []int{100_000, 100_100} {
			working = c.joinWith(3, "working", working.MemberID, 100)
			if code := c.assign("working", working, size); code != codeNone {
				t.Errorf("an assignment of %d bytes has code %d", size, code)
			}
		}
	})
}

func TestIdThatWasGivenOutDoesNotCountTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		size := int(c.cfg.MaxMemberBytes/2) - memberOverhead*3/2
		id := c.joinWith(4, "g", "", size).MemberID
		if got := c.joinWith(4, "g", id, size); id == "" || got.ErrorCode != codeNone {
			t.Errorf("the join with the id %q has code %d", id, got.ErrorCode)
		}
	})
}

func TestRejectedNewMemberDelaysNoRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		working := c.joinWith(3, "working", "", 100)
		c.assign("working", working, 100)
		id := c.joinWith(4, "working", "", 10_000).MemberID
		c.fill(3, 1000, 3)
		if got := c.joinWith(4, "working", id, 10_000); got.ErrorCode != codeNotAvailable {
			t.Fatalf("the newcomer has code %d", got.ErrorCode)
		}
		began := time.Now()
		if got := c.joinWith(3, "working", working.MemberID, 100); got.ErrorCode != codeNone || time.Since(began) > 0 {
			t.Errorf("the rebalance ends after %v with code %d", time.Since(began), got.ErrorCode)
		}
	})
}
