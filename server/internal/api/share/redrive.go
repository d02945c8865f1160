package share

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharepartition"
)

const (
	// redriveWait bounds a redrive request, and redriveRead the part of that in which it reads records.
	// Clients give up after 10 seconds.
	redriveWait, redriveRead = 8 * time.Second, 2 * time.Second
	// redrivesAtOnce bounds the partitions of a request that have a batch in memory.
	redrivesAtOnce = 4
	// maxOriginalBytes is more than a tags.Original takes as JSON.
	maxOriginalBytes = 128
)

// redrivePart is one partition of a redrive request.
type redrivePart struct {
	id        sharegroup.Partition
	originals []tags.Original

	result  tags.RedriveResult
	failure *apierror.Error
}

// redrive serves a ShareAcknowledge request with tags.Redrive.
func (r *request) redrive(ctx context.Context, body *kmsg.ShareAcknowledgeRequest) *kmsg.ShareAcknowledgeResponse {
	ctx, cancel := context.WithTimeout(ctx, redriveWait)
	defer cancel()

	parts, failure := r.checkRedrive(ctx, body)
	if failure != nil {
		return &kmsg.ShareAcknowledgeResponse{ErrorCode: failure.Code, ErrorMessage: failure.Text()}
	}

	ask := sharepartition.Redrive{
		Group:     r.group,
		CheckOnly: tags.Has(&body.UnknownTags, tags.RedriveCheck),
		ReadUntil: time.Now().Add(redriveRead),
	}
	var running errgroup.Group
	running.SetLimit(redrivesAtOnce)
	for _, p := range parts {
		p.failure = r.authorize(p.id.Topic)
		if p.failure != nil {
			continue
		}
		running.Go(func() error {
			r.redrivePartition(ctx, ask, p)
			return nil
		})
	}
	_ = running.Wait() // the failures are in parts

	return redriveResponse(parts)
}

// checkRedrive returns the partitions of a request, or the failure of all.
func (r *request) checkRedrive(ctx context.Context, body *kmsg.ShareAcknowledgeRequest) ([]*redrivePart, *apierror.Error) {
	if failure := r.check(); failure != nil {
		return nil, failure
	}
	if !r.sessionless {
		return nil, invalidRedrive("cannot be part of a share session")
	}

	parts, failure := decodeRedrive(body.Topics)
	if failure != nil {
		return nil, failure
	}

	// Before the cluster's first group there is no coordinator, for which a leader would wait in vain.
	_, hasGroups := r.deps.Router.View().TopicNamed(protocol.OffsetsTopic)
	if !hasGroups {
		_, hasGroups = r.deps.RecentView(ctx).TopicNamed(protocol.OffsetsTopic)
	}
	if !hasGroups {
		return nil, apierror.New(kerr.GroupIDNotFound, "Group "+r.group+" not found.")
	}
	return parts, nil
}

func invalidRedrive(problem string) *apierror.Error {
	return apierror.New(kerr.InvalidRequest, "a redrive "+problem)
}

// decodeRedrive reads the Originals of each partition.
func decodeRedrive(topics []kmsg.ShareAcknowledgeRequestTopic) (parts []*redrivePart, _ *apierror.Error) {
	room := tags.MaxOriginals
	for _, t := range topics {
		for _, p := range t.Partitions {
			if len(p.AcknowledgementBatches) > 0 {
				return nil, invalidRedrive("cannot acknowledge records")
			}

			originals, failure := decodeOriginals(tags.Get(&p.UnknownTags, tags.Originals), room)
			if failure != nil {
				return nil, failure
			}

			room -= len(originals)
			parts = append(parts, &redrivePart{id: sharegroup.Partition{Topic: t.TopicID, Number: p.Partition}, originals: originals})
		}
	}
	return parts, nil
}

var errTooManyOriginals = invalidRedrive(fmt.Sprintf("may name %d records at most", tags.MaxOriginals))

// decodeOriginals reads a list of 1 to room Originals.
func decodeOriginals(content []byte, room int) (originals []tags.Original, _ *apierror.Error) {
	if len(content) > room*maxOriginalBytes {
		return nil, errTooManyOriginals
	}

	err := json.Unmarshal(content, &originals)
	if err != nil || len(originals) == 0 {
		return nil, invalidRedrive("needs a list of records for each partition")
	}
	if len(originals) > room {
		return nil, errTooManyOriginals
	}

	for _, o := range originals {
		if o.Offset < 0 || len(o.Hash) != 0 && len(o.Hash) != sha256.Size {
			return nil, invalidRedrive("needs offsets of 0 or more, each with a SHA-256 or no hash")
		}
	}
	return originals, nil
}

// redrivePartition sets the result or the failure of a part.
func (r *request) redrivePartition(ctx context.Context, ask sharepartition.Redrive, p *redrivePart) {
	if topic, exists := r.deps.Router.View().Topic(p.id.Topic); exists {
		p.result.Topic = topic.Name
	}

	ask.Partition = p.id
	ask.Originals = p.originals
	p.result.Outcomes, p.failure = r.partitions.Redrive(ctx, ask)
}

// redriveResponse has the partitions in the order of the request.
func redriveResponse(parts []*redrivePart) *kmsg.ShareAcknowledgeResponse {
	resp := &kmsg.ShareAcknowledgeResponse{}
	var messages access.Messages

	for i, p := range parts {
		out := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: p.id.Number}
		out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = -1, -1
		out.ErrorCode, out.ErrorMessage = fields(messages.Limit(p.failure))
		if p.failure == nil {
			result, _ := json.Marshal(p.result) // no field can fail
			out.UnknownTags.Set(tags.Originals, result)
		}

		if i == 0 || p.id.Topic != parts[i-1].id.Topic {
			resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: p.id.Topic})
		}
		topic := &resp.Topics[len(resp.Topics)-1]
		topic.Partitions = append(topic.Partitions, out)
	}
	return resp
}
