package server

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/configs"
)

// resourceNamed is a broker if the name is empty or begins with a digit, else a topic.
func resourceNamed(name string) kmsg.ConfigResourceType {
	if name == "" || name[0] >= '0' && name[0] <= '9' {
		return kmsg.ConfigResourceTypeBroker
	}
	return kmsg.ConfigResourceTypeTopic
}

// editRequest has edits written as key=value, key+=item, key-=item, or key to delete it.
func editRequest(resource string, edits ...string) *kmsg.IncrementalAlterConfigsRequest {
	req := alterRequest(resource)
	r := &req.Resources[0]
	r.ResourceType = resourceNamed(resource)
	for _, text := range edits {
		key, value, set := strings.Cut(text, "=")
		e := configs.Edit{Name: strings.TrimRight(key, "+-"), Value: &value}
		switch {
		case !set:
			e.Op, e.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		case strings.HasSuffix(key, "+"):
			e.Op = kmsg.IncrementalAlterConfigOpAppend
		case strings.HasSuffix(key, "-"):
			e.Op = kmsg.IncrementalAlterConfigOpSubtract
		}
		r.Configs = append(r.Configs, e)
	}
	return req
}

// mustEdit alters a resource through the broker at the other end.
func (w *rawClient) mustEdit(t testing.TB, resource string, edits ...string) {
	t.Helper()
	if got := w.request(t, editRequest(resource, edits...)).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; got.ErrorCode != 0 {
		t.Errorf("%q %v: code %d, %s", resource, edits, got.ErrorCode, strOf(got.ErrorMessage))
	}
}

// config describes one key as "value@source [name=value@source ...]".
func (w *rawClient) config(t testing.TB, resource, key string) (text string) {
	t.Helper()
	req := &kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: true, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: resourceNamed(resource), ResourceName: resource, ConfigNames: []string{key}}}}
	sources := []string{"?", "topic", "broker", "cluster", "static", "default"}
	for _, c := range w.request(t, req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		var chain []string
		for _, s := range c.ConfigSynonyms {
			chain = append(chain, fmt.Sprintf("%s=%s@%s", s.Name, *s.Value, sources[s.Source]))
		}
		if c.Value == nil {
			c.Value = new("null")
		}
		if text = fmt.Sprintf("%s@%s %v", *c.Value, sources[c.Source], chain); c.ReadOnly {
			text += " read-only"
		}
	}
	return text
}

func TestConfigPrecedence(t *testing.T) {
	n := newTestNode(t, 2, map[string]string{"log.retention.hours": "2"})
	n.topic(t, "t", 1, nil)
	w := dial(t, n.addr)
	defer w.close()
	want := func(resource, key, text string) {
		t.Helper()
		if got := w.config(t, resource, key); got != text {
			t.Errorf("%q %s:\n got %s\nwant %s", resource, key, got, text)
		}
	}
	const hours = "log.retention.hours=2@static log.retention.hours=168@default]"
	w.mustEdit(t, "2", "log.retention.ms=9")
	want("t", "retention.ms", "7200000@static ["+hours)
	want("1", "log.retention.ms", "null@default ["+hours)
	want("", "log.retention.ms", "")
	w.mustEdit(t, "", "log.retention.ms=3")
	want("t", "retention.ms", "3@cluster [log.retention.ms=3@cluster "+hours)
	w.mustEdit(t, "1", "log.retention.ms=2")
	w.mustEdit(t, "t", "retention.ms= 1 ", "preallocate=True")
	want("t", "retention.ms", "1@topic [retention.ms=1@topic log.retention.ms=2@broker log.retention.ms=3@cluster "+hours)
	want("1", "log.retention.ms", "2@broker [log.retention.ms=2@broker log.retention.ms=3@cluster "+hours)
	want("", "log.retention.ms", "3@cluster [log.retention.ms=3@cluster]")
	want("1", "log.retention.hours", "2@static ["+hours+" read-only")
	want("t", "millrace.durability", "fsync@default [millrace.durability=fsync@default] read-only")
	w.mustEdit(t, "t", "retention.ms")
	w.mustEdit(t, "", "log.retention.ms")
	want("t", "retention.ms", "2@broker [log.retention.ms=2@broker "+hours)
	if allocations := testing.AllocsPerRun(1000, func() { n.current() }); allocations > 0 {
		t.Errorf("a look at the settings allocates %v times", allocations)
	}
}

func TestListsAreEdited(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, "t", 1, nil)
	w := dial(t, n.addr)
	defer w.close()
	for _, step := range [][3]string{
		{"", "log.cleanup.policy+=compact", "delete,compact@cluster"},
		{"1", "log.cleanup.policy-=delete", "compact@broker"},
		{"t", "cleanup.policy+=compact", "compact@topic"},
		{"t", "cleanup.policy+=delete, delete", "compact,delete@topic"},
		{"t", "cleanup.policy-=compact,delete", "@topic"},
		{"t", "cleanup.policy", "compact@broker"},
	} {
		w.mustEdit(t, step[0], step[1])
		if got := w.config(t, "t", "cleanup.policy"); !strings.HasPrefix(got, step[2]) {
			t.Errorf("%v: %s", step, got)
		}
	}
}

func TestAlterationsThatChangeNothing(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, "t", 1, map[string]string{"millrace.durability": "replicated", "min.compaction.lag.ms": "10"})
	n.topic(t, offsetsTopic, 1, map[string]string{"cleanup.policy": "compact"})
	index := n.cluster.View().Index()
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
		req := editRequest(row[0], strings.Fields(row[1])...)
		for _, req.ValidateOnly = range []bool{true, false} {
			if got, says := n.altered(t, req); got != row[2] || !strings.Contains(says, row[3]) || n.cluster.View().Index() != index {
				t.Errorf("%.80s: %s (%s)", row[1], got, says)
			}
		}
	}
}

// TestKafkasOtherKeysCanBeDeleted: its tools delete them with the rest, whether they are set or not.
func TestKafkasOtherKeysCanBeDeleted(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, "t", 1, nil)
	w := dial(t, n.addr)
	defer w.close()
	w.mustEdit(t, "1", configs.LeaderRateKey+"=100000", configs.FollowerRateKey+"=100000")
	w.mustEdit(t, "1", configs.LeaderRateKey, configs.FollowerRateKey, "replica.alter.log.dirs.io.max.bytes.per.second")
	w.mustEdit(t, "t", "local.retention.ms", "retention.ms=5", "remote.storage.enable")
	view := n.cluster.View()
	topic, _ := view.TopicNamed("t")
	if got := fmt.Sprint(view.BrokerConfigs(1), topic.Configs); got != "map[] map[retention.ms:5]" {
		t.Errorf("broker and topic have %s", got)
	}
	if got, says := n.altered(t, editRequest("t", "remote.storage.enable=true")); got != "INVALID_CONFIG" {
		t.Errorf("to set one: %s (%s)", got, says)
	}
}

// TestAlterConfigsReplacesAll but what a tool of Kafka's, which knows nothing of it, must not undo.
func TestAlterConfigsReplacesAll(t *testing.T) {
	for version := range int16(3) {
		n := newTestNode(t, 1, nil)
		n.topic(t, "t", 1, map[string]string{"millrace.durability": "replicated", "segment.ms": "1"})
		n.cluster.mustChange(&metadata.DrainBroker{Node: 1, Drained: true})
		n.cluster.mustChange(&metadata.ReplaceConfigs{Node: 1, Configs: map[string]string{"log.roll.ms": "1"}})
		req := &kmsg.AlterConfigsRequest{Version: version, ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g"},
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("2")}}},
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}}}
		for _, want := range []string{"map[millrace.durability:replicated segment.ms:1] map[log.roll.ms:1] true", "map[millrace.durability:replicated retention.ms:2] map[] true"} {
			got := n.call(t, req).(*kmsg.AlterConfigsResponse).Resources
			if got[0].ErrorCode != 0 || got[1].ErrorCode != 0 || got[2].ErrorCode != 0 {
				t.Errorf("version %d: %+v", version, got)
			}
			view := n.cluster.View()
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
	n.topic(t, "t", 1, nil)
	for _, row := range []struct {
		version int16
		types   []int8
		want    string
	}{{0, nil, "0"}, {1, nil, "0 8:1 8:2 4:1 4:2 2:t"}, {1, []int8{2, 2}, "0 2:t"}, {1, []int8{4, 8, 16, 32}, "0 8:1 8:2 4:1 4:2"}, {1, []int8{2, 3}, "35"}} {
		resp := n.call(t, &kmsg.ListConfigResourcesRequest{Version: row.version, ResourceTypes: row.types}).(*kmsg.ListConfigResourcesResponse)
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
	got := newTestNode(t, 1, nil).call(t, req).(*kmsg.DescribeConfigsResponse).Resources
	if last := got[maxDescriptions]; len(got[0].Configs) != describedBrokerKeys() || len(last.Configs) > 0 || last.ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("%d keys first, then %d with code %d", len(got[0].Configs), len(last.Configs), last.ErrorCode)
	}
}

func TestConnectionLimitsAreAltered(t *testing.T) {
	for _, key := range []string{"max.connections", "max.connections.per.ip", "listener.name.plaintext.max.connections"} {
		n := newTestNode(t, 1, nil)
		first, second := dial(t, n.addr), dial(t, n.addr)
		second.mustEdit(t, "", key+"=2")
		dial(t, n.addr).expectClosed(t)
		first.mustEdit(t, "1", key+"=3")
		n.call(t, kmsg.NewPtrApiVersionsRequest())
		first.close()
		second.close()
	}
}

// A filter for a topic finds who has altered it.
func TestAlterationsAreLoggedWithTheirTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.topic(t, "t", 1, nil)
		c := n.connect()
		c.request(t, editRequest("t", "retention.ms=5"))
		c.request(t, editRequest("", "log.retention.ms=5"))
		if n.said("altered configurations") != 2 || n.said(" topic=") != 1 || n.said(" topic=t ") != 1 {
			t.Errorf("the log has:\n%s", &n.lines)
		}
	})
}
