package erasure

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/ops/resources"
	"github.com/millrace/millrace/internal/timeutil"
)

// This file asks about consumer groups. It needs only a Transport, since the console has no client of franz-go.

// groupsPerRequest bounds the groups whose offsets one request asks for.
const groupsPerRequest = 100

// commit is a group's committed offset in one partition.
type commit struct {
	group, topic string
	partition    int32
	offset       int64
	metadata     string
}

// commitsIn returns the commits in some topics, of the groups that the user may describe. With an error, some may be
// missing.
func (e *Eraser) commitsIn(ctx context.Context, topics []string) ([]commit, error) {
	if len(topics) == 0 {
		return nil, nil
	}

	cluster, err := ops.MetadataQuery{}.Ask(ctx, ops.AnyBroker(e.Cluster))
	if err != nil {
		return nil, err
	}
	listed, err := logreader.ListTopics(ctx, e.Cluster, topics...)
	if err != nil {
		return nil, err
	}
	listed = slices.DeleteFunc(listed, func(t logreader.Topic) bool { return t.Missing })

	commits := make([][]commit, len(cluster.Brokers))
	failures := make([]error, len(cluster.Brokers))
	var asking sync.WaitGroup
	for i, broker := range cluster.Brokers {
		asking.Go(func() { commits[i], failures[i] = e.awaitCommitsAt(ctx, broker.NodeID, listed) })
	}
	asking.Wait()

	return slices.Concat(commits...), errors.Join(failures...)
}

// awaitCommitsAt is commitsAt, and waits for a broker that is loading its groups. It does not wait for one that is down.
func (e *Eraser) awaitCommitsAt(ctx context.Context, broker int32, topics []logreader.Topic) ([]commit, error) {
	for {
		commits, err := commitsAt(ctx, e.broker(broker), topics)
		if !kerr.IsRetriable(err) || !timeutil.Sleep(ctx, pause) {
			return commits, err
		}
	}
}

func (e *Eraser) broker(id int32) kmsg.Requestor {
	return ops.RequestorFunc(func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		return e.Cluster.RequestBroker(ctx, id, request)
	})
}

// commitsAt returns the commits of the groups that one broker coordinates.
func commitsAt(ctx context.Context, broker kmsg.Requestor, topics []logreader.Topic) (commits []commit, failure error) {
	listing, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	failure = kerr.ErrorForCode(listing.ErrorCode)

	isQueue := func(g kmsg.ListGroupsResponseGroup) bool { return strings.EqualFold(g.GroupType, "share") }
	for groups := range slices.Chunk(slices.DeleteFunc(listing.Groups, isQueue), groupsPerRequest) {
		request := kmsg.NewPtrOffsetFetchRequest()
		ops.MarkOptional(ctx, &request.UnknownTags)
		for _, g := range groups {
			request.Groups = append(request.Groups, kmsg.OffsetFetchRequestGroup{Group: g.Group, MemberEpoch: -1})
		}

		response, err := request.RequestWith(ctx, broker)
		if err != nil {
			return commits, err
		}
		for _, g := range response.Groups {
			failure = cmp.Or(failure, kerr.ErrorForCode(g.ErrorCode))
			commits = append(commits, commitsOf(g, topics)...)
		}
	}
	return commits, failure
}

// commitsOf returns those of a group's commits that are in some topics.
func commitsOf(g kmsg.OffsetFetchResponseGroup, topics []logreader.Topic) (commits []commit) {
	for _, fetched := range g.Topics {
		// A response has either the name or the id, by its version.
		at := slices.IndexFunc(topics, func(t logreader.Topic) bool { return t.Name == fetched.Topic || t.ID == fetched.TopicID })
		if at < 0 {
			continue
		}

		for _, p := range fetched.Partitions {
			c := commit{group: g.Group, topic: topics[at].Name, partition: p.Partition, offset: p.Offset}
			if p.Metadata != nil {
				c.metadata = *p.Metadata
			}
			commits = append(commits, c)
		}
	}
	return commits
}

// hasMembers reports whether a consumer group of either protocol has members.
func (e *Eraser) hasMembers(ctx context.Context, group string) (has bool, _ error) {
	err := e.retry(ctx, func(ctx context.Context) error {
		found, err := ops.FindCoordinator(ctx, e.Cluster, group)
		if err := cmp.Or(err, kerr.ErrorForCode(found.ErrorCode)); err != nil {
			return err
		}

		members, err := countMembers(ctx, e.broker(found.NodeID), group)
		has = members > 0
		return err
	})
	return has, err
}

// countMembers returns 0 for a group that does not exist.
func countMembers(ctx context.Context, coordinator kmsg.Requestor, group string) (int, error) {
	classic, err := resources.Group(ctx, coordinator, group)
	if err != nil {
		return 0, err
	}

	isUnknown := classic.ErrorCode == kerr.GroupIDNotFound.Code || classic.ErrorCode == 0 && classic.State == "Dead"
	if !isUnknown {
		return len(classic.Members), kerr.ErrorForCode(classic.ErrorCode)
	}

	// The groups of KIP-848 have a request of their own.
	request := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}
	response, err := request.RequestWith(ctx, coordinator)
	switch {
	case err != nil:
		return 0, err
	case len(response.Groups) != 1:
		return 0, ops.ErrOmitted
	case response.Groups[0].ErrorCode == kerr.GroupIDNotFound.Code:
		return 0, nil
	}
	return len(response.Groups[0].Members), kerr.ErrorForCode(response.Groups[0].ErrorCode)
}
