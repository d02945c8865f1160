package transfer

import (
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// OldTimestampKey is what Kafka had before 3.6 for both limits of a timestamp.
const OldTimestampKey = "message.timestamp.difference.max.ms"

const maxCompactionLagKey = "max.compaction.lag.ms"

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

// CheckOverrides rejects settings that no copy can have.
func CheckOverrides(settings map[string]string) error {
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
func (l *Listed) checkSetting(key, value string) error {
	settings := map[string]string{key: value}
	for _, kind := range kindKeys {
		if l.Is(kind) {
			settings[kind] = "true"
		}
	}
	configs.AddKeyedDefaults(settings)
	return defaults().CheckNewTopic(settings)
}

// allows reports whether an override applies to the topic's copy. It is given for all topics, so it
// must neither fail on a keyed one nor cost that its keys.
func (l *Listed) allows(key, value string) bool {
	switch {
	case !l.Is(protocol.KeyedKey), value == l.Values[key]:
		return true
	case key == protocol.CleanupPolicyKey, rules.RemovesRecords(key, l.Values[key], value):
		return false
	}
	return l.checkSetting(key, value) == nil
}

// CopySettings are the settings that a copy is to have.
type CopySettings struct {
	Settings map[string]string `json:"settings,omitempty"`
	// Skipped says why the copy does not get the source's other keys.
	Skipped map[string]string `json:"skipped_settings,omitempty"`
}

// ChooseSettings returns the settings for a copy of a topic. A value that the copy cannot have is
// named in Skipped, and what takes its place deletes no more records. targetRetention is the result of
// [DefaultRetention.For].
func ChooseSettings(source *Listed, overrides, targetRetention map[string]string) CopySettings {
	chosen := CopySettings{Settings: map[string]string{}, Skipped: map[string]string{}}
	for key, value := range overrides {
		if source.allows(key, value) {
			chosen.Settings[key] = value
		} else {
			chosen.Skipped["-c "+key] = "a keyed topic or schedule keeps its own value"
		}
	}

	for key, value := range withNewTimestampKeys(source.Values) {
		_, overridden := chosen.Settings[key]
		if !overridden && Carries(key, source.Own[key]) {
			chosen.take(source, key, inOurSpelling(key, value))
		}
	}

	if origin := protocol.Origin(source.Values); origin != "" {
		chosen.Settings[protocol.OriginKey] = origin
	}

	chosen.fitTiering()
	chosen.fitCompactionLags()
	chosen.leaveRetentions(source, overrides, targetRetention)
	return chosen
}

// unlimited is the value of a duration that never ends.
var unlimited = strconv.FormatInt(math.MaxInt64, 10)

// keepsAll has, for each of configs.VitalKeys, the value with which it removes no record.
var keepsAll = map[string]string{
	protocol.CleanupPolicyKey:    "",
	protocol.RetentionMsKey:      "-1",
	protocol.RetentionBytesKey:   "-1",
	protocol.DeleteRetentionKey:  unlimited,
	protocol.MinCompactionLagKey: unlimited,
}

// inOurSpelling translates the values with which Redpanda switches a cleanup off.
func inOurSpelling(key, value string) string {
	number, err := strconv.ParseInt(value, 10, 64)
	isNegative := err == nil && number < 0

	switch {
	case key == protocol.CleanupPolicyKey && value == "none":
		return keepsAll[key]
	case isNegative && (key == protocol.DeleteRetentionKey || key == protocol.RetentionMsKey):
		return keepsAll[key]
	case isNegative && (key == "segment.ms" || key == maxCompactionLagKey):
		return unlimited
	}
	return value
}

// take gives the copy one of the source's settings, or says why it does not.
func (s CopySettings) take(source *Listed, key, value string) {
	if why := whyNotCopied(key); why != "" {
		s.Skipped[key] = why
		return
	}

	err := source.checkSetting(key, value)
	harmless, isVital := keepsAll[key]
	switch {
	case err == nil:
		s.Settings[key] = value
	case isVital:
		// The target's default could delete records that the source keeps.
		s.Settings[key] = harmless
		s.Skipped[key] = fmt.Sprintf("%v; the copy gets %q, which deletes nothing, unless -c sets the key", err, harmless)
	default:
		s.Skipped[key] = err.Error()
	}
}

// fitTiering drops what a tiered topic cannot have. A -c is given for all topics, and may not suit this one.
func (s CopySettings) fitTiering() {
	if !protocol.IsTrue(s.Settings, protocol.TieredKey) {
		return
	}
	if strings.Contains(s.Settings[protocol.CleanupPolicyKey], "compact") {
		delete(s.Settings, protocol.TieredKey)
		s.Skipped[protocol.TieredKey] = "a compacted topic cannot be tiered"
		return
	}

	const copyDisabledKey = "remote.log.copy.disable"
	if protocol.IsTrue(s.Settings, copyDisabledKey) {
		s.Settings[copyDisabledKey] = "false"
		s.Skipped[copyDisabledKey] = "a tiered topic is always copied to the archive"
	}

	const noLimit, sameAsTotal = -1, "-2"
	for _, totalKey := range []string{protocol.RetentionMsKey, protocol.RetentionBytesKey} {
		localKey := "local." + totalKey
		total, hasTotal := s.number(totalKey)
		local, hasLocal := s.number(localKey)
		isLimited := hasTotal && total >= 0
		keepsMore := hasLocal && (local == noLimit || local > total)
		if isLimited && keepsMore {
			s.Settings[localKey] = sameAsTotal
			s.Skipped[localKey] = "it is above the topic's " + totalKey + ", which applies instead"
		}
	}
}

// fitCompactionLags raises the longest lag to the shortest, where a -c has made them contradict.
func (s CopySettings) fitCompactionLags() {
	shortest, hasShortest := s.number(protocol.MinCompactionLagKey)
	longest, hasLongest := s.number(maxCompactionLagKey)
	if hasShortest && hasLongest && longest < shortest {
		s.Settings[maxCompactionLagKey] = s.Settings[protocol.MinCompactionLagKey]
		s.Skipped[maxCompactionLagKey] = "it is below the topic's " + protocol.MinCompactionLagKey + ", which applies instead"
	}
}

func (s CopySettings) number(key string) (_ int64, isSet bool) {
	n, err := strconv.ParseInt(s.Settings[key], 10, 64)
	return n, err == nil
}

// Carries is [configs.Carries] for a cluster that may be an old Kafka.
func Carries(key string, isOwn bool) bool {
	return key == OldTimestampKey || configs.Carries(key, isOwn)
}

// withNewTimestampKeys returns settings in which the old limit has become the newer ones that set none.
func withNewTimestampKeys(values map[string]string) map[string]string {
	limit, isOld := values[OldTimestampKey]
	if !isOld {
		return values
	}

	values = maps.Clone(values)
	delete(values, OldTimestampKey)
	for _, key := range []string{protocol.TimestampBeforeKey, protocol.TimestampAfterKey} {
		if values[key] == "" || values[key] == unlimited {
			values[key] = limit
		}
	}
	return values
}

// Change is a setting of a copy that is not as it should be.
type Change struct {
	Key  string  `json:"key"`
	From string  `json:"from"`
	To   *string `json:"to"` // nil deletes the key

	// inherited is the value after the key is deleted, if that can remove records.
	inherited string
}

func (c Change) String() string {
	if c.To == nil {
		return fmt.Sprintf("%s is %s on the target, and is to be the default", c.Key, c.From)
	}
	return fmt.Sprintf("%s is %s on the target, and is to be %s", c.Key, c.From, *c.To)
}

// RemovesRecords reports whether the copy is to keep less than it does.
func (c Change) RemovesRecords() bool {
	if c.To == nil {
		return c.inherited != "" && rules.RemovesRecords(c.Key, c.From, c.inherited)
	}
	return rules.RemovesRecords(c.Key, c.From, *c.To)
}

// Compare returns what the target's topic needs to have these settings. A key that the source does not
// know stays as the target's operator has set it.
func (s CopySettings) Compare(source, target *Listed) (changes []Change) {
	for _, key := range sortedKeys(target.Values) {
		if !topicKeys()[key].Alterable {
			continue
		}

		have := target.Values[key]
		if want, wanted := s.Settings[key]; wanted {
			if configs.StoredTopicValue(key, want) != configs.StoredTopicValue(key, have) {
				changes = append(changes, Change{Key: key, From: have, To: &want})
			}
			continue
		}

		_, sourceKnows := source.Values[key]
		skipped := whyNotCopied(key) != "" || s.Skipped[key] != ""
		if sourceKnows && target.Own[key] && !skipped {
			// The source's topic leaves the key to its brokers.
			changes = append(changes, Change{Key: key, From: have, inherited: target.inheritedRetentions[key]})
		}
	}
	return changes
}
