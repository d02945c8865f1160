package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
)

// commit is a consumer group's committed offset, or a share group's start offset.
type commit struct {
	offset   int64
	metadata string
}

// group is a group on one side.
type group struct {
	share   bool
	active  bool // it has members; on the source, members that may read the topics
	commits map[partition]commit
	drained []partition // where a share group has no lag
}

// checkGroupsVisible fails if all groups are selected and the source may hide some, whose consumers
// would then begin without offsets. It asks about the group "*", which only a right on all groups
// covers, and asks any broker: a search for the coordinator makes Kafka create its offsets topic.
func (m *Mirror) checkGroupsVisible(ctx context.Context) error {
	if len(m.groups) > 0 {
		return nil
	}
	err := m.source.do(ctx, "list the groups", func(ctx context.Context) error {
		transport := ops.KgoTransport(m.source.Kgo())
		brokers, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, m.source.Kgo())
		if err != nil {
			return err
		}
		var response kmsg.Response
		for _, b := range brokers.Brokers {
			if response, err = transport.RequestBroker(ctx, b.NodeID, &kmsg.DescribeGroupsRequest{Groups: []string{"*"}}); err != nil {
				continue
			}
			if g := response.(*kmsg.DescribeGroupsResponse).Groups; len(g) > 0 && g[0].ErrorCode == kerr.GroupAuthorizationFailed.Code {
				return rejection(kerr.GroupAuthorizationFailed, "the user may not describe all groups, and would miss their offsets")
			}
			break
		}
		return err
	})
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return asError(err).advise("on the source, allow it Describe on the group '*'; or name the groups with --groups, where '*' is all that it sees")
	}
	return err
}

// listGroups returns what it has found also with an error.
func (c *cluster) listGroups(ctx context.Context, selects func(string) bool) (all []client.GroupInfo, err error) {
	err = c.do(ctx, "list the groups", func(ctx context.Context) (err error) {
		all, err = c.Admin().Groups(ctx)
		all = slices.DeleteFunc(all, func(g client.GroupInfo) bool { return !selects(g.Name) })
		for _, g := range all {
			err = cmp.Or(err, g.Err)
		}
		return err
	})
	return all, err
}

// sourceGroups returns the selected groups that read the topics. With an error it returns those that
// it could read.
func (m *Mirror) sourceGroups(ctx context.Context, topics []*Topic) (map[string]*group, error) {
	infos, err := m.source.listGroups(ctx, m.selectsGroup)
	groups, names := map[string]*group{}, namesOf(topics)
	wanted := func(topic string) bool { _, found := slices.BinarySearch(names, topic); return found }
	for _, info := range infos {
		groups[info.Name] = &group{share: info.IsQueue()}
	}
	err = cmp.Or(err, m.source.readCommits(ctx, groups))
	for _, info := range infos {
		g := groups[info.Name]
		if g == nil {
			continue
		}
		maps.DeleteFunc(g.commits, func(p partition, _ commit) bool { return !wanted(p.Topic) })
		for _, member := range info.Members { // during a rebalance, they have no assignments
			g.active = g.active || info.State != "Stable" && len(g.commits) > 0 ||
				slices.ContainsFunc(member.Assigned, func(t client.TopicPartitions) bool { return wanted(t.Topic) })
		}
		if len(g.commits) == 0 && !g.active {
			delete(groups, info.Name)
		}
	}
	return groups, err
}

// targetGroups returns the target's side of the source's groups, or with an error of some. It asks
// for the offsets by name: a list can miss a group whose coordinator moves.
func (m *Mirror) targetGroups(ctx context.Context, source map[string]*group) (map[string]*group, error) {
	infos, err := m.target.listGroups(ctx, func(name string) bool { return source[name] != nil })
	groups := map[string]*group{}
	for name, g := range source {
		groups[name] = &group{share: g.share}
	}
	for _, info := range infos {
		groups[info.Name].active = len(info.Members) > 0
	}
	return groups, cmp.Or(err, m.target.readCommits(ctx, groups))
}

// readCommits fills in the groups' offsets, and removes the groups for which that fails.
func (c *cluster) readCommits(ctx context.Context, groups map[string]*group) error {
	defer maps.DeleteFunc(groups, func(_ string, g *group) bool { return g.commits == nil })
	return c.do(ctx, "read offsets", func(ctx context.Context) (first error) {
		unread := slices.DeleteFunc(sortedKeys(groups), func(name string) bool { return groups[name].commits != nil })
		fetched := c.kadm().FetchManyOffsets(ctx, slices.DeleteFunc(slices.Clone(unread), func(name string) bool { return groups[name].share })...)
		for _, name := range unread {
			commits, err := map[partition]commit{}, fetched[name].Err
			var drained []partition
			add := func(topic string, index int32, at commit, fault error) {
				if err = cmp.Or(err, fault); at.offset >= 0 {
					commits[partition{Topic: topic, Index: index}] = at
				}
			}
			fetched[name].Fetched.Each(func(o kadm.OffsetResponse) { add(o.Topic, o.Partition, commit{o.At, o.Metadata}, o.Err) })
			if groups[name].share {
				starts, fault := c.kadm().DescribeShareGroupOffsets(ctx, name)
				err = cmp.Or(fault, starts[name].Err)
				starts[name].Offsets.Each(func(o kadm.ShareOffset) {
					if add(o.Topic, o.Partition, commit{offset: o.StartOffset}, o.Err); o.Lag == 0 {
						drained = append(drained, partition{Topic: o.Topic, Index: o.Partition})
					}
				})
			}
			if err == nil || errors.Is(err, kerr.GroupIDNotFound) {
				groups[name].commits, groups[name].drained = commits, drained
			} else if first == nil {
				first = fmt.Errorf("group %q: %w", name, client.Typed(err))
			}
		}
		return first
	})
}

// writeCommits writes a group's offsets to the target, unless a member has joined it meanwhile.
func (m *Mirror) writeCommits(ctx context.Context, name string, share bool, offsets kadm.Offsets) error {
	err := m.target.do(ctx, fmt.Sprintf("write the offsets of group %q", name), func(ctx context.Context) error {
		if share {
			responses, err := m.target.kadm().AlterShareGroupOffsets(ctx, name, offsets)
			return cmp.Or(err, responses.Error())
		}
		responses, err := m.target.kadm().CommitOffsets(ctx, name, offsets)
		return cmp.Or(err, responses.Error())
	})
	switch {
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.NonEmptyGroup):
		return nil
	case errors.Is(err, kerr.GroupIDNotFound):
		return asError(err).advise("the target has a group of another type with that name: delete it with millrace group delete; a mirror can also choose other groups with --groups")
	}
	return err
}

// copyQueueSettings gives a share group on the target the keys that are set on the source's.
// Without its dead-letter topic it would drop the records that fail.
func (m *Mirror) copyQueueSettings(ctx context.Context, name string) {
	var changes []client.ConfigChange
	err := m.source.do(ctx, "read them", func(ctx context.Context) error {
		settings, err := m.source.Admin().DescribeConfigs(ctx, client.GroupResource(name))
		for _, s := range settings {
			if s.Source == client.SourceGroup {
				changes = append(changes, client.SetConfig(s.Key, s.Value))
			}
		}
		return err
	})
	if len(changes) > 0 {
		err = m.target.do(ctx, "write them", func(ctx context.Context) error {
			return m.target.Admin().AlterConfigs(ctx, client.GroupResource(name), changes...)
		})
	}
	if err != nil {
		m.notef("the settings of share group %q were not copied: %v; set them with: millrace group config", name, err)
	}
}
