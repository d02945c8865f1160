package api

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestDescribeConfigs(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"log.retention.hours": "2", "log.segment.bytes": "2097152"})
	n.Topic(t, "t", 1, map[string]string{"segment.bytes": "4194304"})
	ask := func(kind kmsg.ConfigResourceType, name string, keys ...string) kmsg.DescribeConfigsResponseResource {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.SetVersion(4)
		req.IncludeSynonyms, req.IncludeDocumentation = true, true
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName, r.ConfigNames = kind, name, keys
		req.Resources = append(req.Resources, r)
		return n.Call(t, req).(*kmsg.DescribeConfigsResponse).Resources[0]
	}
	if got := ask(kmsg.ConfigResourceTypeTopic, "t"); got.ErrorCode != 0 || len(got.Configs) != describedTopicKeys() {
		t.Fatalf("%d keys, code %d", len(got.Configs), got.ErrorCode)
	}
	own := ask(kmsg.ConfigResourceTypeTopic, "t", "segment.bytes").Configs[0]
	if *own.Value != "4194304" || own.Source != kmsg.ConfigSourceDynamicTopicConfig || own.ConfigType != kmsg.ConfigTypeInt || len(own.ConfigSynonyms) != 3 {
		t.Fatalf("%+v", own)
	}
	inherited := ask(kmsg.ConfigResourceTypeTopic, "t", "retention.ms").Configs[0]
	if *inherited.Value != "7200000" || inherited.Source != kmsg.ConfigSourceStaticBrokerConfig || *inherited.Documentation == "" {
		t.Fatalf("%+v", inherited)
	}
	standard := ask(kmsg.ConfigResourceTypeTopic, "t", "max.message.bytes").Configs[0]
	if *standard.Value != "1048588" || standard.Source != kmsg.ConfigSourceDefaultConfig {
		t.Fatalf("%+v", standard)
	}
	broker := ask(kmsg.ConfigResourceTypeBroker, "1", "node.id", "log.segment.bytes")
	if len(broker.Configs) != 2 || *broker.Configs[0].Value != "2097152" || *broker.Configs[1].Value != "1" || !broker.Configs[1].ReadOnly {
		t.Fatalf("%+v", broker)
	}
	for _, row := range []struct {
		kind kmsg.ConfigResourceType
		name string
		want int16
	}{
		{kmsg.ConfigResourceTypeTopic, "nope", kerr.UnknownTopicOrPartition.Code},
		{kmsg.ConfigResourceTypeBroker, "2", kerr.InvalidRequest.Code},
		{kmsg.ConfigResourceTypeGroupConfig, "g", 0},
		{kmsg.ConfigResourceTypeGroupConfig, "", kerr.InvalidRequest.Code},
		{kmsg.ConfigResourceTypeUnknown, "g", kerr.InvalidRequest.Code},
	} {
		if got := ask(row.kind, row.name); got.ErrorCode != row.want {
			t.Errorf("%v %q: code %d", row.kind, row.name, got.ErrorCode)
		}
	}
}

func TestConfigPrecedence(t *testing.T) {
	n := newTestNode(t, 2, map[string]string{"log.retention.hours": "2"})
	n.Topic(t, "t", 1, nil)
	w := apitest.Dial(t, n.Addr)
	defer w.Close()
	want := func(resource, key, text string) {
		t.Helper()
		if got := w.Config(t, resource, key); got != text {
			t.Errorf("%q %s:\n got %s\nwant %s", resource, key, got, text)
		}
	}
	const hours = "log.retention.hours=2@static log.retention.hours=168@default]"
	w.MustEdit(t, "2", "log.retention.ms=9")
	want("t", "retention.ms", "7200000@static ["+hours)
	want("1", "log.retention.ms", "null@default ["+hours)
	want("", "log.retention.ms", "")
	w.MustEdit(t, "", "log.retention.ms=3")
	want("t", "retention.ms", "3@cluster [log.retention.ms=3@cluster "+hours)
	w.MustEdit(t, "1", "log.retention.ms=2")
	w.MustEdit(t, "t", "retention.ms= 1 ", "preallocate=True")
	want("t", "retention.ms", "1@topic [retention.ms=1@topic log.retention.ms=2@broker log.retention.ms=3@cluster "+hours)
	want("1", "log.retention.ms", "2@broker [log.retention.ms=2@broker log.retention.ms=3@cluster "+hours)
	want("", "log.retention.ms", "3@cluster [log.retention.ms=3@cluster]")
	want("1", "log.retention.hours", "2@static ["+hours+" read-only")
	want("t", "millrace.durability", "fsync@default [millrace.durability=fsync@default] read-only")
	w.MustEdit(t, "t", "retention.ms")
	w.MustEdit(t, "", "log.retention.ms")
	want("t", "retention.ms", "2@broker [log.retention.ms=2@broker "+hours)
	if allocations := testing.AllocsPerRun(1000, func() { n.Configs.Broker() }); allocations > 0 {
		t.Errorf("a look at the settings allocates %v times", allocations)
	}
}

func TestListsAreEdited(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	w := apitest.Dial(t, n.Addr)
	defer w.Close()
	for _, step := range [][3]string{
		{"", "log.cleanup.policy+=compact", "delete,compact@cluster"},
		{"1", "log.cleanup.policy-=delete", "compact@broker"},
		{"t", "cleanup.policy+=compact", "compact@topic"},
		{"t", "cleanup.policy+=delete, delete", "compact,delete@topic"},
		{"t", "cleanup.policy-=compact,delete", "@topic"},
		{"t", "cleanup.policy", "compact@broker"},
	} {
		w.MustEdit(t, step[0], step[1])
		if got := w.Config(t, "t", "cleanup.policy"); !strings.HasPrefix(got, step[2]) {
			t.Errorf("%v: %s", step, got)
		}
	}
}

func TestAlterationsThatChangeNothing(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, map[string]string{"millrace.durability": "replicated", "min.compaction.lag.ms": "10"})
	n.Topic(t, offsetsTopic, 1, map[string]string{"cleanup.policy": "compact"})
	index := n.Cluster.View().Index()
	for _, row := range [][4]string{
		{"t", "millrace.durability=replicated segment.ms", "OK", ""},
		{"t", "segment.ms=5 retension.ms=1", "INVALID_CONFIG", `did you mean "retention.ms"?`},
		{"t", "message.max.bytes", "INVALID_CONFIG", `did you mean "max.message.bytes"?`},
		{"", "segment.ms=1", "INVALID_CONFIG", `did you mean "log.roll.ms"?`},
		{"t", "millrace.durability=fsync", "INVALID_CONFIG", "read-only"},
		{"t", "millrace.durability", "INVALID_CONFIG", "read-only"},
		{"t", "max.compaction.lag.ms=9", "INVALID_CONFIG", "at least min.compaction.lag.ms"},
		{"t", "max.message.bytes=2147483648", "INVALID_CONFIG", "to 2147483647"},
		{"t", "retension.ms", "INVALID_CONFIG", `did you mean "retention.ms"?`},
		{"t", "message.format.version remote.copy.lag.ms", "OK", ""},
		{"1", "num.partitions zookeeper.connect", "OK", ""},
		{"t", "compression.gzip.level=0", "INVALID_CONFIG", "other than 0"},
		{"t", "cleanup.policy-=delet", "INVALID_CONFIG", "a list of delete, compact"},
		{"t", "leader.replication.throttled.replicas=" + strings.Repeat("x", 40_000), "INVALID_CONFIG", "40000 bytes"},
		{"a/b", "segment.ms=1", "INVALID_TOPIC_EXCEPTION", "Topic name is invalid"},
		{offsetsTopic, "cleanup.policy+=delete", "INVALID_CONFIG", "read-only"},
		{"", "log.retention.hours=1", "INVALID_REQUEST", "alter log.retention.ms"},
		{"1", "node.id=2", "INVALID_REQUEST", "read-only"},
		{"", configs.OverridesKey + "=127.0.0.1:0", "INVALID_CONFIG", "take it back"},
		{"", "listener.name.plaintext.max.connections=1", "INVALID_CONFIG", "take it back"},
		{"", "listener.name.other.max.connections=9", "INVALID_CONFIG", "set max.connections"},
		{"", "max.connections=0", "INVALID_CONFIG", "take it back"},
		{"", "log.cleaner.min.compaction.lag.ms=2 log.cleaner.max.compaction.lag.ms=1", "INVALID_CONFIG", "at least"},
		{"1", "millrace.drained=true log.roll.ms=1", "INVALID_REQUEST", "together"},
	} {
		req := apitest.EditRequest(row[0], strings.Fields(row[1])...)
		for _, req.ValidateOnly = range []bool{true, false} {
			if got, says := n.altered(t, req); got != row[2] || !strings.Contains(says, row[3]) || n.Cluster.View().Index() != index {
				t.Errorf("%.80s: %s (%s)", row[1], got, says)
			}
		}
	}
}

// TestKafkasOtherKeysCanBeDeleted: its tools delete them with the rest, whether they are set or not.
func TestKafkasOtherKeysCanBeDeleted(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, nil)
	w := apitest.Dial(t, n.Addr)
	defer w.Close()
	w.MustEdit(t, "1", protocol.LeaderRateKey+"=100000", protocol.FollowerRateKey+"=100000")
	w.MustEdit(t, "1", protocol.LeaderRateKey, protocol.FollowerRateKey, "replica.alter.log.dirs.io.max.bytes.per.second")
	w.MustEdit(t, "t", "local.retention.ms", "retention.ms=5", "remote.storage.enable")
	view := n.Cluster.View()
	topic, _ := view.TopicNamed("t")
	if got := fmt.Sprint(view.BrokerConfigs(1), topic.Configs); got != "map[] map[retention.ms:5]" {
		t.Errorf("broker and topic have %s", got)
	}
	if got, says := n.altered(t, apitest.EditRequest("t", "remote.storage.enable=true")); got != "INVALID_CONFIG" {
		t.Errorf("to set one: %s (%s)", got, says)
	}
}

// TestAlterConfigsReplacesAll but what a tool of Kafka's, which knows nothing of it, must not undo.
func TestAlterConfigsReplacesAll(t *testing.T) {
	for version := range int16(3) {
		n := newTestNode(t, 1, nil)
		n.Topic(t, "t", 1, map[string]string{"millrace.durability": "replicated", "segment.ms": "1"})
		n.Cluster.MustChange(&metadata.DrainBroker{Node: 1, Drained: true})
		n.Cluster.MustChange(&metadata.ReplaceConfigs{Node: 1, Configs: map[string]string{"log.roll.ms": "1"}})
		req := &kmsg.AlterConfigsRequest{Version: version, ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g"},
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("2")}}},
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}}}
		for _, want := range []string{"map[millrace.durability:replicated segment.ms:1] map[log.roll.ms:1] true", "map[millrace.durability:replicated retention.ms:2] map[] true"} {
			got := n.Call(t, req).(*kmsg.AlterConfigsResponse).Resources
			if got[0].ErrorCode != 0 || got[1].ErrorCode != 0 || got[2].ErrorCode != 0 {
				t.Errorf("version %d: %+v", version, got)
			}
			view := n.Cluster.View()
			topic, _ := view.TopicNamed("t")
			if state := fmt.Sprint(topic.Configs, view.BrokerConfigs(1), view.Drained(1)); state != want {
				t.Errorf("version %d: %s, want %s", version, state, want)
			}
			req.ValidateOnly = false
		}
	}
}

func TestListConfigResources(t *testing.T) {
	n := newTestNode(t, 2, nil)
	n.Topic(t, "t", 1, nil)
	for _, row := range []struct {
		version int16
		types   []int8
		want    string
	}{{0, nil, "0"}, {1, nil, "0 8:1 8:2 4:1 4:2 2:t"}, {1, []int8{2, 2}, "0 2:t"}, {1, []int8{4, 8, 16, 32}, "0 8:1 8:2 4:1 4:2"}, {1, []int8{2, 3}, "35"}} {
		resp := n.Call(t, &kmsg.ListConfigResourcesRequest{Version: row.version, ResourceTypes: row.types}).(*kmsg.ListConfigResourcesResponse)
		got := fmt.Sprint(resp.ErrorCode)
		for _, r := range resp.ConfigResources {
			got += fmt.Sprintf(" %d:%s", r.Type, r.Name)
		}
		if got != row.want {
			t.Errorf("%+v: %s", row, got)
		}
	}
}

func TestDescriptionsAreBounded(t *testing.T) {
	req := &kmsg.DescribeConfigsRequest{Version: 4}
	for range maxDescriptions + 1 {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1", ConfigNames: []string{}})
	}
	got := newTestNode(t, 1, nil).Call(t, req).(*kmsg.DescribeConfigsResponse).Resources
	if last := got[maxDescriptions]; len(got[0].Configs) != describedBrokerKeys() || len(last.Configs) > 0 || last.ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("%d keys first, then %d with code %d", len(got[0].Configs), len(last.Configs), last.ErrorCode)
	}
}

func TestConnectionLimitsAreAltered(t *testing.T) {
	for _, key := range []string{"max.connections", "max.connections.per.ip", "listener.name.plaintext.max.connections"} {
		n := newTestNode(t, 1, nil)
		n.Cluster.MustChange(&metadata.SetLevel{Level: metadata.NewestLevel})
		first, second := apitest.Dial(t, n.Addr), apitest.Dial(t, n.Addr)
		second.MustEdit(t, "", key+"=2")
		apitest.Dial(t, n.Addr).ExpectClosed(t)
		first.MustEdit(t, "1", key+"=3")
		n.Call(t, kmsg.NewPtrApiVersionsRequest())
		first.Close()
		second.Close()
	}
}

// A filter for a topic finds who has altered it.
func TestAlterationsAreLoggedWithTheirTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.Topic(t, "t", 1, nil)
		c := n.Dial()
		c.Request(t, apitest.EditRequest("t", "retention.ms=5"))
		c.Request(t, apitest.EditRequest("", "log.retention.ms=5"))
		if n.Logged("altered configurations") != 2 || n.Logged(" topic=") != 1 || n.Logged(" topic=t ") != 1 {
			t.Errorf("the log has:\n%s", n.Log())
		}
	})
}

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
		r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeBroker, broker, []string{protocol.LeaderRateKey}
		req.Resources = append(req.Resources, r)
		c := n.Call(t, req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0]
		return apitest.Text(c.Value), c.Source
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
		{"", []string{protocol.LeaderRateKey, "500000", protocol.FollowerRateKey, "600000"}, 500000, 600000, 500000, "500000", kmsg.ConfigSourceDynamicDefaultBrokerConfig},
		{"2", []string{protocol.LeaderRateKey, "9223372036854775807"}, 500000, 600000, 9223372036854775807, "9223372036854775807", kmsg.ConfigSourceDynamicBrokerConfig},
		{"", []string{protocol.LeaderRateKey, "-"}, 1000000, 600000, 9223372036854775807, "9223372036854775807", kmsg.ConfigSourceDynamicBrokerConfig},
		{"2", []string{protocol.LeaderRateKey, "-"}, 1000000, 600000, 1000000, "", kmsg.ConfigSourceDefaultConfig},
	} {
		if step.pairs != nil {
			if got, says := n.altered(t, apitest.AlterRequest(step.broker, step.pairs...)); got != "OK" {
				t.Fatalf("%v: %s (%s)", step.pairs, got, says)
			}
		}
		give1, take1 := settings.CopyRates(1, n.Cluster.View())
		give2, _ := settings.CopyRates(2, n.Cluster.View())
		if give1 != step.give1 || take1 != step.take1 || give2 != step.give2 {
			t.Errorf("%q %v: broker 1 gives %d and takes %d, broker 2 gives %d", step.broker, step.pairs, give1, take1, give2)
		}
		if value, source := told("2"); value != step.told2 || source != step.source2 {
			t.Errorf("%q %v: broker 2 is told to have %q of %v", step.broker, step.pairs, value, source)
		}
	}
	if got, says := n.altered(t, apitest.AlterRequest("", protocol.FollowerRateKey, "0")); got != "OK" {
		t.Errorf("a rate below the least: %s (%s)", got, says)
	}
	if settings, err = configs.NewBroker(map[string]string{protocol.LeaderRateKey: "2000000", protocol.FollowerRateKey: "2000000"}); err != nil {
		t.Fatal(err)
	}
	if give, take := settings.CopyRates(1, n.Cluster.View()); give != 2000000 || take != 64<<10 {
		t.Errorf("with rates from -c, and an altered one of 0, broker 1 gives %d and takes %d", give, take)
	}
}

func TestDescribeOnlyATopicsOwnConfigs(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"log.retention.hours": "2"})
	n.Topic(t, "t", 1, map[string]string{"segment.bytes": "4194304"})

	resource := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"}
	resource.UnknownTags.Set(tags.OwnConfigs, nil)
	request := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{resource}}

	got := n.Call(t, request).(*kmsg.DescribeConfigsResponse).Resources[0].Configs
	if len(got) != 1 || got[0].Name != "segment.bytes" || *got[0].Value != "4194304" {
		t.Errorf("got %+v, want only segment.bytes", got)
	}
}
