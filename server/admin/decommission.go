package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules/margin"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/replication/metadata"
)

// unregisterWait is how long the controller may take to notice that a broker is down.
const unregisterWait = 3 * time.Second

// DecommissionResult is the outcome of [Service.Decommission]. The broker holds no replica.
type DecommissionResult struct {
	// Moves are the moves that emptied the broker, without those that were dropped with their topics.
	Moves []Move
	// Unregistered is true if the broker was down and the cluster has forgotten it.
	Unregistered bool
	// MetadataQuorum is true if the metadata has a quorum without this broker and the other drained
	// ones. Do not stop the broker otherwise.
	MetadataQuorum bool
	// NeedOneRack counts the partitions of Moves that survived the loss of any rack, and no longer do.
	NeedOneRack int
}

// RackCaution says in one line what NeedOneRack means, or returns "" if that is 0.
func (r DecommissionResult) RackCaution(broker int32) string {
	if r.NeedOneRack == 0 {
		return ""
	}
	return fmt.Sprintf("without broker %d, %s will no longer survive the loss of any rack; add a broker in its rack",
		broker, plural.Count(r.NeedOneRack, "partition"))
}

// DrainedError is the error of a decommission whose replicas have nowhere to go while other brokers are
// drained. It matches [ErrTooFewBrokers].
type DrainedError struct {
	// Drained are those brokers, sorted.
	Drained []int32
	// Err is the error of the plan.
	Err error
}

// Error returns the plan's error, and names the brokers.
func (e *DrainedError) Error() string {
	return fmt.Sprintf("%v, unless you undrain %s", e.Err, tags.NameBrokers(e.Drained))
}

// Unwrap returns Err.
func (e *DrainedError) Unwrap() error { return e.Err }

// PlanDecommission returns the moves that empty a broker, including those in progress. The error
// matches [ErrTooFewBrokers] if the other brokers are too few for a user's topic. The cluster's own
// topics get fewer replicas instead, unless a drained broker could take them: see [DrainedError]. The
// error matches [ErrNoRoom] if the replicas do not fit on the disks. It is a [*LeaderlessError] if
// a partition cannot move while brokers are down.
func (s *Service) PlanDecommission(ctx context.Context, broker int32) ([]Move, error) {
	return s.planWithIDs(ctx, nil, func() ([]Move, error) { return s.planDecommission(ctx, broker) })
}

func (s *Service) planDecommission(ctx context.Context, broker int32) ([]Move, error) {
	brokers, err := s.brokers(ctx)
	if err != nil {
		return nil, err
	}
	if _, registered := brokers.get(broker); !registered {
		return nil, rejectedBroker(broker, kerr.BrokerIDNotRegistered.Code, new(fmt.Sprintf("no broker %d is registered", broker)))
	}

	drained, err := s.onlyDrained(ctx, brokers)
	if err != nil {
		return nil, err
	}
	drained = without(drained, broker)

	moves, err := s.plan(ctx, nil, func(p *metadata.Plan, all []Partition) ([]metadata.Assigned, error) {
		every := func(metadata.Assigned) bool { return true }
		mayHaveFewer := func(a metadata.Assigned) bool { return all[a.Partition].Internal && len(drained) == 0 }
		return p.Evacuate(metadata.NodeID(broker), every, mayHaveFewer)
	})
	switch {
	case errors.Is(err, ErrTooFewBrokers) && len(drained) > 0:
		return nil, fmt.Errorf("broker %d cannot be emptied: %w", broker, &DrainedError{Drained: drained, Err: err})
	case errors.Is(err, ErrTooFewBrokers):
		return nil, fmt.Errorf("broker %d cannot be emptied: %w", broker, err)
	case err != nil:
		return nil, err
	}

	partitions, running, err := s.snapshot(ctx, nil)
	if err != nil {
		return nil, err
	}
	if stuck := stuckOn(broker, partitions, brokers); len(stuck) > 0 {
		return nil, fmt.Errorf("broker %d cannot be emptied: %w", broker, s.explainLeaderless(ctx, stuck))
	}

	var leaving []Move
	for _, id := range running.sorted() {
		if slices.Contains(running[id].RemovingReplicas, broker) {
			leaving = append(leaving, running.move(id))
		}
	}
	return append(leaving, moves...), nil
}

// PreviewDecommission returns the Moves and the NeedOneRack of a decommission, and changes nothing. It
// fails as [Service.PlanDecommission] does.
func (s *Service) PreviewDecommission(ctx context.Context, broker int32) (DecommissionResult, error) {
	moves, err := s.PlanDecommission(ctx, broker)
	if err != nil {
		return DecommissionResult{}, err
	}
	return s.resultOf(ctx, moves)
}

// resultOf describes the moves of a decommission. The broker must still be registered, for its rack.
func (s *Service) resultOf(ctx context.Context, moves []Move) (DecommissionResult, error) {
	brokers, _, err := s.describeCluster(ctx)
	if err != nil {
		return DecommissionResult{}, err
	}

	racks := margin.Racks{}
	for _, b := range brokers {
		racks[b.ID] = b.Rack
	}
	survivesAnyRack := func(replicas []int32) bool { return margin.Whole(replicas).Survives(racks) == margin.AnyRack }

	result := DecommissionResult{Moves: moves}
	for _, m := range moves {
		if survivesAnyRack(m.From) && !survivesAnyRack(m.To) {
			result.NeedOneRack++
		}
	}
	return result, nil
}

// Decommission drains a broker so that it gets no new replica at all, and moves its replicas away, as
// [Service.Move] does. If the broker is down, it then unregisters it.
// So for a broker that is up: call Decommission, stop the broker if MetadataQuorum is true, and call it again.
//
// If [Service.PlanDecommission] fails, nothing is changed. If the broker is undrained meanwhile, no more
// moves are begun, and the error matches [ErrUndrained].
func (s *Service) Decommission(ctx context.Context, broker int32, options MoveOptions) (DecommissionResult, error) {
	if err := options.check(); err != nil {
		return DecommissionResult{}, err
	}
	moves, err := s.evacuate(ctx, broker, options)
	if err != nil {
		return DecommissionResult{}, err
	}
	result, err := s.resultOf(ctx, moves)
	if err != nil {
		return DecommissionResult{}, err
	}

	up, err := s.isUp(ctx, broker)
	if err != nil {
		return DecommissionResult{}, err
	}
	if !up {
		err := s.unregister(ctx, broker)
		if err == nil {
			result.Unregistered = true
			result.MetadataQuorum = true
			return result, nil
		}
		if errors.Is(err, kerr.InvalidRequest) {
			// The other brokers hear it. A metadata request teaches the transport its address.
			_, _ = listPartitions(ctx, s.routed(), nil)
			up, _ = s.isUp(ctx, broker)
		}
		if !up {
			return DecommissionResult{}, err
		}
	}
	quorum, err := s.awaitMetadataQuorumWithout(ctx, broker)
	if err != nil {
		return DecommissionResult{}, err
	}
	if quorum {
		// The wait may have been long, and the caller is about to stop the broker.
		if err := s.confirmCordon(ctx, broker); err != nil {
			return DecommissionResult{}, err
		}
	}
	result.MetadataQuorum = quorum
	return result, nil
}

// evacuate cordons a broker and moves all its replicas away. Until the broker is cordoned it can get
// replicas of topics that were created after the plan, so evacuate plans again until none is left.
func (s *Service) evacuate(ctx context.Context, broker int32, options MoveOptions) (done []Move, err error) {
	moves, err := s.PlanDecommission(ctx, broker)
	if err != nil {
		return nil, err
	}

	// A broker that is only drained would get new replicas wherever the others are too few.
	if err := s.setBrokerKey(ctx, broker, protocol.CordonedKey, "*", false); err != nil {
		return nil, err
	}

	// All that leaves the broker belongs to its decommission, also if an earlier call has begun it.
	options.ownsRunning = true

	report := options.Dropped
	options.Dropped = func(dropped Move) {
		moves = slices.DeleteFunc(moves, dropped.samePartition)
		if report != nil {
			report(dropped)
		}
	}

	for {
		if err := s.moveWhileCordoned(ctx, broker, slices.Clone(moves), options); err != nil {
			return nil, err
		}
		done = append(done, moves...)
		if moves, err = s.PlanDecommission(ctx, broker); err != nil || len(moves) == 0 {
			return done, err
		}
	}
}

func (s *Service) isUp(ctx context.Context, broker int32) (bool, error) {
	brokers, _, err := s.describeCluster(ctx)
	if err != nil {
		return false, err
	}
	brokers = slices.DeleteFunc(brokers, func(b Broker) bool { return b.ID != broker })
	s.probe(ctx, brokers)
	return !brokers.down(broker), nil
}

// unregister makes the cluster forget a broker that is down.
func (s *Service) unregister(ctx context.Context, broker int32) error {
	for begun := time.Now(); ; {
		request := kmsg.NewPtrUnregisterBrokerRequest()
		request.BrokerID = broker
		response, err := request.RequestWith(ctx, s.routed())
		switch {
		case err != nil:
			return failed(fmt.Sprintf("unregister broker %d", broker), err)
		case response.ErrorCode == 0:
			return nil
		case response.ErrorCode != kerr.InvalidRequest.Code || time.Since(begun) > unregisterWait || !timeutil.Sleep(ctx, pollInterval):
			return rejectedBroker(broker, response.ErrorCode, response.ErrorMessage)
		}
	}
}

// awaitMetadataQuorumWithout waits while the metadata is about to have a quorum without a drained
// broker, and reports whether it has one. The other drained brokers count as stopped: an operator
// who empties two in turn may stop both at once, for good, and then no majority is left to give
// their votes to others.
func (s *Service) awaitMetadataQuorumWithout(ctx context.Context, broker int32) (bool, error) {
	quorum, soon, err := s.quorumOfUndrainedWithout(ctx, broker)
	for err == nil && soon && timeutil.Sleep(ctx, pollInterval) {
		last := quorum
		quorum, soon, err = s.quorumOfUndrainedWithout(ctx, broker)
		if ctx.Err() != nil {
			// This look was cut short, so the one before it counts.
			return last, nil
		}
	}
	return quorum, err
}

// quorumOfUndrainedWithout is metadataQuorumWithout, where drained brokers count as stopped.
func (s *Service) quorumOfUndrainedWithout(ctx context.Context, broker int32) (quorum, soon bool, err error) {
	brokers, err := s.brokers(ctx)
	if err != nil {
		return false, false, err
	}

	voters, err := s.metadataVoters(ctx)
	if err != nil {
		return false, false, err
	}

	quorum, soon = metadataQuorumWithout(broker, voters, brokers.afterStopOf(brokers.drainedIDs()))
	return quorum, soon, nil
}
