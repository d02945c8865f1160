package archiver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/groups"
	"github.com/millrace/millrace/server/internal/auth/users"
)

// stateOf returns what a restore needs of the metadata.
func stateOf(view *metadata.View, settings *configs.Broker, topics []*metadata.Topic, switches metadata.Switches) archive.State {
	s := archive.State{ClusterSettings: configs.PortableSettings(view), GroupSettings: map[string]map[string]string{},
		Security: &archive.Security{Authorizer: switches.Authorizer.String()}}
	for _, t := range topics {
		s.Topics = append(s.Topics, archive.Topic{Name: t.Name, ID: t.ID.String(), Settings: settings.ArchivedSettings(t)})
	}
	for group := range view.ConfiguredGroups() {
		s.GroupSettings[group] = view.GroupConfigs(group)
	}
	for u := range view.Users() {
		s.Security.Users = append(s.Security.Users, tags.StoredUser{Name: u.Name, Superuser: u.Superuser, Verifiers: users.Verifiers(u)})
	}
	for a := range view.ACLs() {
		s.Security.ACLs = append(s.Security.ACLs, archive.ACL{Principal: a.Principal, Host: a.Host, Deny: a.Permission == int8(kmsg.ACLPermissionTypeDeny),
			Operation: a.Operation, ResourceType: a.ResourceType, Resource: a.Resource, Prefixed: a.PatternType == int8(kmsg.ACLResourcePatternTypePrefixed)})
	}
	for e, values := range view.Quotas() {
		q := archive.Quota{Entity: map[string]string{}, Values: values}
		for kind, part := range map[string]metadata.QuotaName{admin.QuotaUser: e.User, admin.QuotaClientID: e.ClientID, admin.QuotaIP: e.IP} {
			if part.Set {
				q.Entity[kind] = part.Name
			}
		}
		s.Security.Quotas = append(s.Security.Quotas, q)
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
	archived := map[string]string{}
	for _, t := range b.archivedTopics(view) {
		archived[t.Name] = t.ID.String()
	}
	for _, exported := range b.Groups.Export(ctx, confirm) {
		shard := offsetsShard{Partition: exported.Partition, Term: exported.Term}
		add := func(name string, share bool, offsets []groups.CommittedOffset) {
			g := archive.Group{Name: []byte(name), Share: share}
			for _, o := range offsets {
				if id, ok := archived[o.Topic]; ok && o.Offset >= 0 {
					g.Offsets = append(g.Offsets, archive.Offset{Topic: o.Topic, TopicID: id, Partition: o.Partition, Offset: int64(o.Offset), Metadata: []byte(o.Metadata)})
				}
			}
			slices.SortFunc(g.Offsets, func(a, b archive.Offset) int {
				return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
			})
			if len(g.Offsets) > 0 {
				shard.Groups = append(shard.Groups, g)
			}
		}
		for name, offsets := range exported.Offsets {
			add(name, false, offsets)
		}
		for name, states := range exported.Shares {
			var starts []groups.CommittedOffset
			for p, state := range states {
				figures, err := state.Figures(time.Now(), 0, 0)
				if t, exists := view.Topic(p.Topic); exists && err == nil {
					starts = append(starts, groups.CommittedOffset{Topic: t.Name, Partition: p.Number, Offset: segment.Offset(figures.Start)})
				}
			}
			add(name, true, starts)
		}
		shards = append(shards, shard)
	}
	return shards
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
	ends map[transport.GroupID]int64
}

// coveredBy reports whether a root has the records that the offsets wait for. o may be nil.
func (o *offsets) coveredBy(next *published, reports map[transport.GroupID]report) bool {
	if o == nil {
		return false
	}
	covered := true
	for id := range o.ends {
		if r, reported := reports[id]; reported {
			o.ends[id] = min(o.ends[id], r.High)
		}
		if entry := next.entry(id); next.topics[id.Topic.String()] != nil && (entry.NeedsCopy || entry.End < o.ends[id]) {
			covered = false
		}
	}
	return covered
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
	slices.SortFunc(all, func(a, b archive.Group) int { return bytes.Compare(a.Name, b.Name) })
	return all, nil
}
