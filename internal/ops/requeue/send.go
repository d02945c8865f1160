package requeue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	defaultPatience = 30 * time.Second
	// requestWait outlasts a leader's own limit for a request.
	requestWait = 15 * time.Second
	// The pause after a round that settles nothing doubles from minPause to maxPause.
	minPause, maxPause = 20 * time.Millisecond, 500 * time.Millisecond
)

// item is an Original on its way. It is open, and attempted in each round, until it is settled.
type item struct {
	Original
	topic  [16]byte // as last looked up
	result Result   // of the last attempt
	// unconfirmed says that an attempt got no answer, and so may have requeued it.
	unconfirmed bool
	settled     bool
}

// settle ends the item with an outcome that holds whatever earlier attempts have done.
func (it *item) settle(outcome Outcome, err error) {
	it.result = Result{outcome, err}
	it.settled = true
}

// retryLater notes a failed attempt, and leaves the item open.
func (it *item) retryLater(err error) { it.result = Result{it.outcomeOfFailure(), err} }

// giveUp ends the item with an error that no retry can change.
func (it *item) giveUp(err error) { it.settle(it.outcomeOfFailure(), err) }

// outcomeOfFailure is what has become of an item whose last attempt has failed.
func (it *item) outcomeOfFailure() Outcome {
	if it.unconfirmed {
		return Unknown
	}
	return Failed
}

// Send returns a Result for each Original, in their order. It looks up the leaders, and asks them again
// until each Original is settled, ctx ends, or the Patience is over.
func (r Request) Send(ctx context.Context, t ops.Transport) []Result {
	r.Patience = cmp.Or(r.Patience, defaultPatience)

	items := map[Original]*item{}
	var open []*item
	for _, o := range r.Originals {
		if items[o] == nil {
			items[o] = &item{Original: o}
			open = append(open, items[o])
		}
	}

	// In this order a leader reads each batch once.
	slices.SortFunc(open, func(a, b *item) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	sender{r, t}.settleAll(ctx, open)

	results := make([]Result, len(r.Originals))
	for i, o := range r.Originals {
		results[i] = items[o].result
		if results[i].Outcome == Requeued {
			// A later letter of the same record finds it in the queue.
			items[o].result.Outcome = AlreadyQueued
		}
	}
	return results
}

// sender is one call of Send.
type sender struct {
	Request
	transport ops.Transport
}

// settleAll makes rounds until no item is open, or it has to give up.
func (s sender) settleAll(ctx context.Context, open []*item) {
	progressed := time.Now()
	pause := minPause

	for len(open) > 0 {
		s.round(ctx, open)

		before := len(open)
		open = slices.DeleteFunc(open, func(it *item) bool { return it.settled })
		if len(open) < before {
			progressed = time.Now()
			pause = minPause
			continue
		}

		if time.Since(progressed) >= s.Patience || !timeutil.Sleep(ctx, pause) {
			return
		}
		pause = min(2*pause, maxPause)
	}
}

// round makes one attempt at each item, at all leaders at once.
func (s sender) round(ctx context.Context, open []*item) {
	topics, err := s.lookUp(ctx, open)
	if err != nil {
		noteError(open, err)
		return
	}

	var asking sync.WaitGroup
	for leader, items := range route(open, topics) {
		asking.Go(func() { s.askLeader(ctx, leader, items) })
	}
	asking.Wait()
}

// call makes one request within the time that it may take.
func (s sender) call(ctx context.Context, send ops.RequestorFunc, request kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, min(s.Patience, requestWait))
	defer cancel()
	return send(ctx, request)
}

// lookUp returns the metadata of the items' topics by name. It creates none.
func (s sender) lookUp(ctx context.Context, items []*item) (map[string]kmsg.MetadataResponseTopic, error) {
	var query ops.MetadataQuery
	for i, it := range items {
		if i == 0 || it.Topic != items[i-1].Topic {
			query.Topics = append(query.Topics, it.Topic)
		}
	}

	response, err := s.call(ctx, ops.AnyBroker(s.transport).Request, query.Request())
	if err != nil {
		return nil, fmt.Errorf("look up the leaders: %w", err)
	}
	return ops.TopicsByName(response.(*kmsg.MetadataResponse)), nil
}

// route returns the items by leader. Those that have none get their result here.
func route(items []*item, topics map[string]kmsg.MetadataResponseTopic) map[int32][]*item {
	byLeader := map[int32][]*item{}
	for _, it := range items {
		topic, listed := topics[it.Topic]
		if !listed {
			it.retryLater(fmt.Errorf("topic %q is missing from the metadata", it.Topic))
			continue
		}

		leader, err := leaderOf(it.Original, topic)
		switch {
		case errors.Is(err, ErrGone), errors.Is(err, ErrOtherTopic):
			it.settle(Gone, err)
		case err != nil:
			noteError([]*item{it}, fmt.Errorf("topic %q partition %d: %w", it.Topic, it.Partition, err))
		default:
			it.topic = topic.TopicID
			byLeader[leader] = append(byLeader[leader], it)
		}
	}
	return byLeader
}

// leaderOf returns the broker to ask for an Original, or why the metadata shows that none can be asked.
func leaderOf(o Original, topic kmsg.MetadataResponseTopic) (int32, error) {
	err := kerr.ErrorForCode(topic.ErrorCode)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return 0, ErrGone
	}
	if err != nil {
		return 0, err
	}

	i := slices.IndexFunc(topic.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == o.Partition })
	if i < 0 {
		// The topic was deleted, and created again with fewer partitions.
		return 0, ErrGone
	}
	if !o.mayBeIn(topic.TopicID) {
		// A copy of the topic has the record at this offset, and a new topic has a different one.
		return 0, ErrOtherTopic
	}

	leader := topic.Partitions[i].Leader
	if leader < 0 {
		return 0, kerr.LeaderNotAvailable
	}
	return leader, nil
}

// askLeader sends a leader its items, in requests of a bounded size. It stops at one without a response.
func (s sender) askLeader(ctx context.Context, leader int32, items []*item) {
	toLeader := func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		return s.transport.RequestBroker(ctx, leader, request)
	}

	for len(items) > 0 {
		sent := items[:min(len(items), tags.MaxOriginals)]
		parts := byPartition(sent)

		response, err := s.call(ctx, toLeader, s.build(parts))
		if err != nil {
			s.noteUnconfirmed(sent)
			noteError(items, fmt.Errorf("broker %d: %w", leader, err))
			return
		}

		s.read(response.(*kmsg.ShareAcknowledgeResponse), parts)
		items = items[len(sent):]
	}
}

// noteUnconfirmed notes an attempt that may have requeued the items.
func (s sender) noteUnconfirmed(items []*item) {
	if s.CheckOnly {
		return
	}
	for _, it := range items {
		it.unconfirmed = true
	}
}

// noteError has the items retried, or gives them up if a broker has rejected them for good.
func noteError(items []*item, err error) {
	code, fromBroker := errors.AsType[*kerr.Error](err)
	final := fromBroker && !code.Retriable || errors.Is(err, ErrUnsupported)

	for _, it := range items {
		switch {
		case code == kerr.GroupIDNotFound:
			// Whatever an earlier attempt has requeued is gone with the group.
			it.settle(Failed, err)
		case final:
			it.giveUp(err)
		default:
			it.retryLater(err)
		}
	}
}
