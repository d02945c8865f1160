package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
)

// This file sends the calls of tags.Erasure.

const (
	// pause is the time before another attempt, or another look at something that is awaited.
	pause = 100 * time.Millisecond
	// longestPause is that between two looks at the status in a long wait.
	longestPause = time.Second
)

var errNoErasures = &RefusedError{Reason: "this cluster cannot erase records", Hint: "it needs brokers of Millrace, of this version or a later one"}

// retry repeats an attempt until it succeeds, is rejected for good, or Timeout is over.
func (e *Eraser) retry(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()

	for {
		err := attempt(ctx)
		if err == nil || !mayPass(err) {
			return err
		}

		if !timeutil.Sleep(ctx, pause) {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// mayPass reports whether another attempt can have another result.
func mayPass(err error) bool {
	code, isRejection := errors.AsType[*kerr.Error](err)
	if isRejection {
		return code.Retriable && code != kerr.UnknownTopicID
	}
	return !errors.As(err, new(*RefusedError)) && !errors.Is(err, kgo.ErrClientClosed)
}

func errorOf(failure tags.ErasureFailure) error {
	if failure.Code == 0 {
		return nil
	}

	code := kerr.TypedErrorForCode(failure.Code)
	return &ops.Rejection{Code: code, Message: cmp.Or(failure.Message, code.Description)}
}

// callBroker sends a call once. It leaves time for another attempt, since a frozen broker never responds.
func (e *Eraser) callBroker(ctx context.Context, broker int32, call tags.ErasureRequest) (answer tags.ErasureResponse, _ error) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout/2)
	defer cancel()

	answer, err := ops.CallErasure(ctx, e.transport(), broker, call)
	switch {
	case errors.Is(err, ops.ErrNoErasures):
		return answer, errNoErasures
	case err != nil:
		return answer, fmt.Errorf("broker %d: %w", broker, err)
	}
	return answer, errorOf(answer.ErasureFailure)
}

// call sends a call to one broker after another, until one has answered it.
func (e *Eraser) call(ctx context.Context, call tags.ErasureRequest) (answer tags.ErasureResponse, _ error) {
	attempts := 0
	err := e.retry(ctx, func(ctx context.Context) error {
		cluster, err := ops.MetadataQuery{}.Ask(ctx, ops.AnyBroker(e.transport()))
		if err != nil {
			return err
		}
		if len(cluster.Brokers) == 0 {
			return kerr.BrokerNotAvailable
		}

		broker := cluster.Brokers[attempts%len(cluster.Brokers)]
		attempts++
		answer, err = e.callBroker(ctx, broker.NodeID, call)
		return err
	})
	return answer, err
}

// leadersOf groups partitions by their leaders. Those without one are under a negative number.
func (e *Eraser) leadersOf(ctx context.Context, partitions []ops.Partition) (map[int32][]ops.Partition, error) {
	leaders := map[string][]int32{}
	for _, p := range partitions {
		leaders[p.Topic] = nil
	}

	topics, err := logreader.ListTopics(ctx, e.transport(), slices.Collect(maps.Keys(leaders))...)
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		if t.Missing {
			return nil, refuse("run the command again", "topic %s was deleted meanwhile", t.Name)
		}
		leaders[t.Name] = t.Leaders
	}

	byLeader := map[int32][]ops.Partition{}
	for _, p := range partitions {
		leader := int32(-1)
		if int(p.Index) < len(leaders[p.Topic]) {
			leader = leaders[p.Topic][p.Index]
		}
		byLeader[leader] = append(byLeader[leader], p)
	}
	return byLeader, nil
}

// atLeaders calls send for each leader with its partitions, until it has succeeded for all partitions. send returns
// one result for each.
func (e *Eraser) atLeaders(ctx context.Context, left []ops.Partition, send func(context.Context, int32, []ops.Partition) []error) error {
	if len(left) == 0 {
		return nil
	}

	return e.retry(ctx, func(ctx context.Context) error {
		byLeader, err := e.leadersOf(ctx, left)
		if err != nil {
			return err
		}

		left = nil
		var failure error
		for leader, partitions := range byLeader {
			results := slices.Repeat([]error{kerr.LeaderNotAvailable}, len(partitions))
			if leader >= 0 {
				results = send(ctx, leader, partitions)
			}

			for i, err := range results {
				if err == nil {
					continue
				}

				left = append(left, partitions[i])
				failure = fmt.Errorf("%s/%d: %w", partitions[i].Topic, partitions[i].Index, err)
				if !mayPass(err) {
					return failure
				}
			}
		}
		return failure
	})
}

// roll has each partition's leader close its segment, and returns the leaders' terms.
func (e *Eraser) roll(ctx context.Context, rolls map[ops.Partition]tags.ErasureRoll) (map[ops.Partition]int32, error) {
	terms := map[ops.Partition]int32{}

	send := func(ctx context.Context, leader int32, partitions []ops.Partition) []error {
		var call tags.ErasureRequest
		for _, p := range partitions {
			call.Roll = append(call.Roll, rolls[p])
		}

		answer, err := e.callBroker(ctx, leader, call)
		if err == nil && len(answer.Rolls) != len(partitions) {
			err = ops.ErrOmitted
		}

		results := slices.Repeat([]error{err}, len(partitions))
		if err != nil {
			return results
		}

		for i, rolled := range answer.Rolls {
			results[i] = errorOf(rolled.ErasureFailure)
			terms[partitions[i]] = rolled.Term
		}
		return results
	}

	err := e.atLeaders(ctx, slices.Collect(maps.Keys(rolls)), send)
	return terms, err
}
