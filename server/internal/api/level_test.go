package api

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/network"
)

// TestNewAPIsHaveALevel freezes what level 1 advertises: the table of 0.1.0, and UpdateFeatures. A
// client that learns an API from one broker uses it at all of them, except for those of a login.
func TestNewAPIsHaveALevel(t *testing.T) {
	const want = "0:13 1:18 2:11 3:13 8:10 9:10 10:6 11:9 12:4 13:5 14:5 15:6 16:5 18:5 19:7 20:6 21:2 22:5 23:4 " +
		"32:4 33:2 35:5 37:3 42:2 43:2 44:1 45:1 46:0 47:0 55:2 57:2 60:2 64:0 74:1 75:0"
	var got []string
	for _, row := range apis {
		switch {
		case loginRows().lookup(row.key) != nil:
		case row.level <= metadata.BaseLevel:
			got = append(got, fmt.Sprintf("%d:%d", row.key, row.max))
		case row.level > metadata.NewestLevel || row.mode == network.Pipelined:
			t.Errorf("%s: level %d is unknown, or is checked only after begin", row.name, row.level)
		}
	}
	if strings.Join(got, " ") != want {
		t.Errorf("level 1 has the keys and versions %v: see docs/internals/metadata.md#adding-a-level", got)
	}
}

func TestAPIWaitsForItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, apitest.Options{Brokers: 2}, nil)
		gated := []kmsg.Key{kmsg.DescribeCluster, kmsg.Metadata}
		for _, key := range gated {
			n.dispatcher.table.lookup(key.Int16()).level = 2
		}
		n.dispatcher.table.requireLevels(n.h.cluster.meta)
		n.ListenOnPipes(t, n.listener, 0)
		check := func(want *kerr.Error, text string) {
			t.Helper()
			versions := n.Call(t, &kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse)
			advertised := slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return slices.Contains(gated, kmsg.Key(k.ApiKey)) })
			got := n.Call(t, &kmsg.DescribeClusterRequest{}).(*kmsg.DescribeClusterResponse)
			if advertised != (want == nil) || kerr.TypedErrorForCode(got.ErrorCode) != want || want != nil && !strings.HasSuffix(*got.ErrorMessage, text) {
				t.Fatalf("advertised: %t; the response is %+v, want %v", advertised, got, want)
			}
		}
		check(kerr.UnsupportedVersion, "then run: millrace cluster upgrade finalize")

		// Metadata has a top-level error only from version 13.
		c := n.Dial()
		defer c.Close()
		c.Send(t, &kmsg.MetadataRequest{Version: 12})
		if _, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the connection is open: %v", err)
		}

		n.Cluster.Up[2] = false
		n.Cluster.MustChange(&metadata.SetLevel{Level: 2})
		check(kerr.RequestTimedOut, "see: millrace cluster upgrade status")
		n.Cluster.MustChange(&metadata.ConfirmLevel{Node: 2, Incarnation: 2, Level: 2})
		check(nil, "")
	})
}

func TestQueueDefaultsWaitForTheirLevelAndExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		createAt := func(level metadata.Level, group string) (safe, warned bool) {
			s.fake.MustChange(&metadata.SetLevel{Level: level})
			for _, down := range []metadata.NodeID{4, 5} {
				s.fake.MustChange(&metadata.ConfirmLevel{Node: down, Incarnation: metadata.Incarnation(down), Level: level})
			}
			s.settle()
			join := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: group, MemberID: "m", SubscribedTopicNames: []string{"absent"}}
			join.UnknownTags.Set(tags.OwnQueue, nil)
			apitest.Must(t, s.ask(join, false))
			return s.fake.View().GroupConfigs(group) != nil, strings.Contains(s.node.Log(), "group="+group+" cause=")
		}
		if safe, warned := createAt(metadata.ShareGroupsLevel, "early"); safe || !warned {
			t.Errorf("before their level: safe %t, warned %t", safe, warned)
		}
		if safe, warned := createAt(metadata.QueueDefaultsLevel, "late"); !safe || warned {
			t.Errorf("at their level: safe %t, warned %t", safe, warned)
		}
		apitest.Elapse(45 * time.Minute)
		if left := s.fake.View().GroupConfigs("late"); left != nil {
			t.Errorf("an expired group has left %v", left)
		}
	})
}
