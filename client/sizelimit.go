package client

import (
	"cmp"
	"context"
	"fmt"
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
	topicRules
	name    string
	checked time.Time // when the last lookup began
	stale   bool      // the limit has to be looked up before the next record is sent
	batch   int64     // the main client's batch size
	fixed   bool      // franz-go has read batch

	queue        []queued
	draining     bool          // a goroutine runs drain; new records queue behind the others
	inFlight     int           // records that a franz-go client has
	idle         chan struct{} // if not nil, closed when inFlight drops to 0
	acknowledged bool          // any record was
	takesKeyless bool          // one without a key was

	// See resend.go.
	takenBack []queued
	overtaken map[int32]int64        // by partition, the last record acknowledged since takenBack began
	firstID   string                 // of the topic; empty if unknown
	laterIDs  map[*kgo.Client]string // of the topic that each client has followed to
}

// queued is a record in a topicQueue. If err is set, the record only waits to be failed.
type queued struct {
	*outgoing
	err error
}

func (s *sender) topicLocked(name string) *topicQueue {
	t := s.topics[name]
	if t == nil {
		t = &topicQueue{name: name, stale: true, batch: defaultBatchBytes, laterIDs: map[*kgo.Client]string{}}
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

// suitsMain reports whether the record fits the main client's batches, and those fit the limit.
func (t *topicQueue) suitsMain(o *outgoing) bool {
	return o.size+lengthPrefixBytes <= t.batch && t.batch <= t.budget()
}

// directLocked reports whether the record can go to the main client without queueing.
func (s *sender) directLocked(t *topicQueue, o *outgoing) bool {
	if o.fault != nil {
		return false
	}
	return s.transactional || t.name == "" || !t.draining && (!s.followLimits || !t.stale && t.suitsMain(o) && !t.suspects(o))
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
	t.stale, t.fixed, t.acknowledged, t.firstID = true, false, false, ""
	clear(t.laterIDs)
}

// drain sends the queued records of a topic in their order, until the queue is empty.
func (s *sender) drain(t *topicQueue) {
	for {
		s.mu.Lock()
		if len(t.takenBack) > 0 {
			s.mu.Unlock()
			s.requeue(t)
			continue
		}
		if len(t.queue) == 0 {
			t.queue, t.draining = nil, false
			s.mu.Unlock()
			return
		}
		head := t.queue[0]
		err := s.abandoned(head)
		toMain := !s.followLimits || t.suitsMain(head.outgoing)
		if err == nil && t.inFlight == 0 {
			// The records before it have their outcome, as if it had been sent alone.
			err = head.verdict
		}
		switch {
		case err == nil && s.followLimits && t.needsLookup(head.outgoing):
			s.mu.Unlock()
			s.refresh(head.ctx, t)
		case err != nil || t.rejection(head.outgoing) != nil:
			err = cmp.Or(err, t.rejection(head.outgoing))
			t.pop()
			s.mu.Unlock()
			s.reject(head.outgoing, err)
		case toMain && !t.suspects(head.outgoing):
			head.alone = false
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
			s.sendGroup(t, group, toMain)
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

// endFlight notes that franz-go is done with a record.
func (t *topicQueue) endFlight() {
	if t.inFlight--; t.inFlight == 0 && t.idle != nil {
		close(t.idle)
		t.idle = nil
	}
}

// rejection returns why the record fails without being sent, or nil.
func (t *topicQueue) rejection(o *outgoing) error {
	if t.limit > 0 && o.size > max(t.limit, defaultBatchBytes) {
		return tooLargeForTopic(o, t.limit)
	}
	return t.checkKey(o)
}

// suspects reports whether the record must not share a batch, since a broker may reject it.
func (t *topicQueue) suspects(o *outgoing) bool {
	if o.sent.Key == nil && t.acknowledged && !t.takesKeyless { // the rules may be unknown or outdated
		return true
	}
	return o.verdict != nil || o.rejections > 1 || o.rejections == 1 && t.limit == 0 || t.checkKey(o) != nil || t.checkTimestamp(o) != nil
}

// needsLookup reports whether the known rules are too old to decide about the record. A record is
// rejected only by rules that were read after the record was given.
func (t *topicQueue) needsLookup(o *outgoing) bool {
	if t.stale || t.rejection(o) != nil && t.checked.Before(o.begin) {
		return true
	}
	return (!t.suitsMain(o) || t.suspects(o)) && o.begin.Sub(t.checked) > lookupInterval
}

// refresh looks up the limit. If that fails, for example without the permission to describe the
// topic, the limit is unknown and the broker alone decides. If the client may not write to the
// topic, the records that were queued before the lookup fail, and the next one asks again. first is
// the context of the first record.
func (s *sender) refresh(first context.Context, t *topicQueue) {
	s.mu.Lock()
	t.stale, t.checked = false, time.Now()
	waiting := len(t.queue)                // only the caller takes records out
	needsID := t.firstID == "" && !t.fixed // once franz-go has an id, the topic may have another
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
		rules  topicRules
		id     string
		denial error
	}
	found := make(chan result, 1)
	go func() { // franz-go outlasts the context while it sets up a connection
		var r result
		if r.rules, r.denial = s.lookup(ctx, t.name); needsID && r.denial == nil {
			r.id = s.topicID(ctx, t.name)
		}
		found <- r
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
	} else if t.topicRules, t.firstID = r.rules, cmp.Or(t.firstID, r.id); !t.fixed {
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
	for len(t.queue) > 0 && s.abandoned(t.queue[0]) == nil && !t.suspects(group[0]) && !t.suspects(t.queue[0].outgoing) {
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

// sendGroup sends records through the main or the second client, and waits for their outcomes.
func (s *sender) sendGroup(t *topicQueue, group []*outgoing, toMain bool) {
	to, err := s.main, error(nil)
	if !toMain {
		to, err = s.largeClient()
	}
	if err != nil {
		for _, o := range group {
			s.finish(o, err, true)
		}
		return
	}
	for _, o := range group {
		o.alone = len(group) == 1
		s.produce(to, o)
	}

	flusher := startFlusher(to)
	defer flusher.stop()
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

// lookUpTopic returns a topic's rules, if it can. Until the client has produced, it returns
// a denial for a topic that it may not write to: a broker gives no producer id to a client without
// Write on any topic, and franz-go would never ask again.
func (c *Client) lookUpTopic(ctx context.Context, topic string) (found topicRules, denial error) {
	r := c.rightsIfSecure(ctx, topic)
	if !r.allow(kmsg.ACLOperationWrite) && !c.sender.hasProduced() {
		return found, c.writeDenial(ctx, topic, r)
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, _ = c.lookUpRules(ctx, topic, r)
	return found, nil
}

// rightsIfSecure spares a client without TLS and a login the request.
func (c *Client) rightsIfSecure(ctx context.Context, topic string) rights {
	if !c.config.secure() {
		return rights{}
	}
	return c.rightsOn(ctx, topic)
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
