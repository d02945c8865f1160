package configs

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// Both kinds of group have these keys, after "consumer" or "share".
const sessionTimeoutSuffix, heartbeatIntervalSuffix = ".session.timeout.ms", ".heartbeat.interval.ms"

// GroupSettings is the effective configuration of a consumer group.
type GroupSettings struct {
	SessionTimeout    time.Duration // consumer.session.timeout.ms
	HeartbeatInterval time.Duration // consumer.heartbeat.interval.ms; below SessionTimeout
}

// Group returns a group's effective configuration.
func (l *Live) Group(id string) GroupSettings {
	view := l.view()
	broker := l.At(view)
	if configs := view.GroupConfigs(id); configs != nil {
		return broker.parseGroup("consumer", configs)
	}
	return broker.group
}

// GroupForSDK is Group for a member of the Go SDK. KIP-848 gives it no way to ask for its shorter
// session, so it gets that wherever no setting stands against it.
func (l *Live) GroupForSDK(id string) GroupSettings {
	const session, interval = protocol.SDKSession, protocol.SDKSession / 3
	view, g := l.view(), l.Group(id)
	broker := l.At(view)
	set := func(name string) bool {
		key, _ := findKey(groupKeys, name)
		return effective(key, view.GroupConfigs(id), kmsg.ConfigSourceGroupConfig, broker).source != kmsg.ConfigSourceDefaultConfig
	}
	if set(protocol.SessionTimeoutKey) || g.HeartbeatInterval > interval && set(heartbeatIntervalKey) ||
		milliseconds(broker.Number("group.consumer.min.session.timeout.ms")) > session {
		return g
	}
	return GroupSettings{session, min(g.HeartbeatInterval, interval)}
}

// parseGroup resolves a group's configs. A broker starts with any values of its own keys,
// so an interval that would expire every member is lowered and not rejected.
func (s *Broker) parseGroup(kind string, configs map[string]string) GroupSettings {
	g := GroupSettings{
		SessionTimeout:    milliseconds(s.groupNumber(configs, kind+sessionTimeoutSuffix)),
		HeartbeatInterval: milliseconds(s.groupNumber(configs, kind+heartbeatIntervalSuffix)),
	}
	if g.HeartbeatInterval >= g.SessionTimeout {
		g.HeartbeatInterval = g.SessionTimeout / 3
	}
	return g
}

// groupNumber returns the effective value of a numeric group key.
func (s *Broker) groupNumber(configs map[string]string, name string) int64 {
	key, _ := findKey(groupKeys, name)
	return key.number(effective(key, configs, kmsg.ConfigSourceGroupConfig, s).value)
}

func (s *Broker) groupText(configs map[string]string, name string) string {
	key, _ := findKey(groupKeys, name)
	return effective(key, configs, kmsg.ConfigSourceGroupConfig, s).value
}

// DescribeGroup lists the keys of a group.
func (s *Broker) DescribeGroup(view *metadata.View, id string) (all []Description) {
	configs, withDefaults := view.GroupConfigs(id), s.withSafeDefaults(view, id)
	for i := range groupKeys {
		key := &groupKeys[i]
		resolved := effective(key, configs, kmsg.ConfigSourceGroupConfig, s)
		if value := withDefaults[key.name]; value != configs[key.name] {
			resolved = settingOf(sourced{key.name, value, kmsg.ConfigSourceDefaultConfig})
		}
		all = append(all, describeKey(key, resolved, false))
	}
	return all
}

// EditGroup returns a group's configs after the edits. With replace, the keys that the edits do not
// name return to their defaults.
func (s *Broker) EditGroup(before map[string]string, edits []Edit, replace bool) (map[string]string, error) {
	configs := map[string]string{}
	if !replace {
		maps.Copy(configs, before)
	} else if defaults := before[protocol.QueueDefaultsKey]; protocol.IsAutoDefaults(defaults) { // the caller has not set it
		configs[protocol.QueueDefaultsKey] = defaults
	}
	for _, e := range edits {
		kind, _, _ := strings.Cut(e.Name, ".")
		if kind == "streams" && e.Op != kmsg.IncrementalAlterConfigOpDelete {
			return nil, fmt.Errorf("%.128s cannot be set: Millrace has no %s groups", e.Name, kind)
		}
		// The broker's bounds come first, since they are narrower than the key's own.
		if _, known := findKey(groupKeys, e.Name); known && e.Op == kmsg.IncrementalAlterConfigOpSet && e.Value != nil && *e.Value != before[e.Name] {
			if err := s.checkGroupValue(e.Name, trimValue(*e.Value)); err != nil {
				return nil, err
			}
		}
	}
	if err := applyEdits(configs, edits, groupKeys, "group", func(name string) string { return before[name] }); err != nil {
		return nil, err
	}
	if maps.Equal(configs, before) || len(configs) == 0 {
		return configs, nil
	}
	for _, kind := range []string{"consumer", "share"} {
		long, short := kind+sessionTimeoutSuffix, kind+heartbeatIntervalSuffix
		if session, interval := s.groupNumber(configs, long), s.groupNumber(configs, short); session <= interval && configs[long]+configs[short] != "" {
			return nil, fmt.Errorf("%s=%d must be greater than %s=%d", long, session, short, interval)
		}
	}
	return configs, nil
}

// checkGroupValue compares the value of a group key with the broker's bounds for it, if there are any.
func (s *Broker) checkGroupValue(name, text string) error {
	if name == protocol.LetterTopicKey {
		return s.checkLetterTopic(text)
	}
	kind, rest, _ := strings.Cut(name, ".")
	low, high := "group."+kind+".min."+rest, "group."+kind+".max."+rest
	if bound, exists := findKey(brokerKeys, low); !exists || bound.ignored() {
		return nil
	}
	value, err := strconv.ParseInt(text, 10, 64) // applyEdits rejects what is no number
	if err == nil && (value < s.Number(low) || value > s.Number(high)) {
		return fmt.Errorf("%s=%d: want a number from %d to %d, or start the brokers with another %s or %s",
			name, value, s.Number(low), s.Number(high), low, high)
	}
	return nil
}
