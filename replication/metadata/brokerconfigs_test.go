package metadata

import "testing"

// TestBrokerConfigs: a broker's own value counts before that of all, returns to it when it is
// removed, and goes when the broker is forgotten.
func TestBrokerConfigs(t *testing.T) {
	m := trio(t)
	want := func(node NodeID, value string, ofAll bool) {
		t.Helper()
		got, every, ok := m.View().BrokerConfig(node, "rate")
		if got != value || every != ofAll || ok != (value != "") {
			t.Errorf("broker %d: %q, of all %v, set %v, want %q", node, got, every, ok, value)
		}
	}
	want(1, "", false)
	m.want(OK, &AlterBrokerConfigs{Node: EveryBroker, Set: map[string]string{"rate": "5"}})
	m.want(OK, &AlterBrokerConfigs{Node: 3, Set: map[string]string{"rate": "7", "other": "1"}})
	want(1, "5", true)
	want(3, "7", false)
	want(9, "5", true) // one that comes later
	m.want(OK, &AlterBrokerConfigs{Node: 3, Remove: []string{"rate"}})
	want(3, "5", true)
	m.want(OK, &AlterBrokerConfigs{Node: 3, Set: map[string]string{"rate": "7"}})
	m.want(OK, &UnregisterBroker{Node: 3, Incarnation: 0x1003})
	want(3, "5", true)
	m.want(OK, &AlterBrokerConfigs{Node: EveryBroker, Remove: []string{"rate"}})
	want(3, "", false)
	m.want(UnknownBroker, &AlterBrokerConfigs{Node: 3, Set: map[string]string{"rate": "7"}})
	m.want(UnknownBroker, &AlterBrokerConfigs{Node: -2, Set: map[string]string{"rate": "7"}})
}

func TestReplaceConfigs(t *testing.T) {
	m := trio(t)
	one, two := map[string]string{"a": "1"}, map[string]string{"b": "2"}
	version := m.View().BrokerConfigsVersion()
	m.want(OK, create("t", 1, 1))
	for _, r := range []ReplaceConfigs{{Topic: topicID(1), Node: 2}, {Node: 2}, {Node: EveryBroker}} {
		replace := func(code Code, seen, configs map[string]string) {
			t.Helper()
			r.Seen, r.Configs = seen, configs
			m.want(code, &r)
		}
		replace(OK, nil, one)
		replace(ConfigsChanged, nil, two)
		replace(OK, one, two)
		replace(OK, two, one)
		if changed := m.View().BrokerConfigsVersion() != version; changed != r.Topic.IsZero() {
			t.Errorf("%+v: the brokers' version has changed: %v", r, changed)
		}
	}
	m.want(UnknownTopic, &ReplaceConfigs{Topic: topicID(2), Node: 2})
	m.want(UnknownBroker, &ReplaceConfigs{Node: 9})
}
