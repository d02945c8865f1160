package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file makes the producer follow each topic's max.message.bytes.
//
// franz-go fixes the batch size of a partition when it first meets the partition, and rejects
// every record that does not fit such a batch. Purging the topic would reset the size, but also
// the sequence numbers, and the broker could then drop a new batch as a duplicate. So the main
// client gets a size that suits the limit at the topic's first use, and a second client without a
// size of its own takes what does not suit the main one: larger records, and all records of a
// topic whose limit was lowered. The second client has one group of a topic's records in flight
// at a time, and only while the main client has none, which keeps the order.

const (
	// defaultBatchBytes is franz-go's batch size, and the largest that the main client uses. A
	// record up to this size is sent even if it exceeds the limit: it may fit once compressed.
	defaultBatchBytes = 1_000_012
	// maxGroupBytes bounds a group of several records, however high the limit is.
	maxGroupBytes = 16 << 20
	// lengthPrefixBytes is what franz-go adds to the size of a batch when it checks that size.
	lengthPrefixBytes = 4
	// deltaBytes bounds how much a record's offset and timestamp deltas add to its size.
	deltaBytes = 16
	// lookupTimeout bounds how long records wait for the limit of their topic.
	lookupTimeout = 2 * time.Second
	// rightsTimeout takes its place while the lookup decides whether records are sent at all.
	rightsTimeout = 30 * time.Second
	// lookupInterval is how long a known limit is used for records that exceed it and are sent.
	lookupInterval = time.Second
)

// topicQueue is what the sender knows about a topic. The sender's mutex guards it.
type topicQueue struct {
	name    string
	limit   int64     // max.message.bytes; 0 if unknown
	checked time.Time // when the last lookup began
	stale   bool      // the limit has to be looked up before the next record is sent
	batch   int64     // the main client's batch size
	fixed   bool      // franz-go has read batch

	queue        []queued
	draining     bool          // a goroutine runs drain; new records queue behind the others
	inFlight     int           // records that a franz-go client has
	idle         chan struct{} // if not nil, closed when inFlight drops to 0
	acknowledged bool          // any record was
}

// queued is a record in a topicQueue. If err is set, the record only waits to be failed.
type queued struct {
	*outgoing
	err error
}

func (s *sender) topicLocked(name string) *topicQueue {
	t := s.topics[name]
	if t == nil {
		t = &topicQueue{name: name, stale: true, batch: defaultBatchBytes}
		s.topics[name] = t
	}
	return t
}

// batchBytes tells the main client the batch size of a topic.
func (s *sender) batchBytes(topic string) int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topicLocked(topic)
	t.fixed = true
	return int32(t.batch)
}

// budget is how far a batch of several records may be filled. It leaves room for a broker that
// compresses the batch with the topic's codec, which makes random bytes a little longer.
func (t *topicQueue) budget() int64 {
	if t.limit == 0 {
		return defaultBatchBytes
	}
	return max(t.limit-t.limit/32-32, 1)
}

// suitsMain reports whether the record fits the main client's batches, and those fit the limit.
func (t *topicQueue) suitsMain(o *outgoing) bool {
	return o.size+lengthPrefixBytes <= t.batch && t.batch <= t.budget()
}

// directLocked reports whether the record can go to the main client without queueing.
func (s *sender) directLocked(t *topicQueue, o *outgoing) bool {
	return !s.followLimits || t.name == "" || !t.draining && !t.stale && t.suitsMain(o)
}

// invalidate has the limit of a topic looked up again before its next record is sent.
func (s *sender) invalidate(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.topics[topic]; t != nil {
		t.stale = true
	}
}

// invalidateAll is invalidate for every topic.
func (s *sender) invalidateAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.topics {
		t.stale = true
	}
}

// forget lets the client produce to a new topic with the name of a deleted one. franz-go would keep
// asking for the id of the deleted topic.
func (s *sender) forget(topic string) {
	s.mu.Lock()
	t := s.topics[topic]
	s.mu.Unlock()
	if t == nil {
		return
	}
	s.main.PurgeTopicsFromProducing(topic)
	s.largeMu.Lock()
	large := s.large
	s.largeMu.Unlock()
	if large != nil {
		large.PurgeTopicsFromProducing(topic)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t.stale, t.fixed, t.acknowledged = true, false, false
}

// changesLimit reports whether a failure suggests that the known limit is not the topic's.
func changesLimit(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

// drain sends the queued records of a topic in their order, until the queue is empty.
func (s *sender) drain(t *topicQueue) {
	for {
		s.mu.Lock()
		if len(t.queue) == 0 {
			t.queue, t.draining = nil, false
			s.mu.Unlock()
			return
		}
		head := t.queue[0]
		err := s.abandoned(head)
		switch {
		case err == nil && t.needsLookup(head.outgoing):
			s.mu.Unlock()
			s.refresh(head.ctx, t)
		case err != nil || t.rejects(head.outgoing):
			if err == nil {
				err = tooLargeForTopic(head.outgoing, t.limit)
			}
			t.pop()
			s.mu.Unlock()
			s.reject(head.outgoing, err)
		case t.suitsMain(head.outgoing):
			t.pop()
			t.inFlight++
			s.mu.Unlock()
			s.produce(s.main, head.outgoing)
		case t.inFlight > 0:
			s.mu.Unlock()
			resume := s.stopLinger()
			s.awaitIdle(t, head.ctx.Done())
			resume()
		default:
			group := s.popGroupLocked(t)
			s.mu.Unlock()
			s.sendGroup(t, group)
		}
	}
}

// abandoned returns why a queued record must not be sent any more, or nil.
func (s *sender) abandoned(q queued) error {
	switch {
	case q.err != nil:
		return q.err
	case q.ctx.Err() != nil:
		return q.ctx.Err()
	case s.main.Context().Err() != nil:
		return kgo.ErrClientClosed
	}
	return nil
}

func (t *topicQueue) pop() {
	t.queue[0] = queued{}
	t.queue = t.queue[1:]
}

// rejects reports whether the record fails without being sent.
func (t *topicQueue) rejects(o *outgoing) bool {
	return t.limit > 0 && o.size > max(t.limit, defaultBatchBytes)
}

// needsLookup reports whether the known limit is too old to decide about the record. A record is
// rejected only by a limit that was read after the record was given.
func (t *topicQueue) needsLookup(o *outgoing) bool {
	if t.stale || t.rejects(o) && t.checked.Before(o.begin) {
		return true
	}
	return !t.suitsMain(o) && o.begin.Sub(t.checked) > lookupInterval
}

// refresh looks up the limit. If that fails, for example without the permission to describe the
// topic, the limit is unknown and the broker alone decides. If the client may not write to the
// topic, the records that were queued before the lookup fail, and the next one asks again. first is
// the context of the first record.
func (s *sender) refresh(first context.Context, t *topicQueue) {
	s.mu.Lock()
	t.stale, t.checked = false, time.Now()
	waiting := len(t.queue) // only the caller takes records out
	s.mu.Unlock()
	timeout, decides := lookupTimeout, s.secure && !s.hasProduced()
	if decides {
		timeout = rightsTimeout
	}
	ctx, cancel := context.WithTimeout(s.main.Context(), timeout)
	defer cancel()
	if decides {
		defer context.AfterFunc(first, cancel)()
	}
	type result struct {
		limit  int64
		denial error
	}
	found := make(chan result, 1)
	go func() { // franz-go outlasts the context while it sets up a connection
		limit, denial := s.lookup(ctx, t.name)
		found <- result{limit, denial}
	}()
	var r result
	select {
	case r = <-found:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.denial != nil || decides && first.Err() != nil {
		t.stale = true
		for i := range t.queue[:waiting] {
			t.queue[i].err = cmp.Or(t.queue[i].err, r.denial)
		}
	} else if t.limit = r.limit; !t.fixed {
		t.batch = min(t.budget(), defaultBatchBytes)
	}
}

// hasProduced reports whether any record was acknowledged.
func (s *sender) hasProduced() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.topics {
		if t.acknowledged {
			return true
		}
	}
	return false
}

// awaitIdle waits until none of the topic's records is in flight, or cancel is closed.
func (s *sender) awaitIdle(t *topicQueue, cancel <-chan struct{}) {
	s.mu.Lock()
	if t.inFlight == 0 {
		s.mu.Unlock()
		return
	}
	idle := make(chan struct{})
	t.idle = idle
	s.mu.Unlock()
	select {
	case <-idle:
	case <-cancel:
	}
}

// popGroupLocked takes the first queued record, and as many more as would fit one batch with it.
func (s *sender) popGroupLocked(t *topicQueue) []*outgoing {
	group, size := []*outgoing{t.queue[0].outgoing}, t.queue[0].size
	t.pop()
	for len(t.queue) > 0 && s.abandoned(t.queue[0]) == nil {
		next := t.queue[0].outgoing
		if size += next.size - batchHeaderBytes + deltaBytes; size > min(t.budget(), maxGroupBytes) {
			break
		}
		group = append(group, next)
		t.pop()
	}
	t.inFlight += len(group)
	return group
}

// sendGroup sends records through the second client and waits for their outcomes.
func (s *sender) sendGroup(t *topicQueue, group []*outgoing) {
	large, err := s.largeClient()
	if err != nil {
		for _, o := range group {
			s.finish(o, err, true)
		}
		return
	}
	for _, o := range group {
		s.produce(large, o)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go large.Flush(ctx) // ends the linger; other topics' records may keep it from returning
	s.awaitIdle(t, nil)
}

// largeClient opens the second client at its first use. It is closed with the main client, also
// when the program closes that one itself.
func (s *sender) largeClient() (*kgo.Client, error) {
	s.largeMu.Lock()
	defer s.largeMu.Unlock()
	if s.large == nil {
		large, err := s.openLarge()
		if err != nil {
			return nil, err
		}
		s.large, s.closeLarge = large, sync.OnceFunc(large.Close)
		context.AfterFunc(s.main.Context(), s.closeLarge)
	}
	return s.large, nil
}

// lookUpTopic returns a topic's max.message.bytes, or 0. Until the client has produced, it returns
// a denial for a topic that it may not write to: a broker gives no producer id to a client without
// Write on any topic, and franz-go would never ask again.
func (c *Client) lookUpTopic(ctx context.Context, topic string) (limit int64, denial error) {
	r := c.rightsIfSecure(ctx, topic)
	if !r.allow(kmsg.ACLOperationWrite) && !c.sender.hasProduced() {
		return 0, c.writeDenial(ctx, topic, r)
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	limit, _ = c.maxMessageBytes(ctx, topic, r)
	return limit, nil
}

// rightsIfSecure spares a client without TLS and a login the request.
func (c *Client) rightsIfSecure(ctx context.Context, topic string) rights {
	if !c.config.secure() {
		return rights{}
	}
	return c.rightsOn(ctx, topic)
}

// maxMessageBytes reads a topic's max.message.bytes; 0 if the topic does not exist, or the rights
// do not allow it: a broker would warn of the denial.
func (c *Client) maxMessageBytes(ctx context.Context, topic string, r rights) (int64, error) {
	if !r.allow(kmsg.ACLOperationDescribeConfigs) {
		return 0, nil
	}
	configs, err := retry(ctx, func(ctx context.Context) ([]Config, error) {
		configs, err := c.Admin().describeConfigs(ctx, TopicResource(topic), "max.message.bytes")
		if errors.Is(err, ErrUnknownTopic) { // final: a broker reads current metadata for this request
			return nil, nil
		}
		return configs, err
	})
	for _, config := range configs {
		if config.Key != "max.message.bytes" {
			continue
		}
		for _, s := range config.Synonyms {
			if s.Key == "millrace.effective.max.message.bytes" { // the broker caps the value
				config.Value = s.Value
			}
		}
		return strconv.ParseInt(config.Value, 10, 64)
	}
	return 0, err
}

func tooLargeForTopic(o *outgoing, limit int64) error {
	return withMessage(kerr.MessageTooLarge, fmt.Sprintf("the record takes %d bytes, and max.message.bytes is %d", o.size, limit), o.sent.Topic)
}

// bufferError is the error of a record that no setting of the topic would let through.
type bufferError struct{ error }

func (e bufferError) Unwrap() error { return e.error }

func tooLargeForBuffer(o *outgoing, limit int64) error {
	return bufferError{withMessage(kerr.MessageTooLarge, fmt.Sprintf("the record has %d bytes, and the client buffers at most %d", o.bytes, limit), o.sent.Topic)}
}
