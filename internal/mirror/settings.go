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

func checkOverrides(settings map[string]string) error {
	if _, set := settings[protocol.ImportSourceKey]; set {
		return fmt.Errorf("the mirror sets %s itself", protocol.ImportSourceKey)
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
	case key == protocol.TieredKey:
		return "it needs a target with --archive, and -c " + key + "=true"
	case !known:
		return "it has no effect here"
	}
	return ""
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
	maps.Copy(t.Settings, overrides)
	for _, key := range sortedKeys(values) {
		if _, overridden := overrides[key]; overridden || !t.source.own[key] && !slices.Contains(configs.EffectiveKeys, key) {
			continue
		}
		if why := whyNotCopied(key); why != "" {
			t.Skipped[key] = why
		} else if err := defaults().CheckNewTopic(map[string]string{key: values[key]}); err == nil {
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
