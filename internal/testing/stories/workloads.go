package stories

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/keyedload"
	"github.com/millrace/millrace/internal/testing/durability/queueload"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

const (
	// loadPatience is how long a client of a load waits for a response.
	loadPatience = 3 * time.Second
	// longestTransaction is the longest time-out of a transaction.
	longestTransaction = 8 * time.Second
	// queueLock is how long a worker may hold a record. It is so short that locks time out during most faults.
	queueLock = time.Second

	// The load of records has so many idempotent producers, each of which sends so many records for each pause.
	recordProducers = 4
	recordsPerPause = 12
	recordBytes     = 120
	// largestBatch is its topic's max.message.bytes, which the load exceeds at times.
	largestBatch = 64 * story.KiB
)

// moves has the move of each word in a story.
var moves = map[string]txnload.Move{
	"abandon": txnload.Abandon, "successor": txnload.Successor, "race": txnload.Race, "late-end": txnload.LateEnd,
	"late-batch": txnload.LateBatch, "deadline": txnload.Deadline, "zombie": txnload.ZombieFenced,
}

// settingsOfLoads returns what the brokers need for the loads of a story.
func settingsOfLoads(text story.Story) map[string]string {
	needed := map[string]string{}
	for _, step := range text {
		switch step.Kind {
		case story.StartArchiveCheck:
			maps.Copy(needed, archiveSettings)
		case story.StartQueue:
			needed[queueload.MinLockKey] = milliseconds(queueLock)
		case story.StartTransactions, story.StartFavoring, story.StartKeys:
			// Their topics are then compacted within the story.
			needed["log.cleaner.backoff.ms"] = "1000"
			needed["millrace.cleaner.horizon.interval.ms"] = "1000"
		}
	}
	return needed
}

// createTopicsOfLoad has a load create its topics, with three replicas if the cluster has as many brokers.
func (p *player) createTopicsOfLoad(ctx context.Context, create func(context.Context, *kadm.Client, int16) error) error {
	client, err := p.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()

	replicas := min(3, len(ask(p, (*world).serving)))
	return create(ctx, kadm.NewClient(client), int16(replicas))
}

// A recordLoad is the load of package durability.
type recordLoad struct {
	*durability.Load
	crowd *durability.Crowd
}

func (p *player) startRecords(ctx context.Context, step story.Step, faults *durability.Faults) (load, error) {
	_, err := p.run(ctx, commandTimeout, "topic", "alter", step.Topic, "-y", "--set", "max.message.bytes="+strconv.Itoa(largestBatch))
	if err != nil {
		return nil, err
	}

	// The batches that are too large must not meet a leader that has yet to learn of the limit.
	err = sleep(ctx, watchInterval)
	if err != nil {
		return nil, err
	}

	target := durability.Target{
		Seeds: p.bootstrap(), Dial: p.optionsOfRecords(),
		Topic: step.Topic, Partitions: int32(p.partitions[step.Topic]), ValueBytes: recordBytes, MaxMessageBytes: largestBatch,
		Rate: max(1, int(recordsPerPause*time.Second/step.Duration)), Pause: step.Duration,
		CommitInterval: max(100*time.Millisecond, 2*step.Duration), BothProtocols: true,
	}
	l := &recordLoad{Load: durability.NewLoad(target, durability.NewLedger(rand.Uint32(), faults), faults)}

	l.crowd, err = l.Crowd("load-"+step.Topic, recordProducers)
	if err == nil {
		err = errors.Join(l.await(ctx), l.awaitReaders(ctx))
	}
	if err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

func (l *recordLoad) await(ctx context.Context) error {
	_, quiet := l.Gaps().WaitResumed(ctx, time.Now())
	if len(quiet) > 0 {
		return fmt.Errorf("the partitions %v acknowledge nothing", quiet)
	}
	return nil
}

// awaitReaders waits until each reader has had a record of each partition. A reader from the end may need a
// second to find that end, and would get nothing of a story that is over by then.
func (l *recordLoad) awaitReaders(ctx context.Context) error {
	for _, reader := range l.crowd.Readers {
		_, quiet := reader.Given.WaitResumed(ctx, time.Time{})
		if len(quiet) > 0 {
			return fmt.Errorf("a reader gets no record of the partitions %v", quiet)
		}
	}
	return nil
}

func (l *recordLoad) finish(ctx context.Context) error {
	// The producers retry until they are closed.
	defer context.AfterFunc(ctx, l.Close)()
	l.StopProducers()

	ends, err := l.Ends(ctx)
	if err != nil {
		return err
	}

	l.WaitRead(ctx, ends, l.crowd.Readers, l.crowd.Group)
	return nil
}

// String sums up the outcomes.
func (l *recordLoad) String() string {
	c := l.Ledger().Counts()
	return fmt.Sprintf("%d acknowledged, %d refused, %d unknown; the longest gap is %v",
		c.Acknowledged, c.Refused, c.Unknown, l.Gaps().Longest().Round(time.Millisecond))
}

// A transactionLoad is the load of package txnload.
type transactionLoad struct{ *txnload.Load }

func (p *player) startTransactions(ctx context.Context, step story.Step, faults *durability.Faults) (load, error) {
	config := txnload.Config{
		Seeds: p.bootstrap(), Dial: p.dialForLoad, Seed: rand.Uint64(), Partitions: 3, Writers: 2,
		Pause: step.Duration, Patience: loadPatience, Timeout: longestTransaction, Favor: moves[step.Move],
	}

	err := p.createTopicsOfLoad(ctx, config.CreateTopics)
	if err != nil {
		return nil, err
	}
	return transactionLoad{txnload.Start(config, faults)}, nil
}

func (l transactionLoad) await(ctx context.Context) error {
	err := l.AwaitCommits(ctx)
	if err != nil {
		return err
	}
	return l.AwaitEnded(ctx)
}

func (l transactionLoad) finish(ctx context.Context) error {
	err := l.Drain(ctx)
	if err != nil {
		return err
	}
	return l.Verify(ctx)
}

// A queueLoad is the load of package queueload.
type queueLoad struct{ *queueload.Load }

func (p *player) startQueue(ctx context.Context, step story.Step, faults *durability.Faults) (load, error) {
	err := p.createTopicsOfLoad(ctx, queueload.CreateTopics)
	if err != nil {
		return nil, err
	}

	l, err := queueload.Start(ctx, queueload.Config{
		Seeds: p.bootstrap(), Dial: p.dialForLoad, Seed: rand.Uint64(),
		Pause: step.Duration, Patience: loadPatience, Lock: queueLock, Redrive: true,
	}, faults)
	return queueLoad{l}, err
}

func (l queueLoad) await(ctx context.Context) error  { return l.AwaitAccepts(ctx) }
func (l queueLoad) finish(ctx context.Context) error { return l.Drain(ctx) }

// A keyedLoad is the load of package keyedload.
type keyedLoad struct{ *keyedload.Load }

func (p *player) startKeys(ctx context.Context, step story.Step, faults *durability.Faults) (load, error) {
	err := p.createTopicsOfLoad(ctx, keyedload.CreateTopics)
	if err != nil {
		return nil, err
	}

	cluster := &rawclient.Cluster{Seeds: p.bootstrap(), Dial: p.dialForLoad, Seed: rand.Uint64(), Patience: loadPatience, Faults: faults}
	return keyedLoad{keyedload.Start(cluster, step.Duration)}, nil
}

func (l keyedLoad) await(ctx context.Context) error  { return l.AwaitAppends(ctx) }
func (l keyedLoad) finish(ctx context.Context) error { return l.Drain(ctx) }
