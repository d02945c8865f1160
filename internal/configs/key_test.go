package configs

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// Every key's default passes its own check, and names are unique.
func TestConfigKeys(t *testing.T) {
	for what, keys := range map[string][]configKey{"topic": topicKeys, "broker": brokerKeys} {
		names := map[string]bool{}
		for i := range keys {
			k := &keys[i]
			if names[k.name] || k.doc == "" {
				t.Errorf("%s %s: twice, or without documentation", what, k.name)
			}
			names[k.name] = true
			if k.value != "" || k.kind == kmsg.ConfigTypeList {
				if err := k.check(k.value); err != nil {
					t.Errorf("%s: default: %v", what, err)
				}
			}
			for _, s := range k.broker {
				if _, ok := findKey(brokerKeys, s.key); !ok {
					t.Errorf("%s: no broker key %s", k.name, s.key)
				}
			}
		}
	}
}

// TestDefaultsAgree: both tables say the same of a key and its default.
func TestDefaultsAgree(t *testing.T) {
	accepted := func(k *configKey) string {
		low := k.low
		if k.least != nil {
			low = *k.least
		}
		return fmt.Sprint(k.kind, low, k.high, k.oneOf, k.ignored(), k.number(maxInt))
	}
	for i, key := range topicKeys {
		if got := effective(&topicKeys[i], nil, kmsg.ConfigSourceDynamicTopicConfig, &Broker{}).value; got != key.value {
			t.Errorf("%s is %s, by the broker's key %s", key.name, key.value, got)
		}
		if len(key.broker) == 0 {
			continue
		}
		if b, _ := findKey(brokerKeys, key.broker[0].key); accepted(b) != accepted(&key) {
			t.Errorf("%s and %s take different values", key.name, b.name)
		}
	}
}

func TestOnlyHiddenKeysAreLeftOutOfDescriptions(t *testing.T) {
	s := &Broker{}
	for _, row := range []struct {
		keys      []configKey
		described []Description
	}{{topicKeys, s.DescribeTopic(&metadata.Topic{})}, {brokerKeys, s.Describe(metadata.NewState().View(), 1, Startup{})}} {
		for _, key := range row.keys {
			if described := slices.ContainsFunc(row.described, func(d Description) bool { return d.Name == key.name }); described == key.hidden {
				t.Errorf("%s: hidden is %v, described is %v", key.name, key.hidden, described)
			}
		}
	}
}
