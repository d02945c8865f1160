package api

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// TestAPIsAreThoseOfTheFloor freezes the table. A client that learns an API or a version from one broker
// uses it at all of them, except for those of a login.
func TestAPIsAreThoseOfTheFloor(t *testing.T) {
	const want = "0:13 1:18 2:11 3:13 8:10 9:10 10:6 11:9 12:4 13:5 14:5 15:6 16:5 18:5 19:7 20:6 21:2 22:5 23:4 24:5 25:4 26:5 " +
		"27:2 28:5 29:3 30:3 31:3 32:4 33:2 34:2 35:5 37:3 38:3 39:2 40:2 41:3 42:2 43:2 44:1 45:1 46:0 47:0 48:1 49:1 50:0 51:0 " +
		"55:2 57:2 60:2 61:0 64:0 65:0 66:2 68:1 69:1 74:1 75:0 76:1 77:1 78:2 79:2 90:1 91:0 92:0"
	var got []string
	for _, row := range apis {
		if loginRows().lookup(row.key) == nil {
			got = append(got, fmt.Sprintf("%d:%d", row.key, row.max))
		}
	}
	if strings.Join(got, " ") != want {
		t.Errorf("the keys and versions are %v; advertise a new one only at a new level: see docs/internals/metadata.md#adding-a-level", got)
	}
}

func TestQueueDefaultsExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		join := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "q", MemberID: "m", SubscribedTopicNames: []string{"absent"}}
		join.UnknownTags.Set(tags.OwnQueue, nil)
		apitest.Must(t, s.ask(join, false))
		if s.fake.View().GroupConfigs("q") == nil || strings.Contains(s.node.Log(), "group=q cause=") {
			t.Errorf("the queue has no safe defaults: %s", s.node.Log())
		}

		apitest.Elapse(45 * time.Minute)
		if left := s.fake.View().GroupConfigs("q"); left != nil {
			t.Errorf("an expired group has left %v", left)
		}
	})
}
