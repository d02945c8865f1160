package queueload

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	fetchBytes = 1 << 20
	// One record in poisonOneIn is released by every worker.
	poisonOneIn = 25
	// One response in moveOneIn gets each of the unusual treatments.
	moveOneIn = 25
	// lastEpoch leaves a group, or closes a share session.
	lastEpoch = -1
)

type ackBatch = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

// worker is a member of the group that fetches one partition.
type worker struct {
	*Load
	*rawclient.Client
	partition *partition
	// steady says that it neither stalls nor gives up a session, so that the partition moves on.
	steady bool

	beats       *rawclient.Client // so that a failed heartbeat leaves the session's connection open
	member      string
	memberEpoch int32
	nextBeat    time.Time
	topic       [16]byte
	// strays says that a request without a response may still act on the member's locks.
	strays bool
	former []string // its earlier ids that may still be members
}

func (l *Load) startWorker(ctx context.Context, p *partition, steady bool) {
	w := &worker{Load: l, Client: l.cluster.NewClient(), beats: l.cluster.NewClient(), partition: p, steady: steady}
	l.running.Go(func() { w.run(ctx) })
}

func (w *worker) run(ctx context.Context) {
	defer w.beats.Disconnect()
	for w.rename(); w.Pause(ctx, w.config.Pause); w.Disconnect() {
		if w.strays {
			w.former = append(w.former, w.member)
			w.rename()
		}
		if w.stayMember(ctx); w.topic == [16]byte{} {
			continue
		}
		if term, err := w.Term(ctx, w.partition.Partition); err == nil {
			(&session{worker: w, term: term}).run(ctx)
		}
	}
}

// rename makes the worker a new member.
func (w *worker) rename() {
	w.member, w.memberEpoch, w.nextBeat, w.strays = fmt.Sprint("worker", w.members.Add(1)), 0, time.Time{}, false
}

// stayMember sends a heartbeat if one is due. Like a real client, a worker goes on if that fails.
func (w *worker) stayMember(ctx context.Context) {
	if time.Now().After(w.nextBeat) {
		if w.heartbeat(ctx); w.memberEpoch > 0 {
			w.leaveFormer(ctx)
		}
	}
}

// leaveFormer takes the worker's earlier ids out of the group. They would otherwise fill it: every new
// coordinator starts their sessions anew, and under faults none lasts until they time out.
func (w *worker) leaveFormer(ctx context.Context) {
	for ; len(w.former) > 0; w.former = w.former[1:] {
		req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: Group, MemberID: w.former[0], MemberEpoch: lastEpoch}
		if _, err := w.beats.Call(ctx, coordinator, req); !rawclient.Is(err, kerr.UnknownMemberID) && !succeeded(w.beats, req, err) {
			return
		}
	}
}

func (w *worker) heartbeat(ctx context.Context) {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: Group, MemberID: w.member, MemberEpoch: w.memberEpoch, SubscribedTopicNames: []string{JobTopic}}
	resp, err := w.beats.Call(ctx, coordinator, req)
	if !succeeded(w.beats, req, err, kerr.UnknownMemberID, kerr.FencedMemberEpoch) {
		w.memberEpoch, w.nextBeat = 0, time.Now().Add(w.config.Patience/4)
		return
	}
	r := resp.(*kmsg.ShareGroupHeartbeatResponse)
	w.memberEpoch, w.nextBeat = r.MemberEpoch, time.Now().Add(time.Duration(r.HeartbeatIntervalMillis)*time.Millisecond)
	if r.Assignment != nil && len(r.Assignment.TopicPartitions) > 0 {
		w.topic = r.Assignment.TopicPartitions[0].TopicID
	}
}

// session is a share session. Those of its methods that send a request report whether it goes on.
type session struct {
	*worker
	epoch int32
	term  int32

	tasks   []checker.Task // that it holds, by offset
	held    checker.Span   // the time for which it surely had them
	expires time.Time      // no lock of them times out before this
}

func (s *session) run(ctx context.Context) {
	defer func() { s.letGo(len(s.tasks)) }()
	for alive := true; alive; {
		if s.stayMember(ctx); len(s.tasks) == 0 {
			alive = s.Pause(ctx, s.config.Pause/10) && s.fetch(ctx, nil)
		} else {
			alive = s.Pause(ctx, s.config.Pause) && s.misbehave(ctx) && s.settle(ctx)
		}
	}
}

// misbehave now and then does something else with the tasks than to settle them in time.
func (s *session) misbehave(ctx context.Context) bool {
	if s.steady {
		return true
	}
	switch s.Rand.IntN(moveOneIn) {
	case 0: // disconnect
		return false
	case 1: // close the session, with some tasks unfinished
		s.epoch = lastEpoch
		s.acknowledge(ctx, s.decide(1))
		return false
	case 2: // stall, and acknowledge what may be another worker's by then
		return timeutil.Sleep(ctx, s.config.Lock) && s.Pause(ctx, 2*backoff)
	case 3: // work for longer than one lock lasts
		renewals, stint := slices.Repeat([]checker.Ack{checker.Renew}, len(s.tasks)), s.config.Lock*7/10
		return timeutil.Sleep(ctx, stint) && s.acknowledge(ctx, renewals) && timeutil.Sleep(ctx, stint)
	}
	return true
}

// settle acknowledges all tasks with the next fetch, or some without one.
func (s *session) settle(ctx context.Context) bool {
	if s.OneIn(3) {
		return s.acknowledge(ctx, s.decide(1+s.Rand.IntN(len(s.tasks))))
	}
	return s.fetch(ctx, s.decide(len(s.tasks)))
}

// decide returns the outcomes of the first n tasks.
func (s *session) decide(n int) (acks []checker.Ack) {
	for _, t := range s.tasks[:n] {
		ack := checker.Accept
		if t.Record%poisonOneIn == 0 || s.OneIn(8) {
			ack = checker.Release
		} else if s.OneIn(16) {
			ack = checker.Reject
		}
		acks = append(acks, ack)
	}
	return acks
}

// announce tells the history of acknowledgments for the first tasks, and encodes them.
func (s *session) announce(acks []checker.Ack) (batches []ackBatch) {
	for i, ack := range acks {
		t := s.tasks[i]
		if s.history.Acknowledging(t, ack); i == 0 || s.tasks[i-1].Offset+1 != t.Offset {
			batches = append(batches, ackBatch{FirstOffset: t.Offset})
		}
		b := &batches[len(batches)-1]
		b.LastOffset, b.AcknowledgeTypes = t.Offset, append(b.AcknowledgeTypes, int8(ack))
	}
	return batches
}

// send sends the session's next request.
func (s *session) send(ctx context.Context, req kmsg.Request) (_ kmsg.Response, request checker.Span, ok bool) {
	request.From = time.Now()
	resp, err := s.Call(ctx, rawclient.LeaderOf(s.partition.Partition), req)
	request.To, s.epoch, s.strays = time.Now(), s.epoch+1, rawclient.Is(err, rawclient.ErrNoResponse)
	if !succeeded(s.Client, req, err) {
		return nil, request, false
	}
	if s.held.To = request.From; s.expires.Before(request.From) {
		s.held.To = s.expires
	}
	return resp, request, true
}

// conclude takes the outcome of acknowledgments. After a failure the worker gives those tasks up.
func (s *session) conclude(req kmsg.Request, acks []checker.Ack, code int16, request checker.Span) {
	confirmed := succeeded(s.Client, req, kerr.ErrorForCode(code), kerr.InvalidRecordState)
	for i := 0; confirmed && i < len(acks); i++ {
		if s.history.Confirmed(s.tasks[i], acks[i], request); acks[i] == checker.Accept {
			s.partition.accepts.Add(1)
		}
	}
	if !slices.Contains(acks, checker.Renew) {
		s.letGo(len(acks))
	} else if confirmed {
		s.expires = request.From.Add(s.config.Lock)
	}
}

// letGo drops the first n tasks.
func (s *session) letGo(n int) {
	for _, t := range s.tasks[:n] {
		s.history.Held(t.Position, checker.Hold{Span: s.held, Worker: s.member, Term: s.term})
	}
	s.tasks = s.tasks[n:]
}

func (s *session) acknowledge(ctx context.Context, acks []checker.Ack) bool {
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: s.partition.Number}
	for _, b := range s.announce(acks) {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(b))
	}
	req := &kmsg.ShareAcknowledgeRequest{
		Version: 2, GroupID: new(Group), MemberID: &s.member, ShareSessionEpoch: s.epoch, IsRenewAck: acks[0] == checker.Renew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}},
	}
	resp, request, ok := s.send(ctx, req)
	if ok {
		s.conclude(req, acks, resp.(*kmsg.ShareAcknowledgeResponse).Topics[0].Partitions[0].ErrorCode, request)
	}
	return ok
}

// fetch acknowledges all tasks, and acquires new ones.
func (s *session) fetch(ctx context.Context, acks []checker.Ack) bool {
	records := 1 + s.Rand.Int32N(maxFetch)
	req := &kmsg.ShareFetchRequest{
		Version: int16(1 + s.Rand.IntN(2)), GroupID: new(Group), MemberID: &s.member, ShareSessionEpoch: s.epoch,
		MaxWaitMillis: int32(2 * s.config.Pause.Milliseconds()), MinBytes: 1, MaxBytes: fetchBytes,
		MaxRecords: records, BatchSize: records, ShareAcquireMode: 1, // exact, which version 1 cannot ask for
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{
			Partition: s.partition.Number, AcknowledgementBatches: s.announce(acks),
		}}}},
	}
	resp, request, ok := s.send(ctx, req)
	if !ok {
		return false
	}
	got := &resp.(*kmsg.ShareFetchResponse).Topics[0].Partitions[0]
	if s.conclude(req, acks, got.AcknowledgeErrorCode, request); len(got.AcquiredRecords) == 0 {
		return true
	}
	if err := s.take(got, request); err != nil {
		s.Unexpected(req, fmt.Errorf("%s: %w", s.partition.Partition, err))
		return false
	}
	term, err := s.Term(ctx, s.partition.Partition)
	return err == nil && term == s.term
}

// take makes the acquired records the session's tasks.
func (s *session) take(got *kmsg.ShareFetchResponseTopicPartition, request checker.Span) error {
	records, err := rawclient.Decode(got.Records)
	if err != nil {
		return err
	}
	s.held, s.expires = checker.Span{From: request.To}, request.From.Add(s.config.Lock)
	for _, acquired := range got.AcquiredRecords {
		for offset := acquired.FirstOffset; offset <= acquired.LastOffset; offset++ {
			i := slices.IndexFunc(records, func(r *kgo.Record) bool { return r.Offset == offset })
			if i < 0 {
				return fmt.Errorf("offset %d is acquired, but missing or out of order in the batches", offset)
			}
			t := checker.Task{Position: s.partition.at(offset), Record: checker.RecordID(number(records[i].Value)), Deliveries: acquired.DeliveryCount}
			s.history.Delivered(t, request)
			s.tasks, records = append(s.tasks, t), records[i+1:]
		}
	}
	return nil
}
