package configs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// Edit is one operation on one key.
type Edit = kmsg.IncrementalAlterConfigsRequestResourceConfig

// typingMistake is the edit distance up to which an unknown name counts as a misspelled key.
const typingMistake = 2

// CheckNewTopic returns an error if a new topic cannot have these configs.
func (s *Broker) CheckNewTopic(configs map[string]string) error {
	for _, name := range sortedKeys(configs) {
		if err := checkTopicConfig(name, configs[name]); err != nil {
			return err
		}
	}
	return cmp.Or(checkKeyed(configs), checkLags(configs, s))
}

// StoredTopicValue returns a client's value for a topic key in the form that the metadata stores.
// It only trims an invalid value, which CheckNewTopic then rejects.
func StoredTopicValue(name, value string) string {
	value = trimValue(value)
	if key, ok := findKey(topicKeys, name); ok && key.check(value) == nil {
		return key.stored(value)
	}
	return value
}

// EditTopic returns a topic's configs after the edits. With replace, the alterable keys that the
// edits do not name return to their defaults.
func (s *Broker) EditTopic(t *metadata.Topic, edits []Edit, replace bool) (map[string]string, error) {
	configs := map[string]string{}
	for name, value := range t.Configs {
		if !replace || whyReadOnly(t, name) != "" || name == protocol.ImportSourceKey || name == protocol.SchedulePausedKey ||
			t.Keyed() && keyedDefaults[name] != "" {
			configs[name] = value
		}
	}
	current := func(name string) string { return topicValue(name, t.Configs, s) }
	if err := applyEdits(configs, edits, topicKeys, "topic", current); err != nil {
		return nil, err
	}
	if err := keepValueValidation(t.Configs, configs, edits, replace); err != nil {
		return nil, err
	}
	if source, has := configs[protocol.ImportSourceKey]; has && source != t.Configs[protocol.ImportSourceKey] {
		return nil, errors.New(protocol.ImportSourceKey + " can be set only when a topic is created; millrace mirror promote deletes it")
	}
	if t.HoldsAudit() { // its defaults are its own
		own := AuditTopicConfigs()
		maps.Copy(own, configs)
		configs = own
	}
	for _, e := range edits { // tools send back the values that they have read, which is no change
		_, had := t.Configs[e.Name]
		value, has := configs[e.Name]
		if why := whyReadOnly(t, e.Name); why != "" && (has && !sameValue(e.Name, value, current(e.Name)) || had && !has) {
			return nil, errors.New(e.Name + " is read-only: " + why)
		}
	}
	if origin := protocol.Origin(t.Configs); origin != protocol.Origin(configs) {
		// This is a promotion, which deletes the only other key that names the origin.
		configs[protocol.OriginKey] = origin
	}
	if AddKeyedDefaults(configs); maps.Equal(configs, t.Configs) {
		return configs, nil
	}
	if replace {
		if err := s.checkOmittedTopicKeys(t.Configs, configs, edits); err != nil {
			return nil, err
		}
	}
	return configs, cmp.Or(checkKeyed(configs), checkLags(configs, s))
}

// EditBroker applies the edits to the dynamic configs of a broker, or of all brokers, in place.
// Lists are edited starting from their values in s.
func (s *Broker) EditBroker(configs map[string]string, edits []Edit) error {
	return applyEdits(configs, edits, brokerKeys, "broker", s.text)
}

// CheckAlterable returns an error if a known broker key can only be set at startup.
func CheckAlterable(name string) error {
	if key, _ := findKey(brokerKeys, name); key.alterable() {
		return nil
	}
	instead := "start it with another value"
	if topicKey, place := defaultOf(name); place > 0 {
		instead = "alter " + topicKey.broker[0].key + ", which is stronger"
	}
	return errors.New(name + " is read-only while a broker runs; " + instead)
}

// CheckTopicDefaults returns an error if the defaults for topics contradict each other.
func (s *Broker) CheckTopicDefaults() error {
	if err := checkLags(nil, s); err != nil {
		return fmt.Errorf("the defaults in log.cleaner.*: %w", err)
	}
	return nil
}

// sameValue reports whether a value of a known topic key is a spelling of the canonical one.
func sameValue(name, value, canonical string) bool {
	key, _ := findKey(topicKeys, name)
	return key.canonical(value) == canonical
}

// applyEdits applies the edits to configs. A list is edited starting from its effective value,
// where Kafka starts from the built-in default: appending must not bring back a "delete" that the
// cluster has turned off.
func applyEdits(configs map[string]string, edits []Edit, keys []configKey, resource string, current func(name string) string) error {
	for _, e := range edits {
		key, known := findKey(keys, e.Name)
		switch remove := e.Op == kmsg.IncrementalAlterConfigOpDelete; {
		// Tools delete keys of other Kafka versions, and MirrorMaker deletes all that a topic has
		// by default. A misspelled key is rejected, or the intended key would keep its value
		// unnoticed.
		case remove && (known || nearestKey(keys, e.Name, typingMistake) == ""):
			delete(configs, e.Name)
			continue
		case !known:
			return unknownKey(keys, resource, e.Name)
		case e.Op != kmsg.IncrementalAlterConfigOpSet && key.kind != typeList:
			return errors.New(e.Name + " is no list: it can be set and deleted")
		}
		value := trimValue(*e.Value)
		var err error
		if e.Op == kmsg.IncrementalAlterConfigOpSet || len(key.oneOf) > 0 {
			err = key.check(value) // subtracting a misspelled "delete" must not silently keep it
		}
		if err == nil && e.Op != kmsg.IncrementalAlterConfigOpSet {
			value = editList(current(e.Name), value, e.Op == kmsg.IncrementalAlterConfigOpAppend)
			err = key.check(value)
		}
		if err != nil {
			return err
		}
		configs[e.Name] = key.stored(value)
	}
	return nil
}

// editList adds items to a list or takes them away; none is in the result twice.
func editList(list, items string, add bool) string {
	skip := map[string]bool{}
	for _, item := range SplitList(items) {
		skip[item] = !add
	}
	var result []string
	for _, item := range SplitList(list + "," + items) {
		if !skip[item] {
			result, skip[item] = append(result, item), true
		}
	}
	return strings.Join(result, ",")
}
