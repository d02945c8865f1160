package archiver

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/auth/users"
	"github.com/millrace/millrace/server/internal/groups"
)

// stateOf returns what a restore needs of the metadata.
func stateOf(view *metadata.View, settings *configs.Broker, topics []*metadata.Topic, switches metadata.Switches) archive.State {
	s := archive.State{
		ClusterSettings: configs.PortableSettings(view),
		GroupSettings:   map[string]map[string]string{},
		Security:        securityOf(view, switches),
		LeftOut:         map[string]archive.Omission{},
	}

	for _, t := range topics {
		s.Topics = append(s.Topics, archive.NewTopic(factsOfTopic(t, settings), configs.Carries))
	}
	for t := range view.Topics() {
		if !t.Internal && !settings.Archived(t) {
			s.LeftOut[t.Name] = archive.NotArchived
		}
	}
	for group := range view.ConfiguredGroups() {
		s.GroupSettings[group] = view.GroupConfigs(group)
	}
	return s
}

func factsOfTopic(t *metadata.Topic, settings *configs.Broker) archive.TopicFacts {
	values := settings.TopicValues(t)
	values[protocol.MinInSyncKey] = strconv.Itoa(settings.Topic(t.Configs, t.Internal).MinInSync)

	own := slices.Collect(maps.Keys(t.ConfigsWithoutFence()))
	facts := archive.TopicFacts{Name: t.Name, ID: t.ID.String(), Values: values, Own: own}

	// A restore gives all partitions the same number of replicas, and none should get fewer than it had.
	for _, p := range t.Partitions {
		facts.Replicas = max(facts.Replicas, len(p.Replicas))
	}
	return facts
}

// securityOf returns the users, ACLs and quotas.
func securityOf(view *metadata.View, switches metadata.Switches) *archive.Security {
	s := &archive.Security{Authorizer: switches.Authorizer.String()}
	for u := range view.Users() {
		s.Users = append(s.Users, tags.StoredUser{Name: u.Name, Superuser: u.Superuser, Verifiers: users.Verifiers(u)})
	}

	for a := range view.ACLs() {
		s.ACLs = append(s.ACLs, archive.ACL{
			Principal:    a.Principal,
			Host:         a.Host,
			Deny:         a.Permission == int8(kmsg.ACLPermissionTypeDeny),
			Operation:    a.Operation,
			ResourceType: a.ResourceType,
			Resource:     a.Resource,
			Prefixed:     a.PatternType == int8(kmsg.ACLResourcePatternTypePrefixed),
		})
	}

	s.SetMemberOf(maps.Collect(view.Memberships()))
	s.GroupsComplete = view.NamesWithCompleteGroups()

	for e, values := range view.Quotas() {
		q := archive.Quota{Entity: map[string]string{}, Values: values}
		parts := map[string]metadata.QuotaName{admin.QuotaUser: e.User, admin.QuotaClientID: e.ClientID, admin.QuotaIP: e.IP}
		for kind, part := range parts {
			if part.Set {
				q.Entity[kind] = part.Name
			}
		}
		s.Quotas = append(s.Quotas, q)
	}
	return s
}

// offsetsShard is the groups of one partition of the offsets topic.
type offsetsShard struct {
	Partition int32
	Term      segment.Term
	Groups    []archive.Group
}

// exportOffsets returns what this broker coordinates. A deposed coordinator's offsets are too old,
// which only repeats work, so they are confirmed only on request.
func (b *broker) exportOffsets(ctx context.Context, confirm bool) (shards []offsetsShard) {
	ctx, cancel := b.bounded(ctx, metadataTimeout)
	defer cancel()
	view, err := b.latestView(ctx)
	if err != nil {
		return nil
	}

	topicIDs := map[string]string{}
	for _, t := range b.archivedTopics(view) {
		topicIDs[t.Name] = t.ID.String()
	}

	for _, exported := range b.Groups.Export(ctx, confirm) {
		shard := offsetsShard{Partition: exported.Partition, Term: exported.Term}
		for name, offsets := range exported.Offsets {
			shard.add(name, false, offsets, topicIDs)
		}

		for name, states := range exported.Shares {
			var starts []groups.CommittedOffset
			for p, state := range states {
				figures, err := state.Figures(time.Now(), 0, 0)
				t, exists := view.Topic(p.Topic)
				if exists && err == nil {
					starts = append(starts, groups.CommittedOffset{Topic: t.Name, Partition: p.Number, Offset: segment.Offset(figures.Start)})
				}
			}
			shard.add(name, true, starts, topicIDs)
		}
		shards = append(shards, shard)
	}
	return shards
}

// add adds a group with its offsets in the archived topics, whose IDs it takes by name.
func (s *offsetsShard) add(name string, share bool, committed []groups.CommittedOffset, topicIDs map[string]string) {
	var offsets []archive.Offset
	for _, o := range committed {
		if id, archived := topicIDs[o.Topic]; archived {
			offsets = append(offsets, archive.Offset{Topic: o.Topic, TopicID: id, Partition: o.Partition, Offset: int64(o.Offset), Metadata: []byte(o.Metadata)})
		}
	}

	if g, hasOffsets := archive.NewGroup(name, share, offsets); hasOffsets {
		s.Groups = append(s.Groups, g)
	}
}

// archivedTopics returns those that belong into the next point.
func (b *broker) archivedTopics(view *metadata.View) []*metadata.Topic {
	settings := b.Configs.At(view)
	return slices.DeleteFunc(slices.Collect(view.Topics()), func(t *metadata.Topic) bool { return !settings.Archived(t) })
}

// offsets is all groups' offsets of one time. A point takes them only once it has all records of
// that time, or else a job's input could count as done while its output is missing.
type offsets struct {
	at     time.Time
	groups []archive.Group
	// ends has for each partition the lowest high watermark that was reported since, or MaxInt64.
	ends map[replication.GroupID]int64
}

// lowerEnds takes the high watermarks of a round's reports, where they are the lowest so far. o may be nil.
func (o *offsets) lowerEnds(reports map[replication.GroupID]report) {
	if o == nil {
		return
	}
	for id, end := range o.ends {
		if r, reported := reports[id]; reported {
			o.ends[id] = min(end, r.High)
		}
	}
}

// coveredBy reports whether a root has the records that the offsets wait for. o may be nil.
func (o *offsets) coveredBy(next *published) bool {
	if o == nil {
		return false
	}
	for id, end := range o.ends {
		if next.topics[id.Topic.String()] == nil {
			// The topic is deleted, or no longer archived.
			continue
		}
		if entry := next.entry(id); entry.NeedsCopy || entry.End < end {
			return false
		}
	}
	return true
}

// mergeOffsets fails unless each partition of the offsets topic has a response.
func mergeOffsets(view *metadata.View, responses map[metadata.NodeID][]offsetsShard) (all []archive.Group, err error) {
	newest := map[int32]offsetsShard{}
	for _, shards := range responses {
		for _, s := range shards {
			if s.Term >= newest[s.Partition].Term {
				newest[s.Partition] = s
			}
		}
	}
	if t, exists := view.TopicNamed(protocol.OffsetsTopic); exists && len(newest) < len(t.Partitions) {
		return nil, errors.New("some groups have no coordinator, so the archive keeps older offsets")
	}
	for _, s := range newest {
		all = append(all, s.Groups...)
	}
	archive.SortGroups(all)
	return all, nil
}
