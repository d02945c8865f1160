package api

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/archiver"
	"github.com/millrace/millrace/server/internal/routing"
)

// This file serves the tagged field tags.Erasure. docs/internals/erasure.md says how its calls fit together.

const (
	// erasureCallTime bounds one call.
	erasureCallTime = 20 * time.Second
	// rollsAtOnce bounds how many partitions one call rolls concurrently.
	rollsAtOnce = 128
	// pageEntries is the number of keys, offsets and partitions after which a page takes no further order.
	pageEntries = 50_000
)

// Erasures is what the calls about erasures need of the replication layer.
type Erasures interface {
	// Roll has all replicas of a partition that this broker leads seal their active segment, and returns the term.
	Roll(ctx context.Context, topic segment.TopicID, partition int32, marker bool) (segment.Term, error)
	// AppendInspected appends a batch if inspect accepts all batches from an offset up to it.
	AppendInspected(ctx context.Context, topic segment.TopicID, partition int32, frame []byte, from segment.Offset, inspect func(frames []byte) error) error
	// ErasureStatus returns how far this broker has come with an erasure.
	ErasureStatus(view *metadata.View, number uint64) (tags.ErasureStatus, error)
}

// erasureHandler serves the calls about erasures. It checks the rights itself.
type erasureHandler struct {
	meta     *metadataClient
	router   *routing.Router
	archive  *archiver.Admin
	erasures Erasures
	clock    replication.Clock
}

// erasureCallIn returns the call that a request carries, or nil.
func erasureCallIn(body *kmsg.IncrementalAlterConfigsRequest) []byte {
	if len(body.Resources) > 0 || body.ValidateOnly {
		return nil
	}
	return tags.Get(&body.UnknownTags, tags.Erasure)
}

// serve responds to a call.
func (h *erasureHandler) serve(ctx context.Context, r *request, content []byte) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, erasureCallTime)
	defer cancel()

	answer, failure := h.answer(ctx, r, content)
	answer.ErasureFailure = erasureFailure(failure)
	text, _ := json.Marshal(answer) // Strings and numbers cannot fail.

	response := kmsg.NewPtrIncrementalAlterConfigsResponse()
	response.UnknownTags.Set(tags.Erasure, text)
	return response
}

func erasureFailure(failure *apierror.Error) tags.ErasureFailure {
	if failure == nil {
		return tags.ErasureFailure{}
	}
	return tags.ErasureFailure{Code: failure.Code, Message: failure.Message}
}

func (h *erasureHandler) answer(ctx context.Context, r *request, content []byte) (answer tags.ErasureResponse, failure *apierror.Error) {
	var call tags.ErasureRequest
	if json.Unmarshal(content, &call) != nil {
		return answer, apierror.New(kerr.InvalidRequest, "the call about an erasure is malformed")
	}

	// An old view would lack orders, or know other rights and settings.
	if failure := h.meta.catchUp(ctx, erasureCallTime/2); failure != nil {
		return answer, failure
	}

	view := h.meta.View()
	switch {
	case len(call.Check) > 0:
		answer, failure = h.check(r, view, call.Check)
	case call.Tombstones != nil:
		answer.Changed, failure = h.writeTombstones(ctx, r, view, call.Tombstones)
	case len(call.Roll) > 0:
		answer.Rolls = h.rollAll(ctx, r, view, call.Roll)
	case call.Order != nil:
		answer.Erasure, failure = h.order(ctx, r, view, call.Order)
		r.client.dispatcher.audit.Erasure(r.client.Session, topicNames(view, call.Order), answer.Erasure, failure)
	case call.Finish > 0:
		failure = h.finish(ctx, r, view, call.Finish)
	case call.List:
		answer.Orders = listOrders(r, view)
	case call.Read != nil:
		answer.Page, failure = readOrders(r, view, *call.Read)
	case call.Status > 0 && call.OnlyReadable:
		answer.Status, failure = h.readableStatus(ctx, r, view, call.Status)
	case call.Status > 0:
		answer.Status, failure = h.status(ctx, r, view, call.Status)
	default:
		failure = apierror.New(kerr.InvalidRequest, "the broker does not know this call about an erasure")
	}
	return answer, failure
}

// check fails unless all the topics are erasable.
func (h *erasureHandler) check(r *request, view *metadata.View, ids [][16]byte) (answer tags.ErasureResponse, _ *apierror.Error) {
	hidden := unreadableCopies(r, view)

	for _, id := range ids {
		topic, failure := h.erasable(r, view, id)
		if failure != nil {
			return tags.ErasureResponse{}, failure
		}

		if routing.ImportSource(topic) != "" {
			answer.Copies = append(answer.Copies, id)
		}
		if schedule := protocol.SchedulePrefix + topic.Name; slices.Contains(hidden, schedule) {
			answer.Unreadable = append(answer.Unreadable, schedule)
		}
		if slices.ContainsFunc(hidden, func(name string) bool { return rules.IsRetryTopicOf(name, topic.Name) }) {
			answer.Unreadable = append(answer.Unreadable, topic.Name+".*.retry.*")
		}
	}
	return answer, nil
}

// unreadableCopies returns the names of the schedules and retry topics that the caller may not read.
func unreadableCopies(r *request, view *metadata.View) (names []string) {
	for topic := range view.Topics() {
		_, isSchedule := protocol.ScheduleTarget(topic.Name)
		_, retryStage := rules.CutRetrySuffix(topic.Name)

		if (isSchedule || retryStage > 0) && !r.client.caller.MayRead(view, topic.Name, topic.ID) {
			names = append(names, topic.Name)
		}
	}
	return names
}

// erasable returns a topic if the caller may erase its records.
func (h *erasureHandler) erasable(r *request, view *metadata.View, id segment.TopicID) (*metadata.Topic, *apierror.Error) {
	if failure := apierror.FromLevel(view.Require(metadata.SafeDefaultsLevel, "an erasure"), kerr.PolicyViolation); failure != nil {
		return nil, failure
	}

	topic, exists := view.Topic(id)
	if !exists {
		return nil, apierror.New(kerr.UnknownTopicID, "a topic was deleted meanwhile")
	}
	if failure := r.client.caller.EraseFrom(topic); failure != nil {
		return nil, failure
	}
	if rules.IsBeingRestored(topic.Configs) {
		return nil, apierror.New(kerr.PolicyViolation, "the restore of "+topic.Name+" is unfinished, and may bring more of the records; finish it first")
	}

	if topic.Internal {
		return nil, apierror.New(kerr.InvalidTopicException, topic.Name+" is the cluster's own")
	}
	return topic, r.auditRefusal()
}

func (h *erasureHandler) rollAll(ctx context.Context, r *request, view *metadata.View, rolls []tags.ErasureRoll) []tags.ErasureRolled {
	results := make([]tags.ErasureRolled, len(rolls))
	slots := make(chan struct{}, rollsAtOnce)

	var rolling sync.WaitGroup
	for i, roll := range rolls {
		topic, failure := h.erasable(r, view, roll.Topic)
		if failure != nil {
			results[i].ErasureFailure = erasureFailure(failure)
			continue
		}

		slots <- struct{}{}
		rolling.Go(func() {
			defer func() { <-slots }()
			results[i] = h.roll(ctx, topic, roll)
		})
	}

	rolling.Wait()
	return results
}

func (h *erasureHandler) roll(ctx context.Context, topic *metadata.Topic, roll tags.ErasureRoll) tags.ErasureRolled {
	if _, _, failure := h.router.Leading(topic, roll.Partition, -1); failure != nil {
		return tags.ErasureRolled{ErasureFailure: erasureFailure(failure)}
	}

	// In a copy, only its source's records may take an offset.
	isCopy := routing.ImportSource(topic) != ""

	term, err := h.erasures.Roll(ctx, topic.ID, roll.Partition, roll.Marker && !isCopy)
	if err != nil {
		return tags.ErasureRolled{ErasureFailure: erasureFailure(apierror.FromProposal(err))}
	}
	return tags.ErasureRolled{Term: int32(term)}
}

// order commits an order, and returns the number of its erasure.
func (h *erasureHandler) order(ctx context.Context, r *request, view *metadata.View, asked *tags.ErasureOrder) (uint64, *apierror.Error) {
	const hashBytes = 16
	if len(asked.Keys)%hashBytes != 0 {
		return 0, apierror.New(kerr.InvalidRequest, "the hashes of the keys are malformed")
	}

	order := &metadata.OrderErasure{ID: asked.ID, Erasure: asked.Erasure, Time: h.clock.Now().UnixMilli(), Salt: asked.Salt}
	order.Keys = asked.Hashes()
	order.Repeats = asked.Repeats
	if asked.Repeats != 0 && !asked.Time.IsZero() {
		order.Time = min(order.Time, asked.Time.UnixMilli())
	}

	guarded := guardedOrigins(r, view)
	for _, t := range asked.Topics {
		topic, failure := h.erasable(r, view, t.ID)
		if failure != nil {
			return 0, failure
		}

		part, failure := h.erasedTopic(topic, t.Partitions)
		if failure != nil {
			return 0, failure
		}

		part.Origin = protocol.OriginID(topic.Configs, topic.ID)
		if guarded[part.Origin] {
			part.Origin = topic.ID
		}
		order.Topics = append(order.Topics, part)
	}

	if asked.Deferred {
		if _, err := h.meta.changeEverywhere(ctx, &metadata.DeferErasure{Order: *order}); err != nil {
			return 0, apierror.FromChange(err)
		}
		return order.Erasure, nil
	}

	var command metadata.Command = order
	if asked.Unfinished {
		command = &metadata.BeginErasure{Order: *order}
	}
	if _, err := h.meta.changeEverywhere(ctx, command); err != nil {
		return 0, apierror.FromChange(err)
	}

	stored, isListed := h.meta.View().Order(order.ID)
	if !isListed {
		return 0, apierror.New(kerr.InvalidRequest, "a deferred order has the same id")
	}
	return stored.Erasure, nil
}

// guardedOrigins returns the origins of the topics from which the caller may not erase. The caller's orders must not
// name those, since a restore of such a topic would then leave records out. Anybody can create a copy of any origin.
func guardedOrigins(r *request, view *metadata.View) map[segment.TopicID]bool {
	guarded := map[segment.TopicID]bool{}
	for topic := range view.Topics() {
		if !r.client.caller.MayEraseFrom(topic) {
			guarded[protocol.OriginID(topic.Configs, topic.ID)] = true
		}
	}
	return guarded
}

// erasedTopic returns a topic's part of an order.
func (h *erasureHandler) erasedTopic(topic *metadata.Topic, partitions []tags.ErasurePartition) (metadata.ErasedTopic, *apierror.Error) {
	part := metadata.ErasedTopic{ID: topic.ID, Name: topic.Name}
	for _, p := range partitions {
		// With a term that has not begun, the order could choose records that nobody has written yet.
		leader, isKnown := h.router.Leader(topic.ID, p.Partition)
		if !isKnown || p.Term < 0 || segment.Term(p.Term) > leader.Term {
			return part, apierror.New(kerr.UnknownLeaderEpoch, fmt.Sprintf("this broker knows no leader epoch %d of %s/%d", p.Term, topic.Name, p.Partition))
		}

		erased := metadata.ErasedPartition{Partition: p.Partition, End: segment.Offset(p.End), Term: segment.Term(p.Term)}
		erased.Stamps = p.Stamps
		erased.SourceEnd = segment.Offset(p.SourceEnd)
		for _, offset := range p.Offsets {
			erased.Offsets = append(erased.Offsets, segment.Offset(offset))
		}
		part.Partitions = append(part.Partitions, erased)
	}
	return part, nil
}

// topicNames returns the names of an order's topics that exist.
func topicNames(view *metadata.View, order *tags.ErasureOrder) (names []string) {
	for _, t := range order.Topics {
		if topic, exists := view.Topic(t.ID); exists {
			names = append(names, topic.Name)
		}
	}
	return names
}

// listOrders describes the orders, as far as the caller may read their topics.
func listOrders(r *request, view *metadata.View) (all []tags.ErasureListed) {
	for order := range view.Orders() {
		listed := tags.ErasureListed{ID: order.ID, Erasure: order.Erasure, Time: time.UnixMilli(order.Time).UTC()}
		for _, t := range order.Topics {
			if !r.client.caller.MayRead(view, t.Name, segment.TopicID{}) {
				continue
			}

			// The keys of a schedule are the ids of its records, and not keys that the user has chosen.
			if _, isSchedule := protocol.ScheduleTarget(t.Name); !isSchedule {
				listed.Keys = len(order.Keys)
			}

			listed.Topics = append(listed.Topics, t.Name)
			listed.TopicIDs = append(listed.TopicIDs, t.ID)
			for _, p := range t.Partitions {
				listed.Offsets += len(p.Offsets)
			}
		}

		if len(listed.Topics) > 0 {
			all = append(all, listed)
		}
	}
	return all
}

// readOrders returns a page of whole orders.
func readOrders(r *request, view *metadata.View, asked tags.ErasureRead) (*tags.ErasurePage, *apierror.Error) {
	isWanted, failure := wantedTopics(r, view, asked)
	if failure != nil {
		return nil, failure
	}

	orders := slices.Collect(view.Orders())
	after := slices.IndexFunc(orders, func(o *metadata.OrderErasure) bool { return o.ID == asked.After })

	page := &tags.ErasurePage{}
	entries := 0
	for _, order := range orders[after+1:] {
		if !slices.ContainsFunc(order.Topics, isWanted) {
			continue
		}
		if entries >= pageEntries {
			page.HasMore = true
			break
		}

		whole, size := order.Whole(isWanted)
		page.Orders = append(page.Orders, whole)
		entries += size
	}
	return page, nil
}

// wantedTopics returns the test for the parts of orders that a caller gets. It fails for an id that the caller may not
// read, since an empty answer would say that nothing is to be erased.
func wantedTopics(r *request, view *metadata.View, call tags.ErasureRead) (func(metadata.ErasedTopic) bool, *apierror.Error) {
	mayRead := func(t metadata.ErasedTopic) bool { return r.client.caller.MayRead(view, t.Name, segment.TopicID{}) }
	if len(call.Topics) == 0 && !call.Whole {
		return mayRead, nil
	}

	denied := apierror.New(kerr.TopicAuthorizationFailed, "the orders of a topic's erasures need Read on that topic")
	asked := map[segment.TopicID]bool{}
	for _, id := range call.Topics {
		// Whoever asks for copies has a backup, and need not read the topic that it was made of.
		if !call.WithCopies && !r.client.caller.MayRead(view, "", id) {
			return nil, denied
		}
		asked[id] = true
	}

	isAsked := func(t metadata.ErasedTopic) bool {
		return len(asked) == 0 || asked[t.ID] || call.WithCopies && asked[t.Origin]
	}

	// Only the orders still have the name of a deleted topic.
	isDenied := func(t metadata.ErasedTopic) bool { return isAsked(t) && !mayRead(t) }
	for order := range view.Orders() {
		if slices.ContainsFunc(order.Topics, isDenied) {
			return nil, denied
		}
	}
	return isAsked, nil
}

// status needs Read on all topics of the erasure. Without some replicas, a status could pass for a clean one.
func (h *erasureHandler) status(ctx context.Context, r *request, view *metadata.View, number uint64) (*tags.ErasureStatus, *apierror.Error) {
	for order := range view.Orders() {
		isHidden := func(t metadata.ErasedTopic) bool { return !r.client.caller.MayRead(view, t.Name, segment.TopicID{}) }
		if order.Erasure == number && slices.ContainsFunc(order.Topics, isHidden) {
			return nil, apierror.New(kerr.TopicAuthorizationFailed, fmt.Sprintf("the status needs Read on each topic of erasure %d", number))
		}
	}
	return h.diskStatus(ctx, view, number)
}

// readableStatus is for a caller that waits for its own topics, in an erasure that may have others too.
func (h *erasureHandler) readableStatus(ctx context.Context, r *request, view *metadata.View, number uint64) (*tags.ErasureStatus, *apierror.Error) {
	status, failure := h.diskStatus(ctx, view, number)
	if failure != nil {
		return nil, failure
	}

	isHidden := func(replica tags.ErasureReplica) bool {
		return !r.client.caller.MayRead(view, replica.Topic, segment.TopicID{})
	}
	status.Replicas = slices.DeleteFunc(status.Replicas, isHidden)
	status.Leftovers = nil
	return status, nil
}

// diskStatus returns how far this broker has come with an erasure.
func (h *erasureHandler) diskStatus(ctx context.Context, view *metadata.View, number uint64) (*tags.ErasureStatus, *apierror.Error) {
	status, err := h.erasures.ErasureStatus(view, number)
	if err != nil {
		return nil, apierror.New(kerr.KafkaStorageError, err.Error())
	}

	h.archive.AddErasureStatus(ctx, view, number, &status)
	status.Unfinished = view.IsErasureUnfinished(number)

	for broker := range view.Brokers() {
		status.Brokers = append(status.Brokers, int32(broker.Node))
	}
	return &status, nil
}
