package txnload

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/segment"
)

// dialect is the versions of the requests that a kind of client sends.
type dialect struct {
	name                          string
	keepsEpoch                    bool
	produce, offsetCommit, endTxn int16
}

var dialects = []dialect{
	{name: "librdkafka", keepsEpoch: true, produce: 10, offsetCommit: 3, endTxn: 1},
	{name: "kip890", produce: 12, offsetCommit: 5, endTxn: 5},
}

// identity is a transactional id, which its instances share.
type identity struct {
	dialect
	name    string
	timeout time.Duration
	// strays says that a request without a response may still raise the epoch, or begin a
	// transaction that then times out.
	strays atomic.Bool
}

// producer is one instance of a transactional producer.
type producer struct {
	*client
	*identity
	instance  checker.Instance
	id        int64
	epoch     int16
	sequences map[checker.Partition]int32
	// replaced says that a successor has begun to initialize.
	replaced atomic.Bool
}

// transaction is a producer's transaction.
type transaction struct {
	*producer
	number checker.TransactionID
	began  time.Time
	added  map[checker.Partition]bool
	// unsettled says that a batch or an offset commit of it may still arrive.
	unsettled bool
}

// newProducer initializes an instance, which fences all earlier ones. It returns nil if ctx ends
// first.
func (c *client) newProducer(ctx context.Context, of *identity) *producer {
	p := &producer{client: c, identity: of, id: -1, epoch: -1}
	if p.initialize(ctx) != nil {
		return nil
	}
	p.instance = c.history.Initialized(of.name)
	return p
}

// initialize gets the first epoch, or a higher one (KIP-360). That aborts what is open.
func (p *producer) initialize(ctx context.Context) error {
	req := &kmsg.InitProducerIDRequest{
		Version: 4, TransactionalID: &p.identity.name, TransactionTimeoutMillis: int32(p.timeout.Milliseconds()),
		ProducerID: p.id, ProducerEpoch: p.epoch,
	}
	err := rawclient.Retry(ctx, func() error {
		resp, err := p.Call(ctx, rawclient.CoordinatorOf(p.identity.name), req)
		if err == nil {
			r := resp.(*kmsg.InitProducerIDResponse)
			p.setEpoch(r.ProducerID, r.ProducerEpoch)
		}
		if rawclient.Is(err, rawclient.ErrNoResponse) {
			p.strays.Store(true)
		}
		return err
	})
	if err != nil && !rawclient.Retriable(err) && (p.id < 0 || !rawclient.Is(err, kerr.ProducerFenced)) {
		p.Unexpected(req, err)
	}
	return err
}

func (p *producer) setEpoch(id int64, epoch int16) {
	p.id, p.epoch, p.sequences = id, epoch, map[checker.Partition]int32{}
}

func (p *producer) begin() *transaction {
	return &transaction{producer: p, number: p.history.Begin(p.instance), began: time.Now(), added: map[checker.Partition]bool{}}
}

// disturbed reports whether anything but the transaction's timeout may have fenced the producer.
func (p *producer) disturbed() bool { return p.replaced.Load() || p.strays.Load() }

// check returns the error that has ended a request. It is a violation unless it is retriable, or
// says that the producer is fenced and there is a reason for that.
func (t *transaction) check(req kmsg.Request, err error) error {
	fenced := rawclient.Is(err, kerr.ProducerFenced, kerr.InvalidProducerEpoch)
	if key := kmsg.Key(req.Key()); key == kmsg.Produce || key == kmsg.TxnOffsetCommit {
		fenced = fenced || rawclient.Is(err, kerr.InvalidTxnState, kerr.TransactionAbortable)
	}
	switch age := time.Since(t.began); {
	case err == nil || rawclient.Retriable(err):
	case !fenced:
		t.Unexpected(req, fmt.Errorf("transaction %d of %s: %w", t.number, t.identity.name, err))
	case !t.disturbed() && age < t.timeout*9/10:
		t.Unexpected(req, fmt.Errorf("nothing has fenced transaction %d of %s, which is %v old: %w", t.number, t.identity.name, age, err))
	}
	return err
}

// request retries a request of the open transaction for as long as that can live.
func (t *transaction) request(ctx context.Context, to rawclient.Route, req kmsg.Request) (resp kmsg.Response, err error) {
	retrying, cancel := context.WithDeadline(ctx, t.began.Add(t.timeout))
	defer cancel()
	err = rawclient.Retry(retrying, func() error {
		resp, err = t.Call(ctx, to, req)
		switch key := kmsg.Key(req.Key()); {
		case !t.keepsEpoch || !rawclient.Is(err, rawclient.ErrNoResponse, kerr.RequestTimedOut, kerr.CoordinatorNotAvailable, kerr.NotCoordinator):
		case key == kmsg.TxnOffsetCommit:
			t.unsettled = true
		case key != kmsg.Produce && rawclient.Is(err, rawclient.ErrNoResponse):
			t.strays.Store(true)
		}
		return err
	})
	return resp, err
}

// add adds a partition to the transaction, unless Produce does.
func (t *transaction) add(ctx context.Context, p checker.Partition) error {
	if !t.keepsEpoch || t.added[p] {
		return nil
	}
	req := &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: t.identity.name, ProducerID: t.id, ProducerEpoch: t.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.Topic, Partitions: []int32{p.Number}}},
	}
	_, err := t.request(ctx, rawclient.CoordinatorOf(t.identity.name), req)
	t.added[p] = err == nil
	return t.check(req, err)
}

// batch returns the request for records of one partition, and their ids.
func (t *transaction) batch(writes ...checker.Write) (*kmsg.ProduceRequest, []checker.RecordID) {
	var ids []checker.RecordID
	var records []segment.Record
	for _, w := range writes {
		id := t.history.Write(t.number, w)
		r := segment.Record{Timestamp: time.Now().UnixMilli(), Value: strconv.AppendInt(nil, int64(id), 10)}
		if w.Key != "" {
			r.Key = []byte(w.Key)
		}
		ids, records = append(ids, id), append(records, r)
	}
	p := writes[0].Partition
	batch := segment.Build(records, segment.BuildOptions{
		Transactional: true, Producer: &segment.Producer{ID: t.id, Epoch: t.epoch, Sequence: t.sequences[p]},
	})
	t.sequences[p] += int32(len(records))
	return &kmsg.ProduceRequest{
		Version: t.dialect.produce, TransactionID: &t.identity.name, Acks: -1, TimeoutMillis: int32(t.config.Patience.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: p.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.Number, Records: batch}}}},
	}, ids
}

// write produces records of one partition as one batch.
func (t *transaction) write(ctx context.Context, writes ...checker.Write) error {
	p := writes[0].Partition
	if err := t.add(ctx, p); err != nil {
		return err
	}
	req, ids := t.batch(writes...)
	resp, err := t.request(ctx, rawclient.LeaderOf(p), req)
	if err != nil {
		return t.check(req, err)
	}
	for i, id := range ids {
		t.history.Acknowledged(id, resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset+int64(i))
	}
	return nil
}

// commitOffset adds the group's offset for an input partition to the transaction.
func (t *transaction) commitOffset(ctx context.Context, member string, memberEpoch, partition int32, offset int64) error {
	if t.keepsEpoch {
		add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: t.identity.name, ProducerID: t.id, ProducerEpoch: t.epoch, Group: Group}
		if _, err := t.request(ctx, rawclient.CoordinatorOf(t.identity.name), add); err != nil {
			return t.check(add, err)
		}
	}
	req := &kmsg.TxnOffsetCommitRequest{
		Version: t.offsetCommit, TransactionalID: t.identity.name, ProducerID: t.id, ProducerEpoch: t.epoch,
		Group: Group, MemberID: member, Generation: memberEpoch,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: InputTopic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: -1}},
		}},
	}
	_, err := t.request(ctx, groupCoordinator, req)
	if memberFenced(err) {
		return err
	}
	return t.check(req, err)
}

// memberFenced reports whether the group has rejected an offset commit because of its member.
func memberFenced(err error) bool {
	return rawclient.Is(err, kerr.UnknownMemberID, kerr.IllegalGeneration)
}

func (t *transaction) endRequest(commit bool) *kmsg.EndTxnRequest {
	return &kmsg.EndTxnRequest{Version: t.endTxn, TransactionalID: t.identity.name, ProducerID: t.id, ProducerEpoch: t.epoch, Commit: commit}
}

// end sends EndTxn until it has a definite response, or now and then gives up. unknown says that
// an attempt may have taken effect without the producer being told.
func (t *transaction) end(ctx context.Context, commit bool) (unknown bool, err error) {
	retrying, giveUp := context.WithCancel(ctx)
	defer giveUp()
	req := t.endRequest(commit)
	err = rawclient.Retry(retrying, func() error {
		resp, err := t.Call(ctx, rawclient.CoordinatorOf(t.identity.name), req)
		if r, _ := resp.(*kmsg.EndTxnResponse); err == nil && !t.keepsEpoch {
			t.setEpoch(r.ProducerID, r.ProducerEpoch)
		}
		if rawclient.Is(err, rawclient.ErrNoResponse, kerr.CoordinatorNotAvailable, kerr.NotCoordinator) {
			if unknown = true; t.OneIn(4) {
				giveUp()
			}
		}
		if rawclient.Is(err, kerr.RequestTimedOut) { // librdkafka would take it for a failed commit
			t.Unexpected(req, err)
		}
		return err
	})
	return unknown, t.check(req, err)
}

// commit commits the transaction, and records its outcome.
func (t *transaction) commit(ctx context.Context) error {
	t.history.Committing(t.number)
	unknown, err := t.end(ctx, true)
	switch {
	case err == nil:
		t.history.Ended(t.number, checker.Committed)
		t.announce(t.Node(rawclient.CoordinatorOf(t.identity.name)))
	case unknown && (rawclient.Retriable(err) || t.disturbed()):
		t.history.Ended(t.number, checker.Unknown)
	default:
		t.history.Ended(t.number, checker.Rejected)
	}
	return err
}

// abort aborts the transaction, and records that.
func (t *transaction) abort(ctx context.Context) error {
	t.history.Ended(t.number, checker.Aborted)
	_, err := t.end(ctx, false)
	return err
}
