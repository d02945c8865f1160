package share

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/fetch"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharepartition"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
	"github.com/millrace/millrace/server/internal/wire"
)

// storeWait bounds the wait for acknowledgments to be stored. It outlasts a change of coordinator.
const storeWait = 10 * time.Second

type ackBatch = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

// request is a ShareFetch or ShareAcknowledge request in flight.
type request struct {
	*Handler
	member
	client      fetch.Client
	sessionless bool
	session     *session
	parts       []*part
	byID        map[sharegroup.Partition]*part
}

// part is one partition of a request.
type part struct {
	id    sharegroup.Partition
	named bool // by the request, and not only by its session

	acks       []ackBatch
	ticket     sharepartition.Ticket
	ackFailure *apierror.Error
	stored     bool // acknowledgments of this request are durable

	partition *sharepartition.Partition
	delivery  sharepartition.Delivery
	failure   *apierror.Error
}

func (h *Handler) newRequest(group, id *string, tagged *kmsg.Tags, client fetch.Client) *request {
	return &request{Handler: h, member: member{wire.Text(group), wire.Text(id)}, client: client,
		sessionless: tags.Has(tagged, tags.Sessionless), byID: map[sharegroup.Partition]*part{}}
}

func (r *request) part(id sharegroup.Partition) *part {
	if r.byID[id] == nil {
		r.byID[id] = &part{id: id}
		r.parts = append(r.parts, r.byID[id])
	}
	return r.byID[id]
}

// name adds a partition of the request. check rejects one with too many.
func (r *request) name(topic segment.TopicID, number int32, acks []ackBatch) {
	if len(r.parts) <= maxSessionPartitions {
		p := r.part(sharegroup.Partition{Topic: topic, Number: number})
		p.named, p.acks = true, append(p.acks, acks...)
	}
}

func (r *request) check() *apierror.Error {
	failure := cmp.Or(r.client.Caller.ReadGroup(r.group), sharegroup.CheckIDs(r.group, r.id))
	if failure == nil && len(r.parts) > maxSessionPartitions {
		return errTooManyPartitions
	}
	return failure
}

// authorize checks Read on a topic. One that this broker does not know yet must not pass.
func (r *request) authorize(topic segment.TopicID) *apierror.Error {
	view := r.deps.Router.View()
	if _, exists := view.Topic(topic); !exists {
		return apierror.New(kerr.UnknownTopicID, "")
	}
	return r.client.Caller.ReadTopic(view, "", topic)
}

// acknowledge applies the request's acknowledgments, and waits until they are durable.
func (r *request) acknowledge(ctx context.Context, renews bool) {
	for _, p := range r.parts {
		if len(p.acks) > 0 {
			p.ticket, p.ackFailure = r.apply(p, renews)
		}
	}
	if planted.NoAckWait {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, storeWait)
	defer cancel()
	for _, p := range r.parts {
		if p.ticket != (sharepartition.Ticket{}) {
			p.ackFailure = p.ticket.Wait(ctx)
			p.stored = p.ackFailure == nil
		}
	}
}

func (r *request) apply(p *part, renews bool) (none sharepartition.Ticket, _ *apierror.Error) {
	acks, failure := decodeAcks(p.acks, renews)
	failure = cmp.Or(r.authorize(p.id.Topic), failure)
	if failure != nil {
		return none, failure
	}
	partition, failure := r.partitions.Find(r.group, p.id)
	if failure != nil {
		return none, failure
	}
	return partition.Acknowledge(r.id, acks, handlerErrors(p.acks))
}

// handlerErrors returns the errors that a worker has sent with its acknowledgments, or nil.
func handlerErrors(batches []ackBatch) (reasons []sharepartition.HandlerError) {
	for i := range batches {
		b := &batches[i]
		if b.UnknownTags.Len() == 0 {
			continue
		}

		// Cut first, or the text would keep all of a long one in memory.
		sent := tags.Get(&b.UnknownTags, tags.HandlerError)
		text := tags.ErrorText(string(sent[:min(len(sent), tags.MaxErrorText)]))
		if text != "" {
			reasons = append(reasons, sharepartition.HandlerError{First: b.FirstOffset, Last: b.LastOffset, Text: text})
		}
	}
	return reasons
}

// decodeAcks checks batches, which have one type for all their offsets or one for each.
func decodeAcks(batches []ackBatch, renews bool) (acks []sharestate.Ack, _ *apierror.Error) {
	const maxAcks = 1 << 16 // more than a member can hold
	last := int64(-1)
	for _, b := range batches {
		invalid := func(problem string) ([]sharestate.Ack, *apierror.Error) {
			return nil, apierror.New(kerr.InvalidRequest, fmt.Sprintf("the acknowledgment of offsets %d to %d %s", b.FirstOffset, b.LastOffset, problem))
		}
		switch n := len(b.AcknowledgeTypes); {
		case b.FirstOffset <= last || b.LastOffset < b.FirstOffset:
			return invalid("is out of order")
		case n != 1 && int64(n)-1 != b.LastOffset-b.FirstOffset:
			return invalid("needs one type, or one for each offset")
		case len(acks)+n > maxAcks:
			return invalid("covers more records than a worker can hold")
		}

		delay := tags.DecodeRetryDelay(tags.Get(&b.UnknownTags, tags.RetryDelay))
		for i, kind := range b.AcknowledgeTypes {
			offset, outcome := b.FirstOffset+int64(i), sharestate.Outcome(kind)
			switch {
			case outcome < sharestate.Gap || outcome > sharestate.Renew:
				return invalid(fmt.Sprintf("has the unknown type %d", kind))
			case outcome == sharestate.Renew && !renews:
				return invalid("renews a lock, which needs version 2 and IsRenewAck")
			case i > 0 && kind == b.AcknowledgeTypes[i-1]:
				acks[len(acks)-1].Last = offset
			case outcome == sharestate.Release && tags.Has(&b.UnknownTags, tags.Unhandled):
				acks = append(acks, sharestate.Ack{First: offset, Last: offset, Outcome: sharestate.Unhandled})
			default:
				acks = append(acks, sharestate.Ack{First: offset, Last: offset, Outcome: outcome, Delay: delay})
			}
		}
		last, acks[len(acks)-1].Last = b.LastOffset, b.LastOffset
	}
	return acks, nil
}

func (r *request) lockMillis() int32 {
	return int32(r.deps.Configs.ShareLockDuration(r.group).Milliseconds())
}

// Acknowledge serves ShareAcknowledge.
func (h *Handler) Acknowledge(ctx context.Context, body *kmsg.ShareAcknowledgeRequest, client fetch.Client) kmsg.Response {
	r := h.newRequest(body.GroupID, body.MemberID, &body.UnknownTags, client)
	if tags.Has(&body.UnknownTags, tags.Redrive) {
		return r.redrive(ctx, body)
	}

	for _, t := range body.Topics {
		for _, p := range t.Partitions {
			acks := make([]ackBatch, len(p.AcknowledgementBatches))
			for i, b := range p.AcknowledgementBatches {
				acks[i] = ackBatch(b)
			}
			r.name(t.TopicID, p.Partition, acks)
		}
	}
	failure := r.check()
	if failure == nil && !r.sessionless {
		r.session, failure = h.sessions.advance(r.member, body.ShareSessionEpoch)
	}
	if failure != nil {
		return &kmsg.ShareAcknowledgeResponse{ErrorCode: failure.Code, ErrorMessage: failure.Text()}
	}

	r.acknowledge(ctx, body.IsRenewAck)
	if r.session != nil && body.ShareSessionEpoch == closeEpoch {
		h.sessions.close(r.member, r.session)
	}

	full := r.response()
	resp := &kmsg.ShareAcknowledgeResponse{AcquisitionLockTimeoutMillis: full.AcquisitionLockTimeoutMillis}
	for _, t := range full.Topics {
		topic := kmsg.ShareAcknowledgeResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.ShareAcknowledgeResponseTopicPartition{Partition: p.Partition,
				ErrorCode: p.AcknowledgeErrorCode, ErrorMessage: p.AcknowledgeErrorMessage, CurrentLeader: kmsg.ShareAcknowledgeResponseTopicPartitionCurrentLeader(p.CurrentLeader)})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	for _, e := range full.NodeEndpoints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(e))
	}
	return resp
}
