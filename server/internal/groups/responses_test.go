package groups

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka's responses list a topic without partitions only if it is unknown.
func TestTopicsWithoutPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := startLogged(t, func(cfg *Config) {
			cfg.Topics = func(name string) (Topic, bool) { return Topic{Partitions: 1}, name == "t" }
		})
		c.Handle(t.Context(), commitRequest("g", 1, 0), ClientInfo{})
		commit := &kmsg.OffsetCommitRequest{Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t"}, {Topic: "x"}}}
		if got := c.Handle(t.Context(), commit, ClientInfo{}).(*kmsg.OffsetCommitResponse).Topics; len(got) != 1 || got[0].Topic != "x" {
			t.Errorf("OffsetCommit lists %+v", got)
		}
		remove := &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t"}, {Topic: "x"}}}
		if got := c.Handle(t.Context(), remove, ClientInfo{}).(*kmsg.OffsetDeleteResponse).Topics; len(got) != 1 || got[0].Topic != "x" {
			t.Errorf("OffsetDelete lists %+v", got)
		}
	})
}

func TestListGroupsIgnoresSpacesAroundStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := startLogged(t, func(*Config) {})
		c.Handle(t.Context(), commitRequest("g", 1, 0), ClientInfo{})
		if got := c.listGroups(&kmsg.ListGroupsRequest{StatesFilter: []string{" EMPTY "}}).(*kmsg.ListGroupsResponse); len(got.Groups) != 1 {
			t.Errorf("listed %+v", got.Groups)
		}
	})
}
