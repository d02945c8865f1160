package gateway

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/segment"
)

// checkHeaders rejects a condition or a delay that the topic would ignore.
func checkHeaders(r *kgo.Record, all *[]segment.HeaderRule) (err error) {
	if all == nil || len(r.Headers) == 0 {
		return nil
	}
	for _, rule := range *all {
		if slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == rule.Name }) {
			if rule.Rejection == "" {
				return nil
			}
			err = errorf(kerr.InvalidRecord, "the header %s: %s", rule.Name, rule.Rejection)
		}
	}
	return err
}

// checkKeyed finds what a leader of a keyed topic would reject whatever its index holds.
func (t *Topic) checkKeyed(r *kgo.Record) error {
	if r.Key == nil {
		return errorf(kerr.InvalidRecord, "the record has no key, and topic %q is keyed", t.Name())
	} else if want := keyed.PartitionOf(r.Key, t.Partitions()); r.Partition != AnyPartition && r.Partition != want {
		return errorf(kerr.InvalidRecord, "key %.60q belongs in partition %d of this keyed topic, not in %d; leave the partition out", r.Key, want, r.Partition)
	}
	given := map[string][]byte{}
	for _, h := range r.Headers {
		switch h.Key {
		case protocol.HeaderExpect, protocol.HeaderDeliverAt, protocol.HeaderDeliverAfter, protocol.HeaderDeliverKey:
			if given[h.Key] != nil || h.Value == nil {
				return errorf(kerr.InvalidRecord, "the header %s is repeated or null; give it once, with a value", h.Key)
			}
			given[h.Key] = h.Value
		default:
			if strings.HasPrefix(h.Key, protocol.HeaderDeliverPrefix) && t.meta.IsSchedule() {
				return errorf(kerr.InvalidRecord, "unknown header %.60q; after %s come at, after or key", h.Key, protocol.HeaderDeliverPrefix)
			}
		}
	}
	if text := given[protocol.HeaderExpect]; text != nil {
		if _, err := ParseVersion(protocol.HeaderExpect, string(text)); err != nil {
			return err
		}
	}
	if t.meta.IsSchedule() {
		return t.checkScheduled(r, given[protocol.HeaderDeliverAt], given[protocol.HeaderDeliverAfter])
	}
	return nil
}

// ParseVersion reads the version that a parameter or a header of some name expects.
func ParseVersion(name, text string) (int64, error) {
	version, err := strconv.ParseInt(text, 10, 64)
	if err != nil || version < protocol.NoVersion {
		return 0, errorf(kerr.InvalidRecord, "%s is %.40q, want the offset of the key's last record, or -1 for an absent key", name, text)
	}
	return version, nil
}

func (t *Topic) checkScheduled(r *kgo.Record, at, after []byte) error {
	var badTime error
	if r.Value != nil {
		_, badTime = rules.Due(at, after, time.Now().UnixMilli())
	} else if at != nil || after != nil {
		return errorf(kerr.InvalidRecord, "a null value cannot be scheduled; to cancel its id, send it without a delivery time")
	}
	if err := cmp.Or(rules.CheckScheduleID(r.Key), badTime); err != nil {
		return errorf(kerr.InvalidRecord, "%v", err)
	}
	name, _ := protocol.ScheduleTarget(t.Name())
	if target, exists := t.gateway.config.Cluster.View().TopicNamed(name); exists && r.Value != nil {
		size := segment.HeaderSize + encodedSize(r) + len(r.Key) // the id may be both key and header
		if limit := min(t.gateway.config.Limits(target).MaxBatchBytes, rules.MaxScheduledBytes); size > limit {
			return errorf(kerr.MessageTooLarge, "the record takes %d bytes; the limit is %d, the lower of 1 MiB and max.message.bytes of topic %q", size, limit, name)
		}
	}
	return nil
}
