package server

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

// A group's state that is larger than message.max.bytes, and negative offsets, are stored and
// survive restarts and compaction.
func TestLargeGroupAndNegativeOffsetsAreKept(t *testing.T) {
	config := testConfig(t)
	var b *Broker
	restart := func(cleanerBackoff string) *kadm.Client {
		if b != nil {
			b.Kill()
		}
		config.Settings = map[string]string{
			"offsets.topic.num.partitions": "1", "message.max.bytes": "1000",
			"group.initial.rebalance.delay.ms": "0", "log.cleaner.backoff.ms": cleanerBackoff,
		}
		b = openBroker(t, config)
		return kadm.NewClient(apitest.NewClient(t, []string{b.KafkaAddr()}))
	}
	admin := restart("3600000")
	createTopic1(t, apitest.NewClient(t, []string{b.KafkaAddr()}), "t", 1, 1)
	for _, at := range []int64{7, -1, -2} {
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "t", At: at, LeaderEpoch: -1})
		apitest.Succeeded(t, admin.CommitAllOffsets(t.Context(), "reset", offsets))
	}
	var consumer kmsg.ConsumerMemberMetadata
	for i := range 600 {
		consumer.Topics = append(consumer.Topics, fmt.Sprintf("%048d", i))
	}
	const members = 40
	subscription := consumer.AppendTo(nil)
	for _, assignment := range []string{"replaced", "assigned"} {
		g := apitest.JoinGroup(t, b.KafkaAddr(), members, subscription)
		apitest.Succeeded(t, g.Assign(t, []byte(assignment)))
		if assignment == "replaced" {
			g.Leave(t)
		}
	}
	restart("10")
	state := int64(members * len(subscription))
	apitest.Eventually(t, "the first state is compacted away", func() bool { return bytesOf(config, apitest.OffsetsTopic) < state*3/2 })

	fetched, err := restart("10").FetchOffsets(t.Context(), "reset")
	if got, ok := fetched.Lookup("t", 0); err != nil || !ok || got.Err != nil || got.At != -2 {
		t.Errorf("the committed offset is %+v, %v", got, err)
	}
	c := apitest.Dial(t, b.KafkaAddr())
	defer c.Close()
	big := c.Request(t, &kmsg.DescribeGroupsRequest{Groups: []string{"big"}}).(*kmsg.DescribeGroupsResponse).Groups[0]
	if big.State != "Stable" || len(big.Members) != members {
		t.Fatalf("the group is %q with %d members", big.State, len(big.Members))
	}
	if m := big.Members[members-1]; !bytes.Equal(m.ProtocolMetadata, subscription) || string(m.MemberAssignment) != "assigned" {
		t.Errorf("a member has a subscription of %d bytes and the assignment %q", len(m.ProtocolMetadata), m.MemberAssignment)
	}
}
