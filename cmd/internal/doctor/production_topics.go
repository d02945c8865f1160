package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
)

const (
	// overshoot is how many times its size limit a replica may take, since retention deletes whole segments.
	overshoot = 1.5
	// sameAsRetention is the value of a local retention that stands for the topic's whole retention.
	sameAsRetention = -2
)

// TopicKeys are the settings that a [Topic] needs.
var TopicKeys = []string{
	protocol.DurabilityKey, protocol.BackupKey, protocol.TieredKey, protocol.CleanupPolicyKey,
	protocol.RetentionMsKey, protocol.RetentionBytesKey, protocol.LocalRetentionMsKey, protocol.LocalRetentionBytesKey,
}

// Topic is what the checklist needs to know of a topic.
type Topic struct {
	Name     string
	Internal bool
	// Replicas counts those on each broker.
	Replicas map[int32]int
	// Settings has the values in force of [TopicKeys], or is nil if the user may not read them.
	Settings map[string]string
}

func (t Topic) isTiered() bool { return protocol.IsTrue(t.Settings, protocol.TieredKey) }

// limitOnDisk returns the limit of retention that applies on the brokers' disks, or -1 for none.
func (t Topic) limitOnDisk(key, localKey string) int64 {
	if !strings.Contains(t.Settings[protocol.CleanupPolicyKey], "delete") {
		return -1
	}

	local, err := strconv.ParseInt(t.Settings[localKey], 10, 64)
	if t.isTiered() && err == nil && local != sameAsRetention {
		return local
	}

	limit, err := strconv.ParseInt(t.Settings[key], 10, 64)
	if err != nil {
		return -1
	}
	return limit
}

func (t Topic) sizeLimit() int64 {
	return t.limitOnDisk(protocol.RetentionBytesKey, protocol.LocalRetentionBytesKey)
}

// expiresOnlyByAge reports whether a burst of records can fill the disks before any of them expires.
func (t Topic) expiresOnlyByAge() bool {
	return t.sizeLimit() < 0 && t.limitOnDisk(protocol.RetentionMsKey, protocol.LocalRetentionMsKey) >= 0
}

// checkTopics judges the settings of the users' topics, for the items durability, archive and retention.
func checkTopics(all roll, p Production) []Check {
	var topics []Topic
	for _, t := range p.Topics {
		if !t.Internal && t.Settings != nil {
			topics = append(topics, t)
		}
	}

	checks := slices.Concat(checkDurability(topics), checkArchived(topics), checkSizeLimits(topics), all.gaps(itemRetention))
	for _, m := range all.told {
		checks = append(checks, checkRoom(m, topics))
	}
	for _, item := range []string{itemDurability, itemArchive, itemRetention} {
		checks = append(checks, checkAllKnown(newCheck(item, "topics"), all, p))
	}
	return checks
}

// checkAllKnown says whether the settings of all topics could be read.
func checkAllKnown(c Check, all roll, p Production) Check {
	if p.TopicsErr != nil {
		return c.is(NotChecked, "the topics' settings are not known: %v", p.TopicsErr)
	}

	// A listing leaves out what the user may not describe, so only a broker's count shows that some are missing.
	unknown := max(countTopics(all)-len(p.Topics), 0)
	unknown += len(matching(p.Topics, func(t Topic) bool { return !t.Internal && t.Settings == nil }))
	if unknown > 0 {
		return c.is(NotChecked, "this user may not read the settings of %s", plural.Count(unknown, "topic")).
			hint("an administrator can allow it with: millrace acl add USER --operation describe,describe-configs --topic '*'")
	}
	return c.is(OK, "the settings of all visible topics were read")
}

// countTopics returns how many topics the cluster has, or 0 if no broker has told.
func countTopics(all roll) (count int) {
	for _, m := range all.told {
		for _, l := range m.status.Limits {
			if l.Of == "topics" {
				count = max(count, int(l.Used))
			}
		}
	}
	return count
}

// matching returns the names of the topics that match.
func matching(topics []Topic, match func(Topic) bool) (names []string) {
	for _, t := range topics {
		if match(t) {
			names = append(names, t.Name)
		}
	}
	return names
}

// topicList names topics in a sentence: "topic orders", "3 topics, such as orders".
func topicList(names []string) string {
	if len(names) == 1 {
		return "topic " + names[0]
	}
	return fmt.Sprintf("%d topics, such as %s", len(names), names[0])
}

// alterTopic returns the command that changes one setting of a topic.
func alterTopic(name, setting string) tags.Command {
	return tags.WithOperands([]string{"topic", "alter"}, []string{name}, "--set", setting)
}

func checkDurability(topics []Topic) []Check {
	unsynced := matching(topics, func(t Topic) bool { return t.Settings[protocol.DurabilityKey] == "replicated" })
	if len(unsynced) == 0 {
		return nil
	}

	return []Check{newCheck(itemDurability, "replicated").
		is(Warning, "%s: with %s=replicated, a power loss of most brokers can lose acknowledged records", topicList(unsynced), protocol.DurabilityKey).
		hint("copy the records to a new topic without that setting; if you accept the risk, use --skip durability")}
}

func checkArchived(topics []Topic) []Check {
	leftOut := matching(topics, func(t Topic) bool {
		return strings.EqualFold(t.Settings[protocol.BackupKey], "false") && !t.isTiered()
	})
	if len(leftOut) == 0 {
		return nil
	}

	return []Check{newCheck(itemArchive, "left_out").
		is(Warning, "%s: left out of the archive", topicList(leftOut)).
		hint("%s", alterTopic(leftOut[0], protocol.BackupKey+"=true"))}
}

// checkSizeLimits warns of topics that expire only by age. It advises no default for the cluster, since
// that would also delete from the topics that are meant to be kept forever.
func checkSizeLimits(topics []Topic) (checks []Check) {
	c := newCheck(itemRetention, "size_limits")
	const message = "%s: only age limits the size, so a burst of records can fill the disks"

	plain := matching(topics, func(t Topic) bool { return t.expiresOnlyByAge() && !t.isTiered() })
	if len(plain) > 0 {
		checks = append(checks, c.is(Warning, message, topicList(plain)).
			hint("choose a size for each partition, beyond which its oldest records are deleted: %s", alterTopic(plain[0], protocol.RetentionBytesKey+"=SIZE")))
	}

	tiered := matching(topics, func(t Topic) bool { return t.expiresOnlyByAge() && t.isTiered() })
	if len(tiered) > 0 {
		checks = append(checks, c.is(Warning, message, topicList(tiered)).
			hint("choose how much each partition keeps on the disks: %s", alterTopic(tiered[0], protocol.LocalRetentionBytesKey+"=SIZE")))
	}
	return checks
}

// checkRoom compares what the size limits allow on a broker with the size of its volume.
func checkRoom(m member, topics []Topic) Check {
	c := newCheck(itemRetention, "room").of(m.id)
	if len(m.volumes) != 1 || m.volumes[0].total <= 0 {
		return c.is(NotChecked, "broker %d did not tell the size of its volume", m.id)
	}

	// The sum is a float, since a limit may be as large as an integer can be.
	allowed := 0.0
	for _, t := range topics {
		allowed += overshoot * float64(max(t.sizeLimit(), 0)) * float64(t.Replicas[m.id])
	}

	total := m.volumes[0].total
	share := allowed / float64(total)
	figures := fmt.Sprintf("the size limits let broker %d fill %.0f%% of its %s", m.id, 100*share, rules.MeasuredSize(total))
	if share > tags.HighWater {
		return c.is(Warning, "%s", figures).
			hint("stay below %.0f%%: lower retention.bytes, of which a replica takes up to %.1f times, or add disk space", 100*tags.HighWater, overshoot)
	}
	return c.is(OK, "%s", figures)
}
