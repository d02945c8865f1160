package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/internal/share"
	"github.com/millrace/millrace/internal/ops"
)

// Concurrency runs the handler of [Client.RunQueue] on up to this many records at once; default 1.
func Concurrency(n int) RunOption {
	return runOption("Concurrency", n, func(c *runConfig) { c.workers = n })
}

// StopAfter ends [Client.RunQueue] after n calls of the handler. No further record is fetched.
func StopAfter(n int64) RunOption {
	return runOption("StopAfter", n, func(c *runConfig) { c.stopAfter = n })
}

// UntilEmpty ends [Client.RunQueue] when it has nothing to do and no record is waiting. It waits for
// the retries of the default backoff, but not for those of a backoff that was set for the queue, nor
// for records in flight at other workers. A delay of [RetryAfter] counts as the queue's backoff does.
//
// A queue that reads only committed records ends at an open transaction.
func UntilEmpty() RunOption { return runOption("UntilEmpty", true, func(*runConfig) {}) }

// Unhandled marks an error of a handler as the worker's fault and not the record's, such as a missing
// program. [Client.RunQueue] then starts no further handler, gives back this record and those that it
// has fetched, lets the running handlers finish, and returns the error. Millrace counts no delivery
// for those records. To [Client.Run] it is an error like any other.
//
// The result wraps err; for nil it is nil.
func Unhandled(err error) error {
	if err == nil {
		return nil
	}
	return unhandledError{err}
}

type unhandledError struct{ error }

func (e unhandledError) Unwrap() error { return e.error }

// RunQueue is a worker of a queue, which is a share group (KIP-932): it calls the handler for
// records of the [Topics] until ctx ends. Any number of workers with the same [Group] share the
// records, also those of one partition. Each is handled at least once, in no particular order.
//
// When the handler returns nil, the record is accepted. After an error or a panic it is released,
// and delivered again after the queue's backoff or [RetryAfter]; [Attempt] counts deliveries. After a
// [Permanent] error, or at the delivery limit, it is dead: it goes to the queue's dead-letter topic,
// and without one is only counted. See [Admin.ConfigureQueue]. Its dead letter has the first 1,024
// bytes of the error in [HeaderErrorMessage]. A handler that cannot work at all returns [Unhandled].
//
// What the handler sends with its context and without waiting, as by [TypedTopic.SendAsync], is
// waited for before the record is accepted. If a send without a callback fails, so does the attempt.
//
// A record's lock is renewed until its handler returns, or has ignored [HandlerTimeout]. If it is lost
// all the same, as when the partition gets a new leader, the handler's context ends and the record is
// delivered again.
//
// A new queue begins with the oldest record, unless its group has share.auto.offset.reset. It
// has safe defaults: it reads only committed records, retries one for 17 minutes, and keeps dead
// ones in the topic dlq.GROUP. A queue that exists keeps its settings.
// With Kafka it has Kafka's defaults, and begins after the newest record.
//
// When ctx ends, RunQueue handles the records that it has fetched, for at most [DrainTimeout], and
// returns nil once they are acknowledged. It fails if a handler is still running then. With
// [StopAfter] or [UntilEmpty] it returns ctx's cause in place of nil.
//
// It also takes [Concurrency], [HandlerTimeout], [DrainTimeout], [MaxBufferedBytes], [Use], [ControlledBy]
// and [SubscribeKgo]. The error matches [ErrGroupType] for a consumer group, and [errors.ErrUnsupported]
// if the cluster has no queues. Outages and a closed client are treated as by [Client.Run].
//
// A worker fetches ahead what its handlers have lately finished in 100 ms, at most 1,000 records,
// and gives back those that have waited for 30 s. Millrace counts no delivery for them, unlike
// Kafka; a handler that is cut short counts as a failure. Records that wait stay compressed but for
// one batch, and the worker fetches no more while they take MaxBufferedBytes. Those of running
// handlers do not count.
//
// RunQueue returns an error if one of its topics is deleted, even if it is created again.
func (c *Client) RunQueue(ctx context.Context, handler Handler, options ...RunOption) error {
	cfg, faults := newQueueConfig(handler != nil, options)
	return cfg.control.serve("run queue", func() error {
		if faults != nil {
			return fmt.Errorf("run queue: %w", faults)
		}
		return c.runQueue(ctx, cfg, handler)
	})
}

func (c *Client) runQueue(ctx context.Context, cfg runConfig, handler Handler) (err error) {
	for _, mistake := range cfg.mistakes() {
		c.warner.warn(mistake, "topics", cfg.topics, "group", cfg.group)
	}
	for _, wrap := range slices.Backward(cfg.use) {
		handler = wrap(handler)
	}
	q := queue{handling: handling{runner: &runner{client: c, config: cfg,
		handler: func(ctx context.Context, records []*Record) error { return handler(ctx, records[0]) }}}}
	cfg.control.ask(c.startingStatus)
	err = c.awaitBrokers(ctx, "RunQueue", func() error { return q.prepare(ctx) })
	if err == nil {
		err = q.run(ctx)
	} else if errors.Is(ctx.Err(), context.Canceled) {
		err = nil
	}
	if cfg.has("StopAfter") || cfg.has("UntilEmpty") {
		err = cmp.Or(err, context.Cause(ctx))
	}
	if err != nil {
		return fmt.Errorf("run queue: %w", c.explainSubscribe(ctx, err, &cfg.subscribeConfig))
	}
	return nil
}

// queueOptions are those that only RunQueue takes.
var queueOptions = []string{"Concurrency", "StopAfter", "UntilEmpty"}

func newQueueConfig(hasHandler bool, options []RunOption) (runConfig, error) {
	c := applyRunOptions(false, options)
	faults := slices.Concat(c.subscribeConfig.faults(), c.badValues())
	faults.addIf(!hasHandler, "the handler is nil")
	faults.addIf(c.group == "", "the queue has no name: use Group")
	faults.addIf(c.has("StopAfter") && c.stopAfter < 1, "StopAfter(%d) is less than 1", c.stopAfter)
	for _, name := range slices.Sorted(maps.Keys(c.given)) {
		instead := "use Run"
		switch name {
		case "Group", "DrainTimeout", "HandlerTimeout", "MaxBufferedBytes", "Use", "ControlledBy":
			continue
		case "ByKey", "ByPartition":
			instead = "a queue has no order; use Concurrency"
		case "Retry", "RetryTopics", "DeadLetter":
			instead = "the brokers do that; use Admin.ConfigureQueue"
		case "From":
			instead = "set the group's share.auto.offset.reset, or use Admin.Seek"
		case "Until":
			instead = "use UntilEmpty"
		case "ReadUncommitted":
			instead = "the group's share.isolation.level decides"
		}
		faults.addIf(!slices.Contains(queueOptions, name), "%s cannot be used with RunQueue: %s", name, instead)
	}
	return c, errors.Join(faults...)
}

// queue is one call of RunQueue.
type queue struct {
	handling
	begun  kadm.TopicDetails
	missed int64 // at the last warnOfMissed
	abort  context.CancelCauseFunc
	stuck  atomic.Int64 // handlers that have outlasted HandlerTimeout, and still run

	heartbeats heartbeats
}

func (q *queue) prepare(ctx context.Context) error {
	if transactionOf(ctx) != nil { // the handlers' contexts would inherit it
		return errors.New("the context is part of a transaction; call RunQueue outside of it")
	}
	a := q.client.Admin()
	if err := a.checkQueue(ctx, q.config.group); err != nil {
		return err
	}
	_, err := retry(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, q.begin(ctx, a) })
	return err
}

// begin returns nil once the group has a start offset in every partition, and asks for those that
// it lacks. A fetch of no records without a session sets them, by the rule that RunQueue promises.
// Unlike AlterShareGroupOffsets it cannot undo the progress of another worker, works while the group
// has members, and needs no permission to read the group's configuration.
func (q *queue) begin(ctx context.Context, a *Admin) error {
	topics, err := describeTopics(ctx, a.kadm, q.config.topics)
	if err != nil {
		return err
	}
	starts, err := a.queueStarts(ctx, q.config.group)
	if errors.Is(err, kerr.GroupAuthorizationFailed) { // the broker names Describe, which would not be enough
		return Typed(kerr.GroupAuthorizationFailed)
	} else if err != nil {
		return err
	}
	var pending error
	q.begun = topics
	for _, t := range topics {
		byLeader := map[int32][]kmsg.ShareFetchRequestTopicPartition{}
		for number, p := range t.Partitions {
			if _, begun := starts[t.Topic][number]; !begun {
				byLeader[p.Leader] = append(byLeader[p.Leader], kmsg.ShareFetchRequestTopicPartition{Partition: number})
				pending = fmt.Errorf("the queue has no start offset yet: %w", convert(kerr.LeaderNotAvailable, t.Topic, number))
			}
		}
		delete(byLeader, -1)
		for leader, partitions := range byLeader {
			request := ops.QueueStartRequest(q.config.group, kmsg.ShareFetchRequestTopic{TopicID: t.ID, Partitions: partitions})
			response, err := askBroker[*kmsg.ShareFetchResponse](ctx, a, leader, request)
			if err != nil {
				return err
			}
			if response.ErrorCode == kerr.ShareSessionNotFound.Code { // Kafka does not know the tag
				q.client.warner.warn("with Kafka a new queue skips the records that exist, unless its group has share.auto.offset.reset=earliest",
					"topic", t.Topic, "group", q.config.group)
				return nil
			}
			err = responseError(response.ErrorCode, response.ErrorMessage, "")
			for _, topic := range response.Topics {
				for _, p := range topic.Partitions {
					err = cmp.Or(err, responseError(p.ErrorCode, p.ErrorMessage, t.Topic))
				}
			}
			if err != nil {
				return err
			}
		}
	}
	return pending
}

func (q *queue) run(ctx context.Context) error {
	c, cfg := q.client, &q.config
	if !c.registerQueue() {
		return ErrClosed
	}
	defer c.queues.Done()
	hooks := []kgo.Opt{kgo.WithHooks(&q.contact)}
	own, err := c.dialer.newClient(slices.Concat(c.config.base(), hooks, c.config.extra, cfg.extra)...)
	if err != nil {
		return err
	}
	defer own.Close()
	var watching sync.WaitGroup
	defer watching.Wait()
	aborted, abort := context.WithCancelCause(c.closing)
	defer abort(nil)
	q.abort = abort
	if c.config.secure() {
		watching.Go(func() { c.watchLockout(aborted, func(rejected *SecurityError) { abort(rejected) }) })
	}
	q.warnOfMissed(ctx)
	watching.Go(func() {
		for {
			select {
			case <-aborted.Done():
				return
			case <-time.After(missedEvery):
				q.warnOfMissed(aborted)
			}
		}
	})
	worker := share.Config{
		Client: own, Group: cfg.group, Topics: cfg.topics, Handlers: cfg.workers, Limit: cfg.stopAfter,
		MaxBytes: cfg.maxBytes, DrainTimeout: cfg.drainTimeout, Handle: q.deliver, Error: responseError, Warn: q.warn,
		Heartbeat: q.heartbeats.note, Paused: cfg.control.isPaused,
		Describe: func(ctx context.Context) (kadm.TopicDetails, error) {
			return q.describe(ctx, kadm.NewClient(own))
		},
		Final: func(err error) bool {
			return errors.Is(err, errRecreated) || errors.As(Typed(err), new(*KafkaError)) && !Retryable(Typed(err))
		},
	}
	if cfg.has("UntilEmpty") {
		worker.Empty = q.empty
	}
	cfg.control.ask(q.status)
	err = share.Run(ctx, aborted, worker)
	return cmp.Or(context.Cause(aborted), Typed(err))
}

// describe fails for a topic that was deleted, also if its name is in use again. A session would
// begin the new one at its end, and skip records.
func (q *queue) describe(ctx context.Context, cluster *kadm.Client) (kadm.TopicDetails, error) {
	topics, err := describeTopics(ctx, cluster, q.config.topics)
	for name, t := range topics {
		if t.ID != q.begun[name].ID {
			return nil, fmt.Errorf("topic %q %w", name, errRecreated)
		}
	}
	return topics, err
}

var errRecreated = errors.New("was deleted and created again; start the worker again to read the new one")

// missedEvery is how often a worker asks whether retention has passed its queue.
const missedEvery = 5 * time.Minute

func (q *queue) warnOfMissed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // a hung broker must not prevent the start
	defer cancel()
	lags, err := q.client.Admin().LagInRecords(ctx, q.config.group)
	if err != nil || lags[0].Err != nil {
		return
	}
	missed := lags[0].Queue.Missed
	if missed > q.missed {
		q.warn("records were deleted before the queue had finished them", fmt.Errorf("it has missed up to %d; raise the topic's retention", missed))
	}
	q.missed = missed
}

func (q *queue) warn(message string, err error) {
	q.client.warner.warnRarely(message, "group", q.config.group, "err", err)
}

// kafkaDeliveryLimit is the default of a cluster that does not tell a queue's policy.
const kafkaDeliveryLimit = 5

// deliver makes one attempt at a record, and logs a failure.
func (q *queue) deliver(ctx context.Context, job share.Job) share.Result {
	delivery, policy := job.Delivery, job.Policy
	read := *job.Record // the handler may set its fields
	cutShort := func() bool { return ctx.Err() != nil || q.client.isClosed() }
	warnDead := func(message string, err error) {
		if policy.DeadLetters {
			message += "; it goes to the dead-letter topic"
		} else if policy.DeliveryLimit > 0 {
			message += "; it is given up, since the queue has no dead-letter topic"
		}
		q.warnFailure(message, &read, err, "delivery", delivery, "hint", "see: millrace doctor")
	}

	err := q.attemptWithCodec(ctx, job)
	switch {
	case err == nil:
		return share.Result{Outcome: kgo.AckAccept}
	case errors.Is(err, errPaused):
		return share.Result{Outcome: share.Unhandled}
	case errors.Is(err, errStuck): // it was logged when the time was over
	case errors.As(err, new(unhandledError)):
		return share.Result{Outcome: share.Unhandled, Stop: err}
	case IsPermanent(err) && !cutShort():
		warnDead("the handler failed for good, and the record is rejected", err)
		return share.Result{Outcome: kgo.AckReject, Err: err}
	case policy.DeliveryLimit > 0 && delivery >= policy.DeliveryLimit:
		warnDead("the handler failed at the last delivery, and the record is dead", err)
	case cutShort(): // probably not the record's fault
	case policy.DeliveryLimit == 0 && delivery >= kafkaDeliveryLimit:
		warnDead("the handler failed, and the record is dead unless share.delivery.count.limit was raised", err)
	default:
		q.warnFailure("the handler failed, and the record is released", &read, err, "delivery", delivery)
	}
	return share.Result{Outcome: kgo.AckRelease, Err: err, Delay: retryDelay(err)}
}

// empty reports whether it is known that no record of the topics is waiting, or if asked in
// flight or delayed.
func (q *queue) empty(ctx context.Context, inFlight, delayed bool) bool {
	lags, err := q.client.Admin().LagInRecords(ctx, q.config.group)
	if err == nil {
		err = lags[0].Err
	}
	if err != nil {
		if ctx.Err() == nil {
			q.warn("it is not known whether the queue is empty; the worker keeps asking", err)
		}
		return false
	}
	for _, p := range lags[0].Partitions {
		if (p.Queue.Waiting != 0 || inFlight && p.Queue.InFlight > 0 || delayed && p.Queue.Delayed > 0) && slices.Contains(q.config.topics, p.Topic) {
			if p.Queue.Problem != "" {
				q.warn("the queue is held up", errors.New(p.Queue.Problem))
			}
			return false
		}
	}
	return true
}
