package mirror

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// oldTimestampKey is what Kafka had before 3.6 for both limits of a timestamp.
const oldTimestampKey = "message.timestamp.difference.max.ms"

// topicKeys are those that have an effect in Millrace.
var topicKeys = sync.OnceValue(func() map[string]configs.Key {
	keys := map[string]configs.Key{}
	for _, k := range configs.Keys() {
		if k.OfTopic {
			keys[k.Name] = k
		}
	}
	return keys
})

var defaults = sync.OnceValue(func() *configs.Broker {
	b, _ := configs.NewBroker(nil) // the defaults are valid
	return b
})

var kindKeys = []string{protocol.KeyedKey, protocol.ScheduleKey}

func checkOverrides(settings map[string]string) error {
	if _, set := settings[protocol.ImportSourceKey]; set {
		return fmt.Errorf("the mirror sets %s itself", protocol.ImportSourceKey)
	}
	for _, key := range kindKeys {
		if _, set := settings[key]; set { // an import skips the rules on keys
			return fmt.Errorf("a copy has %s exactly if its source has; leave the key out", key)
		}
	}
	return defaults().CheckNewTopic(settings)
}

// whyNotCopied returns why a key is never copied, or "".
func whyNotCopied(key string) string {
	switch _, known := topicKeys()[key]; {
	case key == protocol.MinInSyncKey:
		return "a write needs a majority here"
	case key == protocol.ImportSourceKey:
		return "the copy has its own"
	case key == protocol.SchedulePausedKey:
		return "each cluster pauses its own deliveries"
	case key == protocol.TieredKey:
		return "it needs a target with --archive, and -c " + key + "=true"
	case !known:
		return "it has no effect here"
	}
	return ""
}

// checkSetting checks one setting for a topic of the same kind: ordinary, keyed, or a schedule.
func (l *listed) checkSetting(key, value string) error {
	settings := map[string]string{key: value}
	for _, kind := range kindKeys {
		if l.is(kind) {
			settings[kind] = "true"
		}
	}
	configs.AddKeyedDefaults(settings)
	return defaults().CheckNewTopic(settings)
}

// allows reports whether an override applies to the topic's copy. It is given for all topics, so it
// must neither fail on a keyed one nor cost that its keys.
func (l *listed) allows(key, value string) bool {
	return !l.is(protocol.KeyedKey) || value == l.values[key] ||
		key != protocol.CleanupPolicyKey && !rules.RemovesRecords(key, l.values[key], value) && l.checkSetting(key, value) == nil
}

// chooseSettings fills in Settings and Skipped from the source's topic.
func (t *Topic) chooseSettings(overrides map[string]string) (fault *Error) {
	values := maps.Clone(t.source.values)
	if limit, old := values[oldTimestampKey]; old {
		for _, key := range []string{protocol.TimestampBeforeKey, protocol.TimestampAfterKey} {
			if values[key] == "" || values[key] == strconv.FormatInt(math.MaxInt64, 10) {
				values[key] = limit
			}
		}
		delete(values, oldTimestampKey)
	}
	t.Settings, t.Skipped = map[string]string{}, map[string]string{}
	for key, value := range overrides {
		if t.source.allows(key, value) {
			t.Settings[key] = value
		} else {
			t.Skipped["-c "+key] = "a keyed topic or schedule keeps its own value"
		}
	}
	for _, key := range sortedKeys(values) {
		if _, overridden := t.Settings[key]; overridden || !t.source.own[key] && !slices.Contains(configs.EffectiveKeys, key) {
			continue
		}
		if why := whyNotCopied(key); why != "" {
			t.Skipped[key] = why
		} else if err := t.source.checkSetting(key, values[key]); err == nil {
			t.Settings[key] = values[key]
		} else if slices.Contains(configs.VitalKeys, key) {
			fault = problem("the target cannot take a setting of topic %s: %v", t.Name, err).advise("choose a value with -c " + key + "=VALUE")
		} else {
			t.Skipped[key] = err.Error()
		}
	}
	return fault
}

// Change is a setting of a copy that is not as it should be.
type Change struct {
	Key  string  `json:"key"`
	From string  `json:"from"`
	To   *string `json:"to"` // nil deletes the key
}

func (c Change) String() string {
	if c.To == nil {
		return fmt.Sprintf("%s is %s on the target, and is to be the default", c.Key, c.From)
	}
	return fmt.Sprintf("%s is %s on the target, and is to be %s", c.Key, c.From, *c.To)
}

// changes compares Settings with the target's. A key that the source does not know stays as the
// target's operator has set it.
func (t *Topic) changes() (all []Change) {
	for _, key := range sortedKeys(t.target.values) {
		have := t.target.values[key]
		want, wanted := t.Settings[key]
		_, known := t.source.values[key]
		switch {
		case !topicKeys()[key].Alterable:
		case wanted && configs.StoredTopicValue(key, want) != configs.StoredTopicValue(key, have):
			all = append(all, Change{key, have, &want})
		case !wanted && known && t.target.own[key] && whyNotCopied(key)+t.Skipped[key] == "":
			all = append(all, Change{key, have, nil})
		}
	}
	return all
}
