package queueload

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/segment"
)

// The topics and the group of the load.
const (
	JobTopic    = "queue-jobs"
	LetterTopic = "dlq.queue-jobs"
	Group       = "queue-workers"
)

// MinLockKey is the broker key that must allow Config.Lock.
const MinLockKey = "group.share.min.record.lock.duration.ms"

const (
	partitions, workersEach = 2, 3
	deliveryLimit           = 3
	backoff                 = 200 * time.Millisecond
	// maxBatch bounds the records of a batch, and maxFetch those that a worker asks for.
	maxBatch, maxFetch = 6, 12
	// One batch in trimOneIn is followed by a trim.
	trimOneIn = 60
)

var coordinator = rawclient.GroupCoordinator(Group)

// Topics must exist before Start.
var Topics = []struct {
	Name       string
	Partitions int32
	Configs    map[string]string
}{
	{JobTopic, partitions, nil},
	{LetterTopic, 1, map[string]string{"errors.deadletterqueue.group.enable": "true"}},
}

// CreateTopics creates the topics.
func CreateTopics(ctx context.Context, admin *kadm.Client, replicas int16) error {
	for _, t := range Topics {
		configs := map[string]*string{}
		for key, value := range t.Configs {
			configs[key] = &value
		}
		if resp, err := admin.CreateTopic(ctx, t.Partitions, replicas, configs, t.Name); err != nil || resp.Err != nil {
			return fmt.Errorf("create topic %s: %w", t.Name, errors.Join(err, resp.Err))
		}
	}
	return nil
}

// Config says where the load goes, and how heavy it is.
type Config struct {
	// Seeds are the Kafka addresses of the brokers. All must be up for Start.
	Seeds []string
	// Dial connects to a broker. The default is TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Seed decides what the clients do.
	Seed uint64
	// Pause is the average time between two batches, and that of the work on one response.
	Pause time.Duration
	// Patience is how long a client waits for a response.
	Patience time.Duration
	// Lock is the group's share.record.lock.duration.ms.
	Lock time.Duration
	// Redrive has dead records redriven.
	Redrive bool
}

// partition is a partition of JobTopic.
type partition struct {
	checker.Partition
	accepts atomic.Int64 // confirmed ones
}

func (p *partition) at(offset int64) checker.Position {
	return checker.Position{Partition: p.Partition, Offset: offset}
}

// Load is the clients that work on a cluster, and their history.
type Load struct {
	config     Config
	cluster    *rawclient.Cluster
	history    *checker.Queue
	partitions []*partition
	members    atomic.Int64

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Start configures the group within ctx, and starts the clients. Violations go to faults.
func Start(ctx context.Context, config Config, faults *durability.Faults) (*Load, error) {
	// Brokers time a backoff by the wall clock, which may be slewed.
	policy := checker.QueuePolicy{DeliveryLimit: deliveryLimit, Backoff: backoff * 9 / 10}
	l := &Load{
		config:  config,
		cluster: &rawclient.Cluster{Seeds: config.Seeds, Dial: config.Dial, Seed: config.Seed, Patience: config.Patience, Faults: faults},
		history: checker.NewQueue(policy, func(v checker.Violation, detail string) { faults.Add(durability.QU, "%s: %s", v, detail) }),
	}
	if err := l.configure(ctx); err != nil {
		return nil, fmt.Errorf("configure group %s: %w", Group, err)
	}
	ctx, l.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for number := range int32(partitions) {
		p, c := &partition{Partition: checker.Partition{Topic: JobTopic, Number: number}}, l.cluster.NewClient()
		l.partitions = append(l.partitions, p)
		l.running.Go(func() { defer c.Disconnect(); l.produce(ctx, c, p) })
		for i := range workersEach {
			l.startWorker(ctx, p, i == 0)
		}
		if config.Redrive {
			l.startOperator(ctx, p)
		}
	}
	return l, nil
}

// configure sets the group's keys, and waits until every broker has them.
func (l *Load) configure(ctx context.Context) error {
	c := l.cluster.NewClient()
	defer c.Disconnect()
	group := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: Group}
	for key, value := range map[string]any{
		"share.auto.offset.reset":              "earliest",
		"share.record.lock.duration.ms":        l.config.Lock.Milliseconds(),
		"share.delivery.count.limit":           deliveryLimit,
		"millrace.share.redelivery.backoff.ms": backoff.Milliseconds(),
		"errors.deadletterqueue.topic.name":    LetterTopic,
	} {
		group.Configs = append(group.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: new(fmt.Sprint(value))})
	}
	alter := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{group}}
	if err := rawclient.Retry(ctx, func() error { _, err := c.Call(ctx, coordinator, alter); return err }); err != nil {
		return err
	}
	describe := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: group.ResourceType, ResourceName: Group}}}
	isSet := func(key kmsg.DescribeConfigsResponseResourceConfig) bool {
		return key.Value != nil && *key.Value == LetterTopic
	}
	return rawclient.Await(ctx, func() error {
		for _, address := range l.config.Seeds {
			resp, err := c.Call(ctx, rawclient.At(address), describe)
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs, isSet) {
				return fmt.Errorf("the broker at %s lacks the keys", address)
			}
		}
		return nil
	})
}

// produce is the loop of a partition's producer.
func (l *Load) produce(ctx context.Context, c *rawclient.Client, p *partition) {
	for c.Pause(ctx, l.config.Pause) {
		var ids []checker.RecordID
		var records []segment.Record
		for range 1 + c.Rand.IntN(maxBatch) {
			id := l.history.Write(p.Partition)
			ids, records = append(ids, id), append(records, segment.Record{Timestamp: time.Now().UnixMilli(), Value: fmt.Append(nil, id)})
		}
		var options segment.BuildOptions
		if c.OneIn(3) { // a broker must inflate such a batch to cut it
			options.Codec = segment.CodecSnappy
		}
		req := &kmsg.ProduceRequest{Version: 10, Acks: -1, TimeoutMillis: int32(l.config.Patience.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{{
			Topic: p.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.Number, Records: segment.Build(records, options)}},
		}}}
		resp, err := c.Call(ctx, rawclient.LeaderOf(p.Partition), req)
		if !succeeded(c, req, err) {
			continue
		}
		base := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
		for i, id := range ids {
			l.history.Produced(id, p.at(base+int64(i)))
		}
		if p.Number == 0 && c.OneIn(trimOneIn) {
			below := max(0, base+1-c.Rand.Int64N(maxFetch))
			l.history.Trimming(p.at(below))
			c.Trim(ctx, p.Partition, below)
		}
	}
}

// succeeded reports whether err is nil. One that is neither retriable nor expected is a violation.
func succeeded(c *rawclient.Client, req kmsg.Request, err error, expected ...error) bool {
	if err != nil && !rawclient.Retriable(err) && !rawclient.Is(err, expected...) {
		c.Unexpected(req, err)
	}
	return err == nil
}

// Close stops all clients at once, and joins them.
func (l *Load) Close() {
	l.cancel()
	l.running.Wait()
}

// Counts returns the totals of the history.
func (l *Load) Counts() checker.QueueCounts { return l.history.Counts() }

// String sums up the history.
func (l *Load) String() string {
	c := l.Counts()
	return fmt.Sprintf("%d records, %d deliveries; %d accepted, %d released, %d rejected, %d renewed; %d dead letters, %d redriven",
		c.Produced, c.Delivered, c.Accepted, c.Released, c.Rejected, c.Renewed, c.Dead, c.Redriven)
}

// AwaitAccepts waits until each partition has confirmed another accept.
func (l *Load) AwaitAccepts(ctx context.Context) error {
	for _, p := range l.partitions {
		for before := p.accepts.Load(); p.accepts.Load() == before; {
			if !timeutil.Sleep(ctx, rawclient.PollInterval) {
				return fmt.Errorf("%s confirms no accept", p.Partition)
			}
		}
	}
	return nil
}

// Drain ends the load, lets steady workers finish what is left, reads the dead letters and finishes
// the history. What is left when ctx ends is a violation. A second call, after a restart, shows
// whether anything has come back.
func (l *Load) Drain(ctx context.Context) error {
	l.Close()
	var working context.Context
	working, l.cancel = context.WithCancel(ctx)
	defer l.Close()
	for _, p := range slices.Repeat(l.partitions, workersEach) {
		l.startWorker(working, p, true)
	}
	c := l.cluster.NewClient()
	defer c.Disconnect()
	for _, p := range l.partitions {
		if err := rawclient.Await(ctx, func() error { return unfinished(ctx, c, p.Partition) }); err != nil {
			l.cluster.Faults.Add(durability.QU, "%s: %s: %v", checker.Stuck, p.Partition, err)
			return fmt.Errorf("group %s does not finish %s", Group, p.Partition)
		}
	}
	l.Close()
	if err := l.readLetters(ctx, c); err != nil {
		return fmt.Errorf("read %s: %w", LetterTopic, err)
	}
	l.history.Finish()
	return nil
}

// unfinished returns nil if the group has nothing left to do in a partition.
func unfinished(ctx context.Context, c *rawclient.Client, p checker.Partition) error {
	end, err := c.LogEnd(ctx, p, rawclient.ReadUncommitted)
	if err != nil {
		return err
	}
	resp, err := c.Call(ctx, coordinator, &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: Group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: p.Topic, Partitions: []int32{p.Number}}},
	}}})
	if err != nil {
		return err
	}
	if at := resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions[0]; at.StartOffset != end || at.Lag != 0 {
		return fmt.Errorf("the group stays at offset %d of %d, with a lag of %d", at.StartOffset, end, at.Lag)
	}
	return nil
}

// readLetters tells the history of all dead letters.
func (l *Load) readLetters(ctx context.Context, c *rawclient.Client) error {
	letters, offset := checker.Partition{Topic: LetterTopic}, int64(0)
	return rawclient.Await(ctx, func() error {
		end, err := c.LogEnd(ctx, letters, rawclient.ReadCommitted)
		for err == nil && offset < end {
			var read kgo.FetchPartition
			read, offset, err = c.Fetch(ctx, letters, offset, fetchBytes, l.config.Pause)
			for _, r := range read.Records {
				l.history.DeadLetter(parseLetter(r), r.Offset)
			}
		}
		return err
	})
}

func parseLetter(r *kgo.Record) checker.Task {
	headers := map[string][]byte{}
	for _, h := range r.Headers {
		headers[strings.TrimPrefix(h.Key, "__dlq.errors.")] = h.Value
	}
	t := checker.Task{Deliveries: int16(number(headers["delivery.count"]))}
	t.Partition = checker.Partition{Topic: string(headers["topic"]), Number: int32(number(headers["partition"]))}
	t.Offset = number(headers["offset"])
	if string(headers["copied"]) != "false" {
		t.Record = checker.RecordID(number(r.Value))
	}
	return t
}

// number returns -1 for what is none, and the history rejects that.
func number(text []byte) int64 {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return -1
	}
	return n
}
