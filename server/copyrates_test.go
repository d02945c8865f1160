package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/configs"
)

// TestCopyRates: how fast replicas are copied is altered for all brokers or for one, told by
// every broker, and followed; without, it is what the broker was started with.
func TestCopyRates(t *testing.T) {
	n := newTestNode(t, 3, nil)
	settings, err := configs.NewBroker(map[string]string{"millrace.seeding.rate": "1000000"})
	if err != nil {
		t.Fatal(err)
	}
	told := func(broker string) (value string, source kmsg.ConfigSource) {
		t.Helper()
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.SetVersion(4)
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeBroker, broker, []string{configs.LeaderRateKey}
		req.Resources = append(req.Resources, r)
		c := n.call(t, req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0]
		return strOf(c.Value), c.Source
	}
	for _, step := range []struct {
		broker string
		pairs  []string
		// What holds for brokers 1 and 2 then.
		give1, take1, give2 int64
		told2               string
		source2             kmsg.ConfigSource
	}{
		{"", nil, 1000000, 1000000, 1000000, "", kmsg.ConfigSourceDefaultConfig},
		{"", []string{configs.LeaderRateKey, "500000", configs.FollowerRateKey, "600000"}, 500000, 600000, 500000, "500000", kmsg.ConfigSourceDynamicDefaultBrokerConfig},
		{"2", []string{configs.LeaderRateKey, "9223372036854775807"}, 500000, 600000, 9223372036854775807, "9223372036854775807", kmsg.ConfigSourceDynamicBrokerConfig},
		{"", []string{configs.LeaderRateKey, "-"}, 1000000, 600000, 9223372036854775807, "9223372036854775807", kmsg.ConfigSourceDynamicBrokerConfig},
		{"2", []string{configs.LeaderRateKey, "-"}, 1000000, 600000, 1000000, "", kmsg.ConfigSourceDefaultConfig},
	} {
		if step.pairs != nil {
			if got, says := n.altered(t, alterRequest(step.broker, step.pairs...)); got != "OK" {
				t.Fatalf("%v: %s (%s)", step.pairs, got, says)
			}
		}
		give1, take1 := settings.CopyRates(1, n.cluster.View())
		give2, _ := settings.CopyRates(2, n.cluster.View())
		if give1 != step.give1 || take1 != step.take1 || give2 != step.give2 {
			t.Errorf("%q %v: broker 1 gives %d and takes %d, broker 2 gives %d", step.broker, step.pairs, give1, take1, give2)
		}
		if value, source := told("2"); value != step.told2 || source != step.source2 {
			t.Errorf("%q %v: broker 2 is told to have %q of %v", step.broker, step.pairs, value, source)
		}
	}
	if got, says := n.altered(t, alterRequest("", configs.FollowerRateKey, "0")); got != "OK" {
		t.Errorf("a rate below the least: %s (%s)", got, says)
	}
	if settings, err = configs.NewBroker(map[string]string{configs.LeaderRateKey: "2000000", configs.FollowerRateKey: "2000000"}); err != nil {
		t.Fatal(err)
	}
	if give, take := settings.CopyRates(1, n.cluster.View()); give != 2000000 || take != 64<<10 {
		t.Errorf("with rates from -c, and an altered one of 0, broker 1 gives %d and takes %d", give, take)
	}
}
