package requeue

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// part is the items of one partition in one request. It is never empty.
type part []*item

// byPartition splits items that are sorted by partition.
func byPartition(items []*item) (parts []part) {
	for i, it := range items {
		if i == 0 || it.Topic != items[i-1].Topic || it.Partition != items[i-1].Partition {
			parts = append(parts, nil)
		}
		last := len(parts) - 1
		parts[last] = append(parts[last], it)
	}
	return parts
}

// build returns the request for the partitions of one leader.
func (r Request) build(parts []part) *kmsg.ShareAcknowledgeRequest {
	// With the epoch -1 Kafka, which knows none of the tags, opens no session.
	request := &kmsg.ShareAcknowledgeRequest{GroupID: &r.Group, MemberID: new("redrive"), ShareSessionEpoch: -1}
	request.UnknownTags.Set(tags.Sessionless, nil)
	request.UnknownTags.Set(tags.Redrive, nil)
	if r.CheckOnly {
		request.UnknownTags.Set(tags.RedriveCheck, nil)
	}

	for i, p := range parts {
		if i == 0 || p[0].topic != parts[i-1][0].topic {
			request.Topics = append(request.Topics, kmsg.ShareAcknowledgeRequestTopic{TopicID: p[0].topic})
		}
		topic := &request.Topics[len(request.Topics)-1]
		topic.Partitions = append(topic.Partitions, p.encoded())
	}
	return request
}

func (p part) encoded() kmsg.ShareAcknowledgeRequestTopicPartition {
	originals := make([]tags.Original, len(p))
	for i, it := range p {
		originals[i] = it.encoded()
	}
	content, _ := json.Marshal(originals) // no field can fail

	partition := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: p[0].Partition}
	partition.UnknownTags.Set(tags.Originals, content)
	return partition
}

// read gives the items of a request their results.
func (s sender) read(response *kmsg.ShareAcknowledgeResponse, parts []part) {
	for _, p := range parts {
		outcomes, err := p.outcomesIn(response)
		if errors.Is(err, kerr.RequestTimedOut) {
			s.noteUnconfirmed(p)
		}
		if err != nil {
			noteError(p, err)
			continue
		}

		for i, it := range p {
			it.take(outcomes[i])
		}
	}
}

// outcomesIn returns the outcome of each item, or the error of all.
func (p part) outcomesIn(response *kmsg.ShareAcknowledgeResponse) ([]tags.RedriveOutcome, error) {
	err := brokerError(response.ErrorCode, response.ErrorMessage)
	if errors.Is(err, kerr.ShareSessionNotFound) || errors.Is(err, kerr.InvalidShareSessionEpoch) {
		// Kafka has taken the request for a worker's.
		return nil, ErrUnsupported
	}
	if err != nil {
		return nil, err
	}

	partition := p.entryIn(response)
	if err := brokerError(partition.ErrorCode, partition.ErrorMessage); err != nil {
		return nil, fmt.Errorf("topic %q partition %d: %w", p[0].Topic, p[0].Partition, err)
	}

	var result tags.RedriveResult
	err = json.Unmarshal(tags.Get(&partition.UnknownTags, tags.Originals), &result)
	if err != nil || len(result.Outcomes) != len(p) {
		// The broker has confirmed the request as one without acknowledgments.
		return nil, ErrUnsupported
	}
	return result.Outcomes, nil
}

// entryIn returns the partition's entry in a response, or an empty one.
func (p part) entryIn(response *kmsg.ShareAcknowledgeResponse) (entry kmsg.ShareAcknowledgeResponseTopicPartition) {
	for _, t := range response.Topics {
		for _, partition := range t.Partitions {
			if t.TopicID == p[0].topic && partition.Partition == p[0].Partition {
				return partition
			}
		}
	}
	return entry
}

// take notes what a leader has done with the item.
func (it *item) take(outcome tags.RedriveOutcome) {
	switch outcome {
	case tags.Requeued:
		it.settle(Requeued, nil)
	case tags.AlreadyQueued:
		it.settle(AlreadyQueued, nil)
	case tags.OriginalGone:
		it.settle(Gone, ErrGone)
	case tags.OriginalUnreadable:
		// The archive's store may fail for a moment, and a corrupt file is repaired from another replica.
		it.retryLater(ErrUnreadable)
	case tags.NoGroupOffsets:
		it.settle(Failed, ErrNoOffsets)
	case tags.StillArchiving:
		it.retryLater(ErrArchiving)
	case tags.QueueFull:
		it.retryLater(ErrFull)
	case tags.NotReadYet:
		it.retryLater(errNotRead)
	default:
		it.giveUp(fmt.Errorf("the partition's leader has responded with %q, which this version does not know", outcome))
	}
}

// rejection is an error code with the broker's message, which says more than the code's description.
type rejection struct {
	code    error
	message string
}

func (r rejection) Error() string { return r.message }

func (r rejection) Unwrap() error { return r.code }

// brokerError returns nil for the code 0.
func brokerError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || message == nil || *message == "" {
		return err
	}
	return rejection{err, *message}
}
