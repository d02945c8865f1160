package groups

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/consumergroup"
	"github.com/millrace/millrace/server/internal/wire"
)

// catalog is the topics of consumer groups in a test. A topic's id starts with its name.
type catalog struct{ atomic.Pointer[catalogVersion] }

type catalogVersion struct {
	version uint64
	topics  map[string]consumergroup.Topic
	created map[string]uint64
}

func newCatalog(partitions int32, names ...string) *catalog {
	c := &catalog{}
	c.Store(&catalogVersion{topics: map[string]consumergroup.Topic{}, created: map[string]uint64{}})
	for _, name := range names {
		c.set(name, partitions)
	}
	return c
}

// set creates or grows a topic, or deletes it if it gets no partitions.
func (c *catalog) set(name string, partitions int32) {
	old := c.Load()
	v := &catalogVersion{old.version + 1, maps.Clone(old.topics), maps.Clone(old.created)}
	t, exists := v.topics[name]
	if !exists {
		t.Name, t.ID[15], v.created[name] = name, byte(v.version), v.version
		copy(t.ID[:15], name)
	}
	t.Partitions = partitions
	if v.topics[name] = t; partitions == 0 {
		delete(v.topics, name)
	}
	c.Store(v)
}

func topicNameOf(id [16]byte) string { return strings.TrimRight(string(id[:15]), "\x00") }

func (v *catalogVersion) Version() uint64 { return v.version }

func (v *catalogVersion) Named(name string) (consumergroup.Topic, bool) {
	t, ok := v.topics[name]
	return t, ok
}

func (v *catalogVersion) WithID(id segment.TopicID) (consumergroup.Topic, bool) {
	t, ok := v.topics[topicNameOf(id)]
	return t, ok && t.ID == id
}

func (v *catalogVersion) CreatedAfter(version uint64) iter.Seq[string] {
	return func(yield func(string) bool) {
		for name := range v.topics {
			if v.created[name] > version && !yield(name) {
				return
			}
		}
	}
}

// settings are those of a broker, with a session of 10 s, or 3 s for the SDK.
func (c *catalog) settings() consumergroup.Settings {
	return consumergroup.Settings{
		Topics: func() consumergroup.Topics { return c.Load() },
		Timeouts: func(_ string, sdk bool) (time.Duration, time.Duration) {
			if sdk {
				return 3 * time.Second, time.Second
			}
			return 10 * time.Second, 5 * time.Second
		},
		HeartbeatRate: 1000, MaxSize: math.MaxInt32, Upgrade: true, Downgrade: true,
	}
}

// configureConsumers applies the arguments of the command "config" that are for consumer groups.
func (d *driver) configureConsumers(a args) {
	s := d.catalog.settings()
	s.MaxSize, s.HeartbeatRate = a.int("size", s.MaxSize), a.int("rate", s.HeartbeatRate)
	d.cfg.CatchUp = nil
	if a.get("metadata-group", "") == "down" {
		d.cfg.CatchUp = func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			<-ctx.Done()
			return ctx.Err()
		}
	}
	s.Upgrade, s.Downgrade = a.int("upgrade", 1) == 1, a.int("downgrade", 1) == 1
	d.cfg.Consumer, d.cfg.MaxMemberBytes, d.cfg.MaxGroupStateBytes = s, int64(a.int("memory", int(d.cfg.MaxMemberBytes))), a.int("state", 0)
}

// parsePartitions reads "t/0+t/1"; "none" is an empty list.
func parsePartitions(list string) (targets []topicPartition) {
	for word := range strings.SplitSeq(list, "+") {
		if word != "none" {
			targets = append(targets, parseTarget(word))
		}
	}
	return targets
}

// beat NAME [epoch=N] [topics=t+u] [pattern=P] [owned=t/0+t/1|none] [instance=I] [assignor=A] [lose=1]
// sends a ConsumerGroupHeartbeat. A member without an epoch joins, by default for topic t. With
// lose the member does not get the response. connection=N holds for all later requests.
func (d *driver) beat(a args) {
	d.software = a.get("software", "")
	d.connection = uint64(a.int("connection", int(d.connection)))
	<-time.After(time.Millisecond) // the pause after a target
	synctest.Wait()
	m := d.member(a.words[0])
	m.id = a.get("id", "id-"+m.name+".")
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = a.get("group", "g"), m.id, int32(a.int("epoch", int(max(m.generation, 0))))
	if r.MemberEpoch == 0 {
		r.RebalanceTimeoutMillis, r.Topics = a.millis("rebalance", "5s"), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if a.values["pattern"] == "" {
			r.SubscribedTopicNames = []string{"t"}
		}
	}
	for key, field := range map[string]**string{"pattern": &r.SubscribedTopicRegex, "instance": &r.InstanceID, "assignor": &r.ServerAssignor} {
		if v, ok := a.values[key]; ok {
			*field = &v
		}
	}
	if v, ok := a.values["topics"]; ok {
		r.SubscribedTopicNames = strings.Split(v, "+")
	}
	if v, ok := a.values["owned"]; ok {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, p := range parsePartitions(v) {
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{
				TopicID: d.catalog.Load().topics[p.topic].ID, Partitions: []int32{p.partition},
			})
		}
	}
	send(d, r, 1, func(resp *kmsg.ConsumerGroupHeartbeatResponse) string {
		if resp.ErrorCode != codeNone {
			return strings.TrimSpace(fmt.Sprintf("%s: %s %s", m.name, codeName(resp.ErrorCode), wire.Text(resp.ErrorMessage)))
		}
		if a.values["lose"] == "" {
			m.generation = resp.MemberEpoch
		}
		line := fmt.Sprintf("%s: epoch=%d next=%dms", m.name, resp.MemberEpoch, resp.HeartbeatIntervalMillis)
		if resp.Assignment != nil {
			line += " assigned:"
			for _, t := range resp.Assignment.Topics {
				line += fmt.Sprintf(" %s%v", topicNameOf(t.TopicID), t.Partitions)
			}
		}
		return line
	})
}

// show [group=G] sends a ConsumerGroupDescribe.
func (d *driver) show(a args) {
	<-time.After(time.Millisecond) // as in beat
	synctest.Wait()
	list := func(a kmsg.Assignment) (s string) {
		for _, t := range a.TopicPartitions {
			s += fmt.Sprint(t.Topic, t.Partitions)
		}
		return s
	}
	send(d, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{a.get("group", "g")}}, 1, func(resp *kmsg.ConsumerGroupDescribeResponse) string {
		g := resp.Groups[0]
		if g.ErrorCode != codeNone {
			return fmt.Sprintf("show %s %s", codeName(g.ErrorCode), wire.Text(g.ErrorMessage))
		}
		line := fmt.Sprintf("show %s epoch=%d target=%d %s", g.State, g.Epoch, g.AssignmentEpoch, g.AssignorName)
		for _, m := range g.Members {
			line += fmt.Sprintf("\n  %s%s epoch=%d has=%s target=%s", m.MemberID, map[int8]string{0: " classic"}[m.MemberType],
				m.MemberEpoch, list(m.Assignment), list(m.TargetAssignment))
		}
		return line
	})
}

// fetchAs NAME [epoch=N] sends an OffsetFetch that names a member.
func (d *driver) fetchAs(a args) {
	m := d.member(a.words[0])
	asked := kmsg.OffsetFetchRequestGroup{Group: "g", MemberID: &m.id, MemberEpoch: int32(a.int("epoch", int(m.generation)))}
	send(d, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{asked}}, 9, func(resp *kmsg.OffsetFetchResponse) string {
		return fmt.Sprintf("%s: fetch %s, %d topics", m.name, codeName(resp.Groups[0].ErrorCode), len(resp.Groups[0].Topics))
	})
}

// compact leaves the last record of each key in partition 0, without tombstones, in a random order.
func (s *memStore) compact(random *rand.Rand) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := map[string]segment.Record{}
	for _, r := range s.log[0] {
		last[string(r.Key)] = r
	}
	var log []segment.Record
	for _, key := range sortedKeys(last) {
		if last[key].Value != nil {
			log = append(log, last[key])
		}
	}
	random.Shuffle(len(log), func(i, j int) { log[i], log[j] = log[j], log[i] })
	s.log[0] = log
}

// consumerRecordText shows the key of a consumer group's record, and whether it is a tombstone.
func consumerRecordText(r segment.Record) (string, bool) {
	key := kbin.Reader{Src: r.Key}
	name, ok := map[int16]string{3: "epoch", 5: "member", 6: "target epoch", 7: "target", 8: "assignment"}[key.Int16()]
	line := strings.TrimSpace(fmt.Sprint(name, " ", key.String(), " ", key.String()))
	if r.Value == nil {
		line += ": tombstone"
	}
	return line, ok
}

// spoil NAME type=N makes a record of a member of group g corrupt.
func (d *driver) spoil(a args) {
	key := kbin.AppendString(kbin.AppendString(kbin.AppendInt16(nil, int16(a.int("type", 8))), "g"), d.member(a.words[0]).id)
	d.put(args{values: map[string]string{"key": string(key), "value": "\x00\x00\x07"}})
}

// embedSubscription is a classic consumer's subscription, with the partitions that it owns.
func embedSubscription(topics []string, owned []topicPartition) []byte {
	s := kmsg.ConsumerMemberMetadata{Version: 3, Topics: topics}
	for _, p := range owned {
		s.OwnedPartitions = append(s.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: p.topic, Partitions: []int32{p.partition}})
	}
	return s.AppendTo(nil)
}

// embedAssignment is a classic consumer's assignment.
func embedAssignment(assigned []topicPartition, userData []byte) []byte {
	a := kmsg.ConsumerMemberAssignment{UserData: userData}
	for _, p := range assigned {
		a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: p.topic, Partitions: []int32{p.partition}})
	}
	return a.AppendTo(nil)
}

// embeddedAssignment decodes one, and returns false for other bytes.
func embeddedAssignment(b []byte) (assigned []topicPartition, ok bool) {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(b) != nil {
		return nil, false
	}
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			assigned = append(assigned, topicPartition{t.Topic, p})
		}
	}
	return slices.SortedFunc(slices.Values(assigned), compareTargets), true
}

// assignmentBytes is what a scenario's leader assigns: partitions, or any other text as it is.
func assignmentBytes(text string, a args) []byte {
	if !strings.Contains(text, "/") {
		return []byte(text)
	}
	return embedAssignment(parsePartitions(text), []byte(a.get("userdata", "")))
}

// assignmentText is the reverse.
func assignmentText(b []byte) string {
	assigned, ok := embeddedAssignment(b)
	if !ok {
		return string(b)
	}
	var words []string
	for _, p := range assigned {
		words = append(words, fmt.Sprintf("%s/%d", p.topic, p.partition))
	}
	return strings.Join(words, "+")
}
