package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// WriteCommits writes a group's offsets. It returns false if a member has joined the group meanwhile.
func (c *Cluster) WriteCommits(ctx context.Context, name string, share bool, commits map[partition]Commit) (written bool, _ error) {
	var offsets kadm.Offsets
	for p, commit := range commits {
		// With an epoch of the source, a consumer would wait for the target's leader to reach it.
		offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Index, At: commit.Offset, Metadata: commit.Metadata, LeaderEpoch: -1})
	}

	err := c.Do(ctx, fmt.Sprintf("write the offsets of group %q", name), func(ctx context.Context) error {
		if share {
			responses, err := c.kadm().AlterShareGroupOffsets(ctx, name, offsets)
			return cmp.Or(err, responses.Error())
		}
		responses, err := c.kadm().CommitOffsets(ctx, name, offsets)
		return cmp.Or(err, responses.Error())
	})

	switch {
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.NonEmptyGroup):
		return false, nil
	case errors.Is(err, kerr.GroupIDNotFound):
		return false, AsError(err).Advise("the target has a group of another type with that name: delete it with millrace group delete; a mirror can also choose other groups with --groups")
	}
	return err == nil, err
}

// DeleteCommits deletes a group's offsets in some partitions. A share group loses those of the whole topics.
func (c *Cluster) DeleteCommits(ctx context.Context, name string, share bool, partitions []partition) error {
	topics := kadm.TopicsSet{}
	for _, p := range partitions {
		topics.Add(p.Topic, p.Index)
	}

	return c.Do(ctx, fmt.Sprintf("delete offsets of group %q", name), func(ctx context.Context) error {
		if share {
			return c.deleteShareStarts(ctx, name, topics.Topics())
		}
		responses, err := c.kadm().DeleteOffsets(ctx, name, topics)
		responses.EachError(func(_ string, _ int32, failure error) { err = cmp.Or(err, failure) })
		return err
	})
}

func (c *Cluster) deleteShareStarts(ctx context.Context, name string, topics []string) error {
	request := kmsg.DeleteShareGroupOffsetsRequest{GroupID: name}
	for _, topic := range topics {
		request.Topics = append(request.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	response, err := request.RequestWith(ctx, c.Kgo())
	if err != nil {
		return err
	}

	code := response.ErrorCode
	for _, t := range response.Topics {
		code = cmp.Or(code, t.ErrorCode)
	}
	return kerr.ErrorForCode(code)
}

// DeleteGroup deletes a group, unless it is gone or has got a member.
func (c *Cluster) DeleteGroup(ctx context.Context, name string) error {
	return c.Do(ctx, fmt.Sprintf("delete group %q", name), func(ctx context.Context) error {
		_, err := c.kadm().DeleteGroup(ctx, name)
		if errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.NonEmptyGroup) {
			return nil
		}
		return err
	})
}
