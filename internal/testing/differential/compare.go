package differential

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Step is a field on the way into a response, with the key of the entry if the field is a list.
type Step struct{ Field, Key string }

// A Difference is one field in which two responses differ.
type Difference struct {
	API             kmsg.Key
	Path            []Step
	Kafka, Millrace string
}

// Field is the path as the table of accepted differences spells it.
func (d Difference) Field() string {
	var parts []string
	for _, step := range d.Path {
		if step.Key != "" {
			step.Field += "[" + shorten(step.Key) + "]"
		}
		parts = append(parts, step.Field)
	}
	return strings.Join(parts, ".")
}

func (d Difference) String() string {
	return fmt.Sprintf("%s: Kafka %s, Millrace %s", d.Field(), shorten(d.Kafka), shorten(d.Millrace))
}

// keyPhrases are the parts of Kafka's error messages that scripts and tools look for. Where
// Kafka's message has one, Millrace's must have it too.
var keyPhrases = []string{
	"already exists", "collides with existing topic", "Topic name is invalid", "Duplicate topic name",
	"Creation of internal topic", "Null value not supported", "Unknown topic config name",
	"Number of partitions", "Replication factor must be larger than 0",
	"cannot be reached because only", "Topic already has", "would not be an increase", "Topic deletion is disabled",
	"This server does not host this topic",
}

// keyFields identify an entry of a list.
var keyFields = []string{
	"ResourceName", "Topic", "Partition", "Name", "Key", "Group", "InstanceID", "ApiKey", "NodeID", "BaseOffset", "RelativeOffset",
	"TransactionalID", "User", "Mechanism", "GroupID",
}

// orderedLists are the lists whose order has a meaning. Their entries are paired by position.
var orderedLists = []string{"ConfigSynonyms", "Records", "Headers"}

// sets are the lists of numbers or names whose order has no meaning.
var sets = []string{"Partitions", "SubscribedTopics", "SubscribedTopicNames", "UnknownStateFilters", "SupportedMechanisms"}

// sorted returns a sorted copy of such a list.
func sorted(list reflect.Value) reflect.Value {
	if names, ok := list.Interface().([]string); ok {
		return reflect.ValueOf(slices.Sorted(slices.Values(names)))
	}
	return reflect.ValueOf(slices.Sorted(slices.Values(list.Interface().([]int32))))
}

// clockFields may hold the time at which a transaction began, or that of a marker.
var clockFields = []string{"StartTimestamp", "LastTimestamp", "Timestamp"}

// isNow reports whether a time in Unix milliseconds is a recent reading of a broker's clock.
func isNow(millis reflect.Value) bool {
	return time.Since(time.UnixMilli(millis.Int())).Abs() < time.Hour
}

// byPartition are the APIs whose responses group the results of partitions by topic, and say
// nothing of the topic itself.
var byPartition = []kmsg.Key{
	kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.DeleteRecords, kmsg.OffsetForLeaderEpoch, kmsg.ElectLeaders,
}

// mergeTopics returns a list with one entry for each topic that has results.
func mergeTopics(topics reflect.Value) reflect.Value {
	merged, index := reflect.MakeSlice(topics.Type(), 0, topics.Len()), map[any]int{}
	for _, topic := range topics.Seq2() {
		name, partitions := place{}.enter(topic).topic, topic.FieldByName("Partitions")
		if i, ok := index[name]; ok {
			known := merged.Index(i).FieldByName("Partitions")
			known.Set(reflect.AppendSlice(known.Slice3(0, known.Len(), known.Len()), partitions))
		} else if partitions.Len() > 0 {
			index[name], merged = merged.Len(), reflect.Append(merged, topic)
		}
	}
	return merged
}

// withoutLaterAborts returns a fetched partition without the aborted transactions that begin after
// its records. Kafka lists those of a whole segment, and they mean nothing to a consumer.
func withoutLaterAborts(partition reflect.Value) reflect.Value {
	p, end := partition.Interface().(kmsg.FetchResponseTopicPartition), int64(0)
	for _, b := range decodeBatches(p.RecordBatches) {
		end = b.BaseOffset + int64(b.LastOffsetDelta) + 1
	}
	p.AbortedTransactions = slices.DeleteFunc(slices.Clone(p.AbortedTransactions), func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
		return a.FirstOffset >= end
	})
	return reflect.ValueOf(p)
}

// withJoinedRanges returns a partition of ShareFetch whose acquired records are in as few ranges as
// can be. Where a range ends means nothing to a worker.
func withJoinedRanges(partition reflect.Value) reflect.Value {
	p := partition.Interface().(kmsg.ShareFetchResponseTopicPartition)
	var joined []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord
	for _, r := range p.AcquiredRecords {
		if i := len(joined) - 1; i >= 0 && joined[i].LastOffset+1 == r.FirstOffset && joined[i].DeliveryCount == r.DeliveryCount {
			joined[i].LastOffset = r.LastOffset
		} else {
			joined = append(joined, r)
		}
	}
	p.AcquiredRecords = joined
	return reflect.ValueOf(p)
}

// A Comparer compares the responses of one conversation with both brokers.
type Comparer struct {
	IDs
	// Foreign reports whether an entry with that key belongs to another conversation, and is to be
	// left out. It may be nil.
	Foreign func(key string) bool

	api   kmsg.Key
	found []Difference
}

// Compare lists the differences between two responses to one request. A nil response stands for
// a closed connection.
func (c *Comparer) Compare(api kmsg.Key, kafka, millrace kmsg.Response) []Difference {
	c.api, c.found = api, nil
	outcome := map[bool]string{true: "closed", false: "open"}
	if kafka == nil || millrace == nil {
		c.report([]Step{{Field: "connection"}}, outcome[kafka == nil], outcome[millrace == nil])
	} else {
		c.structs(nil, place{}, reflect.ValueOf(kafka).Elem(), reflect.ValueOf(millrace).Elem())
	}
	return c.found
}

func (c *Comparer) report(path []Step, kafka, millrace string) {
	if kafka != millrace {
		c.found = append(c.found, Difference{c.api, slices.Clone(path), kafka, millrace})
	}
}

// sameCode reports whether two structs have the same error code, or no such field.
func sameCode(k, m reflect.Value) bool {
	return k.FieldByName("ErrorCode").Equal(m.FieldByName("ErrorCode"))
}

func (c *Comparer) structs(path []Step, at place, k, m reflect.Value) {
	if !sameCode(k, m) {
		c.report(append(path, Step{Field: "ErrorCode"}), codeName(k.FieldByName("ErrorCode")), codeName(m.FieldByName("ErrorCode")))
		return
	}
	if k.Type() == reflect.TypeFor[kmsg.FetchResponseTopicPartition]() {
		k, m = withoutLaterAborts(k), withoutLaterAborts(m)
	}
	if k.Type() == reflect.TypeFor[kmsg.ShareFetchResponseTopicPartition]() {
		k, m = withJoinedRanges(k), withJoinedRanges(m)
	}
	at = at.enter(k)
	for f, value := range k.Fields() {
		if f.IsExported() {
			c.values(append(path, Step{Field: f.Name}), at, value, m.FieldByIndex(f.Index))
		}
	}
}

func (c *Comparer) values(path []Step, at place, k, m reflect.Value) {
	field := path[len(path)-1].Field
	switch kind := idKind(field, k); {
	case field == "AcknowledgeErrorCode":
		c.report(path, codeName(k), codeName(m))
	case field == "Records" && k.Type() == reflect.TypeFor[[]byte](): // of ShareFetch
		c.values(append(slices.Clone(path[:len(path)-1]), Step{Field: "RecordBatches"}), at, k, m)
	case strings.HasSuffix(field, "ErrorMessage"):
		for _, phrase := range keyPhrases {
			if strings.Contains(text(k), phrase) && !strings.Contains(text(m), phrase) {
				c.report(path, phrase, text(m))
			}
		}
	case field == "LogAppendTime" && k.Int() > 0 && m.Int() > 0: // two readings of the clock
	case slices.Contains(clockFields, field) && c.api != kmsg.Fetch && isNow(k) && isNow(m):
	case field == "UnknownTags":
		kafka, millrace := k.Interface().(kmsg.Tags), m.Interface().(kmsg.Tags)
		c.report(path, strconv.Itoa(kafka.Len()), strconv.Itoa(millrace.Len()))
	case field == "RecordBatches" && k.IsNil() == m.IsNil():
		c.lists(path, at, reflect.ValueOf(decodeBatches(k.Bytes())), reflect.ValueOf(decodeBatches(m.Bytes())))
	case k.Kind() == reflect.Pointer && !k.IsNil() && !m.IsNil():
		c.values(path, at, k.Elem(), m.Elem())
	case kind != "" && k.Kind() != reflect.Pointer:
		if !c.same(kind, k, m) {
			c.report(path, text(k), text(m)+map[bool]string{true: " (another)"}[k.Equal(m)])
		}
	case field == "LeaderEpoch" && c.api == kmsg.DescribeShareGroupOffsets && k.IsZero() && m.IsZero(): // none yet
	case isEpoch(c.api, field) && k.Int() >= 0 && m.Int() >= 0:
		c.report(path, text(k), strconv.FormatInt(m.Int()-int64(c.epochs[at]), 10))
	case k.Kind() == reflect.Struct:
		c.structs(path, at, k, m)
	case k.Kind() == reflect.Slice && k.Type().Elem().Kind() == reflect.Struct && k.Len()+m.Len() > 0:
		c.lists(path, at, k, m)
	case slices.Contains(sets, field) && k.Kind() == reflect.Slice && k.Len() > 0 && m.Len() > 0:
		c.report(path, text(sorted(k)), text(sorted(m)))
	default:
		c.report(path, text(k), text(m))
	}
}

// lists pairs the entries of two lists by their keys, and those with equal keys by their error
// codes and then in their order.
func (c *Comparer) lists(path []Step, at place, k, m reflect.Value) {
	last := &path[len(path)-1]
	if last.Field == "Topics" && slices.Contains(byPartition, c.api) {
		k, m = mergeTopics(k), mergeTopics(m)
	}
	keysOf := func(list reflect.Value, known map[id]any, isKafka bool) (keys []string) {
		for i := range list.Len() {
			if slices.Contains(orderedLists, last.Field) {
				keys = append(keys, strconv.Itoa(i))
			} else {
				keys = append(keys, entryKey(list.Index(i), known, isKafka))
			}
		}
		return keys
	}
	kafkaKeys, millraceKeys := keysOf(k, c.toMillrace, true), keysOf(m, c.toKafka, false)
	unpaired := map[string][]int{}
	for i, key := range millraceKeys {
		unpaired[key] = append(unpaired[key], i)
	}
	for i, key := range kafkaKeys {
		switch last.Key = key; {
		case c.Foreign != nil && c.Foreign(key):
		case len(unpaired[key]) == 0:
			c.report(path, "present", "absent")
		default:
			j := max(slices.IndexFunc(unpaired[key], func(j int) bool { return sameCode(k.Index(i), m.Index(j)) }), 0)
			c.structs(path, at, k.Index(i), m.Index(unpaired[key][j]))
			unpaired[key] = slices.Delete(unpaired[key], j, j+1)
		}
	}
	for _, key := range millraceKeys {
		if last.Key = key; len(unpaired[key]) > 0 && (c.Foreign == nil || !c.Foreign(key)) {
			c.report(path, "absent", "present")
			unpaired[key] = unpaired[key][1:]
		}
	}
}

// entryKey is the key of an entry: its names, or else its id in Kafka's terms. An id that is not
// paired yet is no part of it.
func entryKey(entry reflect.Value, known map[id]any, isKafka bool) string {
	if key, ok := securityKey(entry.Interface()); ok {
		return key
	}
	var parts []string
	for _, name := range keyFields {
		f := reflect.Indirect(entry.FieldByName(name))
		if name == "BaseOffset" && len(parts) > 0 || name == "NodeID" && entry.FieldByName("Key").IsValid() {
			continue // a result, in an entry that has a key already
		}
		if f.IsValid() && text(f) != `""` {
			parts = append(parts, text(f))
		}
	}
	for _, name := range []string{"TopicID", "MemberID", "ProducerID"} {
		if f := entry.FieldByName(name); f.IsValid() && len(parts) == 0 {
			if paired, ok := known[id{name, f.Interface()}]; ok && isKafka {
				return text(f)
			} else if ok {
				return text(reflect.ValueOf(paired))
			}
		}
	}
	return strings.Join(parts, " ")
}

// securityKey is the key of an ACL, of its resource, or of the entity of a quota.
func securityKey(entry any) (key string, ok bool) {
	switch e := entry.(type) {
	case kmsg.DescribeACLsResponseResource:
		return fmt.Sprintf("%s %s %s", e.ResourceName, e.ResourceType, e.ResourcePatternType), true
	case kmsg.DescribeACLsResponseResourceACL:
		return fmt.Sprintf("%s %s %s %s", e.Principal, e.Host, e.Operation, e.PermissionType), true
	case kmsg.DeleteACLsResponseResultMatchingACL:
		return fmt.Sprintf("%s %s %s %s %s %s %s", e.ResourceName, e.ResourceType, e.ResourcePatternType,
			e.Principal, e.Host, e.Operation, e.PermissionType), true
	case kmsg.DescribeClientQuotasResponseEntryEntity, kmsg.AlterClientQuotasResponseEntryEntity:
		part := reflect.ValueOf(e)
		return text(part.FieldByName("Type")) + "=" + text(part.FieldByName("Name")), true
	case kmsg.DescribeClientQuotasResponseEntry, kmsg.AlterClientQuotasResponseEntry:
		var parts []string
		for _, part := range reflect.ValueOf(e).FieldByName("Entity").Seq2() {
			key, _ := securityKey(part.Interface())
			parts = append(parts, key)
		}
		slices.Sort(parts)
		return strings.Join(parts, " "), true
	}
	return "", false
}
