package transfer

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

// Commit is a consumer group's committed offset, or a share group's start offset.
type Commit struct {
	Offset   int64
	Metadata string
}

// GroupOffsets is a group on one side.
type GroupOffsets struct {
	Share   bool
	Active  bool                 // it has members; on the source, members that may read the topics
	Commits map[partition]Commit // nil until they are read
	Lags    map[partition]int64  // the unfinished records of a share group, where the cluster tells them
	// HadConsumers is true if the cluster shows that a consumer has ever used the group. One that
	// assigns partitions to itself, and commits no leader epoch, leaves no such sign.
	HadConsumers bool
}

// Drained reports whether a share group is known to have no lag in a partition.
func (g *GroupOffsets) Drained(p partition) bool {
	lag, known := g.Lags[p]
	return known && lag == 0
}

// CheckGroupsVisible fails if the cluster may hide some groups, whose consumers would then begin
// without offsets.
func (c *Cluster) CheckGroupsVisible(ctx context.Context) error {
	err := c.Do(ctx, "list the groups", c.describeEveryGroup)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return AsError(err).Advise("on the source, allow it Describe on the group '*'; or name the groups with --groups, where '*' is all that it sees")
	}
	return err
}

// describeEveryGroup asks about the group "*", which only a right on all groups covers. It asks any
// broker: a search for the coordinator makes Kafka create its offsets topic.
func (c *Cluster) describeEveryGroup(ctx context.Context) error {
	cluster, err := ops.MetadataQuery{}.Ask(ctx, c.Kgo())
	if err != nil {
		return err
	}

	var unreachable error
	for _, b := range cluster.Brokers {
		response, err := ops.KgoTransport(c.Kgo()).RequestBroker(ctx, b.NodeID, &kmsg.DescribeGroupsRequest{Groups: []string{"*"}})
		if err != nil {
			unreachable = err
			continue
		}

		groups := response.(*kmsg.DescribeGroupsResponse).Groups
		if len(groups) > 0 && groups[0].ErrorCode == kerr.GroupAuthorizationFailed.Code {
			return Rejection(kerr.GroupAuthorizationFailed, "the user may not describe all groups, and would miss their offsets")
		}
		return nil
	}
	return unreachable
}

// listGroups returns the selected groups, or with an error those that it has found.
func (c *Cluster) listGroups(ctx context.Context, selects func(string) bool) (all []client.GroupInfo, err error) {
	err = c.Do(ctx, "list the groups", func(ctx context.Context) (err error) {
		all, err = c.Admin().Groups(ctx)
		all = slices.DeleteFunc(all, func(g client.GroupInfo) bool { return !selects(g.Name) })
		for _, g := range all {
			err = cmp.Or(err, g.Err)
		}
		return err
	})
	return all, err
}

// GroupsReading returns the selected groups that read the topics, which must be sorted. With an error
// it returns those that it could read.
func (c *Cluster) GroupsReading(ctx context.Context, topics []string, selects func(string) bool) (map[string]*GroupOffsets, error) {
	infos, listErr := c.listGroups(ctx, selects)
	groups := map[string]*GroupOffsets{}
	for _, info := range infos {
		groups[info.Name] = &GroupOffsets{Share: info.IsQueue()}
	}
	readErr := c.readCommits(ctx, groups, topics)

	for _, info := range infos {
		g := groups[info.Name]
		if g == nil { // its offsets could not be read
			continue
		}
		g.restrictTo(topics, info)
		if len(g.Commits) == 0 && !g.Active {
			delete(groups, info.Name)
		}
	}
	return groups, cmp.Or(listErr, readErr)
}

// restrictTo drops the offsets in other topics, and sets Active if a member may read one of these.
func (g *GroupOffsets) restrictTo(topics []string, info client.GroupInfo) {
	wanted := func(topic string) bool {
		_, found := slices.BinarySearch(topics, topic)
		return found
	}
	hasAnyOffset := len(g.Commits) > 0
	maps.DeleteFunc(g.Commits, func(p partition, _ Commit) bool { return !wanted(p.Topic) })
	hasOffsetsHere := len(g.Commits) > 0

	if hasHiddenMembers(info) {
		// Only offsets tell what such a group reads. Without any, it may read every topic.
		g.Active = hasOffsetsHere || !hasAnyOffset
		return
	}

	// A member has no assignment during a rebalance, and that of another protocol cannot be decoded.
	assignmentsKnown := info.State == "Stable" && (info.Protocol == "consumer" || info.IsQueue())
	for _, member := range info.Members {
		isAssigned := slices.ContainsFunc(member.Assigned, func(t client.TopicPartitions) bool { return wanted(t.Topic) })
		isSubscribed := slices.ContainsFunc(member.Topics, wanted)
		if isAssigned || isSubscribed || hasOffsetsHere && !assignmentsKnown {
			g.Active = true
		}
	}
}

// hasHiddenMembers reports whether a group is listed as in use, and was not described. That is so for
// a Streams group, for any later type, and for a group that reads a topic which the user may not see.
func hasHiddenMembers(info client.GroupInfo) bool {
	isUnused := info.State == "" || info.State == "Empty" || info.State == "Dead"
	return !isUnused && len(info.Members) == 0
}

// Counterparts returns this cluster's side of the source's groups, or with an error of some. It asks
// for the offsets by name: a list can miss a group whose coordinator moves.
func (c *Cluster) Counterparts(ctx context.Context, source map[string]*GroupOffsets) (map[string]*GroupOffsets, error) {
	groups := map[string]*GroupOffsets{}
	for name, g := range source {
		groups[name] = &GroupOffsets{Share: g.Share}
	}

	infos, listErr := c.listGroups(ctx, func(name string) bool { return source[name] != nil })
	for _, info := range infos {
		groups[info.Name].Active = len(info.Members) > 0 || hasHiddenMembers(info)
		groups[info.Name].HadConsumers = hasHadMembers(info)
	}

	readErr := c.readCommits(ctx, groups, nil)
	return groups, cmp.Or(listErr, readErr)
}

// hasHadMembers reports whether a member has ever joined a group. One that was only given offsets has
// no protocol, or as a share group its first epoch.
func hasHadMembers(info client.GroupInfo) bool {
	if info.IsQueue() {
		return info.Epoch > 1
	}
	return info.Protocol != ""
}

// ReadGroup returns the offsets of one group, which are none if it does not exist. Unlike a list, it
// fails if the user may not see the group.
func (c *Cluster) ReadGroup(ctx context.Context, name string, share bool) (*GroupOffsets, error) {
	g := &GroupOffsets{Share: share}
	err := c.readCommits(ctx, map[string]*GroupOffsets{name: g}, nil)
	return g, err
}

// readCommits fills in the groups' offsets, and removes the groups for which that fails. Only the
// named topics must be free of open transactions.
func (c *Cluster) readCommits(ctx context.Context, groups map[string]*GroupOffsets, topics []string) error {
	err := c.Do(ctx, "read offsets", func(ctx context.Context) error { return c.readMissingCommits(ctx, groups, topics) })
	maps.DeleteFunc(groups, func(_ string, g *GroupOffsets) bool { return g.Commits == nil })
	return err
}

// readMissingCommits asks once for the offsets of the groups that have none yet. It returns the error
// of the first that fails.
func (c *Cluster) readMissingCommits(ctx context.Context, groups map[string]*GroupOffsets, topics []string) (first error) {
	unread := slices.DeleteFunc(sortedKeys(groups), func(name string) bool { return groups[name].Commits != nil })
	consumerGroups := slices.DeleteFunc(slices.Clone(unread), func(name string) bool { return groups[name].Share })
	fetched := c.kadm().FetchManyOffsets(ctx, consumerGroups...)

	for _, name := range unread {
		g := groups[name]
		var read GroupOffsets
		var err error
		if g.Share {
			read, err = c.readShareStarts(ctx, name)
		} else {
			read, err = committedOffsets(fetched[name], topics)
		}

		if err == nil || errors.Is(err, kerr.GroupIDNotFound) {
			g.Commits = read.Commits
			g.Lags = read.Lags
			g.HadConsumers = g.HadConsumers || read.HadConsumers
		} else if first == nil {
			first = fmt.Errorf("group %q: %w", name, client.Typed(err))
		}
	}
	return first
}

// committedOffsets returns a consumer group's offsets, and the first error in the response.
func committedOffsets(response kadm.FetchOffsetsResponse, topics []string) (GroupOffsets, error) {
	g := GroupOffsets{Commits: map[partition]Commit{}}
	err := response.Err
	response.Fetched.Each(func(o kadm.OffsetResponse) {
		if errors.Is(o.Err, kerr.UnstableOffsetCommit) && !slices.Contains(topics, o.Topic) {
			// The transaction belongs to an application that is not being moved.
			return
		}

		err = cmp.Or(err, o.Err)
		if o.At >= 0 {
			g.Commits[partition{Topic: o.Topic, Index: o.Partition}] = Commit{Offset: o.At, Metadata: o.Metadata}
			g.HadConsumers = g.HadConsumers || o.LeaderEpoch >= 0
		}
	})
	return g, err
}

// readShareStarts returns a share group's start offsets, and the first error in the response.
func (c *Cluster) readShareStarts(ctx context.Context, name string) (GroupOffsets, error) {
	g := GroupOffsets{Commits: map[partition]Commit{}, Lags: map[partition]int64{}}
	responses, err := c.kadm().DescribeShareGroupOffsets(ctx, name)
	if _, answered := responses[name]; err == nil && !answered {
		return g, errOmitted
	}

	err = cmp.Or(err, responses[name].Err)
	responses[name].Offsets.Each(func(o kadm.ShareOffset) {
		err = cmp.Or(err, o.Err)
		p := partition{Topic: o.Topic, Index: o.Partition}
		if o.StartOffset >= 0 {
			g.Commits[p] = Commit{Offset: o.StartOffset}
		}
		if o.Lag >= 0 {
			g.Lags[p] = o.Lag
		}
	})
	return g, err
}
