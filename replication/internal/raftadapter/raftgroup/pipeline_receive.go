package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/transport"
)

// maxPredecessorWait is how long a pipelined request waits for the entries before it while the log does
// not grow. Their request may never arrive.
const maxPredecessorWait = time.Second

// errNoPredecessor is the response to a pipelined request that has waited in vain.
var errNoPredecessor = &transport.RemoteError{Code: CodeGroupBusy, Message: "the entries before a pipelined request were not stored"}

// receivePipelined handles a leader's pipelined request. Raft gets it once the log has the entries
// before it, together with the requests that follow it and have arrived by then.
func (in *receiver) receivePipelined(ctx context.Context, class transport.Class, sender raft.ServerID, r *wireReader) ([]byte, error) {
	args, err := in.readAppend(sender, r)
	if err != nil {
		return nil, err
	}

	instance := in.local.instance()
	if instance == nil {
		return nil, ErrNotStarted
	}

	arrival := in.arrivals.Add(args)
	defer in.arrivals.Remove(arrival)

	outcome := in.awaitOutcome(ctx, class, instance, arrival)
	if outcome.Err != nil {
		return nil, outcome.Err
	}
	return encodeAppendReply(outcome.Response), nil
}

// awaitOutcome stores a request when it is next, or waits until an earlier one's batch has stored it.
func (in *receiver) awaitOutcome(ctx context.Context, class transport.Class, instance Instance, arrival *queuedRequest) batchOutcome {
	limits := batchLimits{Entries: pipeline.MaxEntries, Bytes: in.local.config.MaxEntriesBytes}
	var timeout <-chan time.Time
	var timedFrom uint64 // the log's last index when the timeout began

	for {
		last := instance.LastIndex()
		batch := in.arrivals.Take(arrival, last, limits)
		if batch != nil {
			response, err := in.storeAppend(ctx, class, batch.Request)
			batch.Finish(batchOutcome{Response: response, Err: err})
			return <-arrival.outcome
		}

		if in.arrivals.InVain(arrival, instance.CurrentTerm()) && in.arrivals.Remove(arrival) {
			return batchOutcome{Err: errNoPredecessor}
		}

		// A slow disk may take longer than the timeout for all the requests before this one.
		if timeout == nil || last > timedFrom {
			timeout = time.After(maxPredecessorWait)
			timedFrom = last
		}

		select {
		case outcome := <-arrival.outcome:
			return outcome
		case <-arrival.Retry:
		case <-timeout:
			if in.arrivals.Remove(arrival) {
				return batchOutcome{Err: errNoPredecessor}
			}
			// A batch has the request, and waits for the disk.
		case <-ctx.Done():
			return batchOutcome{Err: ctx.Err()}
		case <-in.local.ctx.Done():
			return batchOutcome{Err: ErrGroupClosed}
		}
	}
}
