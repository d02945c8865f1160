package server

import (
	"cmp"
	"maps"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// No client can end a broker between the seal and the deletion, so the test commits the seal itself.
func TestAnotherBrokerFinishesASealedDeletion(t *testing.T) {
	t.Parallel()
	onVirtualConsole(t, 3, func(t *testing.T, cluster *rpcCluster, _ apiClient) {
		createTopic1(t, cluster.client(), "sealed", 1, 3)
		createTopic1(t, cluster.client(), "fenced", 1, 3)
		createTopic1(t, cluster.client(), "rolled-back", 1, 3)
		deleting, other := cluster.brokers[2], cluster.brokers[0]
		apitest.Must(t, deleting.host.Meta().CaughtUp(t.Context()))

		// One seal is from a time at which broker 2 ignored fences, so its topic may have taken writes.
		starts := deleting.host.Meta().View().Starts()
		rolledBack := maps.Clone(starts)
		rolledBack[2] = 0

		commit := func(name string, command func(*metadata.Topic) metadata.Command) {
			topic, _ := deleting.host.Meta().View().TopicNamed(name)
			result, _, err := deleting.host.Meta().Change(t.Context(), command(topic))
			apitest.Must(t, cmp.Or(err, result.Err()))
		}
		commit("sealed", func(topic *metadata.Topic) metadata.Command { return topic.Seal(starts) })
		commit("rolled-back", func(topic *metadata.Topic) metadata.Command { return topic.Seal(rolledBack) })
		commit("fenced", func(topic *metadata.Topic) metadata.Command { return topic.Fence("token") })
		apitest.Must(t, deleting.Kill())

		time.Sleep(30 * time.Second) // in virtual time

		view := other.host.Meta().View()
		if _, exists := view.TopicNamed("sealed"); exists {
			t.Error("the sealed topic still exists")
		}
		if topic, exists := view.TopicNamed("fenced"); !exists || topic.Fenced() {
			t.Error("the topic that was only fenced does not take writes again")
		}
		if topic, exists := view.TopicNamed("rolled-back"); !exists || topic.Fenced() {
			t.Error("the topic whose seal an earlier release has ignored does not take writes again")
		}
	})
}
