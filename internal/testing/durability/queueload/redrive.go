package queueload

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops/requeue"
	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
)

// One dead record in leaveOneIn is never redriven.
const leaveOneIn = 4

// operator redrives the dead records of one partition, each at most once. It is the ops.Transport of
// its own requests.
type operator struct {
	*Load
	client    *rawclient.Client
	partition *partition

	next    int64          // the offset of the next letter to read
	seen    map[int64]bool // the dead records, by offset
	backlog []requeue.Original
	sending []requeue.Original

	metadata kmsg.Response // the first that names the partition's leader
}

func (l *Load) startOperator(ctx context.Context, p *partition) {
	o := &operator{Load: l, client: l.cluster.NewClient(), partition: p, seen: map[int64]bool{}}
	l.running.Go(func() { o.run(ctx) })
}

// run keeps a backlog, so that it still has records to redrive when a fault has stopped the letters.
func (o *operator) run(ctx context.Context) {
	defer o.client.Disconnect()
	const enough = 4

	for o.client.Pause(ctx, 2*o.config.Pause) {
		if len(o.backlog) < enough {
			o.readBacklog(ctx)
		}
		if len(o.backlog) > 0 {
			o.redrive(ctx, 1+o.client.Rand.IntN(min(len(o.backlog), 2)))
		}
	}
}

// readBacklog fetches letters once.
func (o *operator) readBacklog(ctx context.Context) {
	var read kgo.FetchPartition
	read, o.next, _ = o.client.Fetch(ctx, checker.Partition{Topic: LetterTopic}, o.next, fetchBytes, 0) // it reports what is unexpected

	for _, letter := range read.Records {
		original, err := requeue.OriginalOf(letter)
		if err != nil {
			o.cluster.Faults.Add(durability.QU, "%v", err)
			continue
		}
		if original.Partition != o.partition.Number || o.seen[original.Offset] {
			continue
		}

		o.seen[original.Offset] = true
		if !o.client.OneIn(leaveOneIn) {
			o.backlog = append(o.backlog, original)
		}
	}
}

// redrive sends the first n records of the backlog, until they have their results or ctx ends.
func (o *operator) redrive(ctx context.Context, n int) {
	o.sending, o.backlog = o.backlog[:n], o.backlog[n:]
	for _, original := range o.sending {
		o.history.Redriving(o.partition.at(original.Offset), time.Now())
	}

	results := requeue.Request{Group: Group, Originals: o.sending, Patience: time.Hour}.Send(ctx, o)
	for i, result := range results {
		at := o.partition.at(o.sending[i].Offset)
		switch {
		case result.Done():
			o.history.Redriven(at)
		case result.Outcome == requeue.Gone:
			o.history.OriginalGone(at)
		case ctx.Err() == nil:
			o.cluster.Faults.Add(durability.CE, "the redrive of %s: %v", at, result.Err)
		}
	}
}

// Request returns the topic's metadata. It is needed only once, since RequestBroker finds its own way.
func (o *operator) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	if o.metadata != nil {
		return o.metadata, 0, nil
	}

	request.SetVersion(12)
	seed := o.config.Seeds[o.client.Rand.IntN(len(o.config.Seeds))]
	response, err := o.client.Call(ctx, rawclient.At(seed), request)
	if err != nil {
		return nil, 0, err
	}

	led := func(p kmsg.MetadataResponseTopicPartition) bool {
		return p.Partition == o.partition.Number && p.Leader >= 0
	}
	if slices.ContainsFunc(response.(*kmsg.MetadataResponse).Topics[0].Partitions, led) {
		o.metadata = response
	}
	return response, 0, nil
}

// RequestBroker sends a redrive to the leader that the client knows, which may be deposed.
func (o *operator) RequestBroker(ctx context.Context, _ int32, request kmsg.Request) (kmsg.Response, error) {
	leader := rawclient.LeaderOf(o.partition.Partition)
	request.SetVersion(2)
	response, err := o.client.Call(ctx, leader, request)

	failure := err
	if err == nil {
		failure = kerr.ErrorForCode(response.(*kmsg.ShareAcknowledgeResponse).Topics[0].Partitions[0].ErrorCode)
	}
	if failure != nil {
		o.client.Forget(leader)
	}

	if rawclient.Is(failure, rawclient.ErrNoResponse, kerr.RequestTimedOut) {
		for _, original := range o.sending {
			o.history.RedriveInDoubt(o.partition.at(original.Offset))
		}
	}
	return response, err
}
