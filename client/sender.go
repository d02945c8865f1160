package client

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client/internal/reasons"
)

// lookupWait bounds how long a record holds up its caller while the size limit of its topic is
// looked up. Within that time the record reaches the client of Client.Kgo before the call returns,
// so a program may flush it there.
const lookupWait = 250 * time.Millisecond

// sender hands records to franz-go and knows which of them have no outcome yet. franz-go's own
// count leaves out the records that it rejects before buffering them, and those that wait in a
// topicQueue.
type sender struct {
	main *kgo.Client
	// These are set by start and not changed afterwards.
	followLimits  bool // false if the program set a batch size or a transactional id
	transactional bool // the program set a transactional id
	secure        bool // lookup asks for the client's rights
	maxRecords    int64
	maxBytes      int64
	reasons       *reasons.Store

	lookup      func(ctx context.Context, topic string) (topicRules, error) // Client.lookUpTopic
	topicID     func(ctx context.Context, topic string) string
	mayBeStored func(*outgoing) bool
	watchFull   func(topic string) (end func()) // logs a wait for room
	openLarge   func() (*kgo.Client, error)
	largeMu     sync.Mutex
	large       *kgo.Client // nil until a record needs it
	closeLarge  func()

	// buffering maps the *Record of each sendNow to a channel, which is closed when franz-go has
	// put the record into a batch.
	buffering  sync.Map
	sendingNow atomic.Int32 // spares the records of send the lookup

	// flusher is not nil while a caller waits for records; a signal makes it flush again.
	flusher atomic.Pointer[flusher]

	// calling is the generation of the record whose callback runs. A record that is accepted
	// meanwhile joins it, because it may be the callback's retry, for which a flush has to wait.
	calling atomic.Pointer[generation]

	mu          sync.Mutex // never held during a call of franz-go, which calls back
	closed      bool
	topics      map[string]*topicQueue
	generations []*generation // oldest first; new records join the last
	accepted    int64         // so far
	records     int64         // queued or in franz-go
	bytes       int64         // of those records
	room        chan struct{} // if not nil, closed when the next record has its outcome
	waiters     int           // callers for which the flusher runs
}

// generation counts the records without an outcome that were accepted between two flushes.
type generation struct {
	records int64
	done    chan struct{} // closed when this generation and all older ones are empty
}

func newSender() *sender {
	return &sender{topics: map[string]*topicQueue{}, generations: []*generation{{done: make(chan struct{})}}}
}

// options connect the main franz-go client to the sender. The program's options follow them.
func (s *sender) options() []kgo.Opt {
	return []kgo.Opt{kgo.ProducerBatchMaxBytesFn(s.batchBytes), kgo.WithHooks(s)}
}

// start reads what the program's options have made of the main client.
func (s *sender) start(main *kgo.Client) {
	s.main = main
	s.maxRecords = main.OptValue(kgo.MaxBufferedRecords).(int64)
	if s.maxBytes = main.OptValue(kgo.MaxBufferedBytes).(int64); s.maxBytes == 0 {
		s.maxBytes = math.MaxInt64
	}
	// franz-go has asked batchBytes about the empty name unless an option replaced it. A second
	// client with the same transactional id would fence the first.
	s.mu.Lock()
	defer s.mu.Unlock()
	_, asked := s.topics[""]
	s.transactional = main.OptValues(kgo.TransactionalID)[1] == true
	s.followLimits = asked && !s.transactional
}

// send accepts a record, whose done is then called exactly once, or returns false if the sender
// is closed. It waits while the buffer is full.
func (s *sender) send(o *outgoing) bool {
	s.mu.Lock()
	if !s.acceptLocked(o) {
		s.mu.Unlock()
		return false
	}
	if !s.directLocked(o.topic, o) {
		s.enqueueAndUnlock(o, o.fault)
		return true
	}
	full := s.fullLocked(o)
	s.countLocked(o)
	o.topic.inFlight++
	s.mu.Unlock()
	if full { // franz-go has the same limits, and does the waiting
		defer s.watchFull(o.sent.Topic)()
	}
	s.produce(s.main, o)
	return true
}

// fail is send for a record that must not be sent: its done gets err, on another goroutine.
func (s *sender) fail(o *outgoing, err error) bool {
	s.mu.Lock()
	if !s.acceptLocked(o) {
		s.mu.Unlock()
		return false
	}
	s.enqueueAndUnlock(o, err)
	return true
}

// fullLocked reports whether the buffer lacks room for the record.
func (s *sender) fullLocked(o *outgoing) bool {
	return s.records >= s.maxRecords || s.bytes > s.maxBytes-o.bytes
}

// sendNow is send that ends the linger of the record's partition and of no other. It returns
// false, having done nothing, if the record has to take the way of send. It returns true when the
// record has its place in the order of its partition.
func (s *sender) sendNow(o *outgoing) bool {
	s.mu.Lock()
	// Before the first acknowledgement franz-go may not know the partitions.
	if t := s.topics[o.sent.Topic]; t == nil || !t.acknowledged || !s.directLocked(t, o) || !s.acceptLocked(o) {
		s.mu.Unlock()
		return false
	}
	s.countLocked(o)
	o.topic.inFlight++
	s.mu.Unlock()

	// Only ProduceSync ends the linger of one partition, but it outlasts the context.
	buffered := make(chan struct{})
	s.buffering.Store(&o.sent, buffered)
	s.sendingNow.Add(1)
	o.via = s.main
	go func() {
		defer s.sendingNow.Add(-1)
		err := s.main.ProduceSync(o.ctx, &o.sent).FirstErr()
		s.signalBuffered(&o.sent)
		s.finish(o, err, true)
	}()
	select {
	case <-buffered:
	case <-o.ctx.Done():
		select {
		case <-buffered:
		case <-time.After(time.Second): // the program has purged the topic from franz-go
		}
	}
	return true
}

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned.
func (s *sender) OnProduceRecordPartitioned(r *Record, _ int32) { s.signalBuffered(r) }

func (s *sender) signalBuffered(r *Record) {
	if s.sendingNow.Load() == 0 {
		return
	}
	if buffered, ok := s.buffering.LoadAndDelete(r); ok {
		close(buffered.(chan struct{}))
	}
}

// acceptLocked makes later flushes wait for the record.
func (s *sender) acceptLocked(o *outgoing) bool {
	if s.closed {
		return false
	}
	s.accepted++
	o.sender, o.topic, o.number, o.partition = s, s.topicLocked(o.sent.Topic), s.accepted, o.sent.Partition
	// The generation of a running callback is not retired: finish needs the lock for that.
	if o.generation = s.calling.Load(); o.generation == nil {
		o.generation = s.generations[len(s.generations)-1]
	}
	o.generation.records++
	return true
}

func (s *sender) countLocked(o *outgoing) {
	s.records++
	s.bytes += o.bytes
}

// enqueueAndUnlock puts the record into the queue of its topic once the buffer has room for it.
// If err is not nil, the record fails with it when its turn comes.
func (s *sender) enqueueAndUnlock(o *outgoing, err error) {
	err = cmp.Or(err, s.awaitRoomLocked(o))
	s.countLocked(o)
	t := o.topic
	t.queue = append(t.queue, queued{o, err})
	if t.draining {
		s.mu.Unlock()
		return
	}
	t.draining = true
	wait, cancel := t.stale && o.size <= defaultBatchBytes, o.ctx.Done()
	s.mu.Unlock()
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		s.drain(t)
	}()
	if wait {
		select {
		case <-drained:
		case <-cancel:
		case <-time.After(lookupWait):
		}
	}
}

// awaitRoomLocked releases the lock while it waits. An error means that the record must not be
// sent; its copies are dropped, so that it takes no room.
func (s *sender) awaitRoomLocked(o *outgoing) (err error) {
	if o.bytes > s.maxBytes {
		err = tooLargeForBuffer(o, s.maxBytes)
	}
	for err == nil && s.fullLocked(o) {
		if s.room == nil {
			s.room = make(chan struct{})
		}
		room := s.room
		s.mu.Unlock()
		stop, end := s.stopLinger(), s.watchFull(o.sent.Topic)
		select {
		case <-room:
		case <-o.ctx.Done():
			err = o.ctx.Err()
		case <-s.main.Context().Done():
			err = kgo.ErrClientClosed
		}
		end()
		stop()
		s.mu.Lock()
	}
	if err != nil {
		o.sent.Key, o.sent.Value, o.sent.Headers, o.buffer, o.bytes = nil, nil, nil, nil, 0
	}
	return err
}

// produce hands a record that is counted as in flight to a franz-go client.
func (s *sender) produce(to *kgo.Client, o *outgoing) {
	o.via = to
	to.Produce(o.ctx, &o.sent, o.promise)
	if f := s.flusher.Load(); f != nil {
		f.repeat()
	}
}

// reject fails a record that franz-go never got, and marks it as franz-go would.
func (s *sender) reject(o *outgoing, err error) {
	o.sent.Offset, o.sent.LeaderEpoch, o.sent.ProducerID, o.sent.ProducerEpoch = -1, -1, -1, -1
	s.finish(o, err, false)
}

// finish reports the outcome of a record, and only then lets flushes pass it.
func (s *sender) finish(o *outgoing, err error, inFlight bool) {
	t := o.topic
	if inFlight && err != nil {
		if breaksRules(err) || errors.Is(Typed(err), ErrUnknownTopic) {
			s.invalidate(t.name) // before the caller hears of it and tries again
		}
		failure := s.explain(o, err)
		if s.takeBack(o, failure) {
			return
		}
		err = failure.err
	}
	o.done(o, err)
	if o.recycle {
		defer o.release()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.records--
	s.bytes -= o.bytes
	if s.room != nil {
		close(s.room)
		s.room = nil
	}
	if inFlight {
		t.acknowledged = t.acknowledged || err == nil
		t.takesKeyless = t.takesKeyless || err == nil && o.sent.Key == nil
		if err == nil && t.overtaken != nil {
			t.overtaken[o.sent.Partition] = max(t.overtaken[o.sent.Partition], o.number)
		}
		t.endFlight()
	}
	o.generation.records--
	s.retireLocked()
}

// retireLocked ends the wait for each generation that has no records left, oldest first.
func (s *sender) retireLocked() {
	for len(s.generations) > 1 && s.generations[0].records == 0 {
		close(s.generations[0].done)
		s.generations = s.generations[1:]
	}
}

// flush waits until done has returned for every record accepted so far.
func (s *sender) flush(ctx context.Context) error {
	s.mu.Lock()
	n := len(s.generations)
	if s.generations[n-1].records > 0 {
		s.generations = append(s.generations, &generation{done: make(chan struct{})})
		n++
	}
	if n == 1 {
		s.mu.Unlock()
		return nil
	}
	done := s.generations[n-2].done
	s.mu.Unlock()
	defer s.stopLinger()()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// unfinished counts the records that have no outcome yet.
func (s *sender) unfinished() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records
}

// stopAccepting makes send return false from now on.
func (s *sender) stopAccepting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// close closes the franz-go clients, which fail the remaining records on other goroutines.
func (s *sender) close() {
	s.main.Close()
	s.largeMu.Lock()
	closeLarge := s.closeLarge
	s.largeMu.Unlock()
	if closeLarge != nil {
		closeLarge()
	}
}
