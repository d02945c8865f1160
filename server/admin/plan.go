package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication/metadata"
)

// PlanMove returns the moves that put partitions of a topic on the brokers in to, the preferred
// leader first. Without partitions it plans for all. It omits those that are there already.
func (s *Service) PlanMove(ctx context.Context, topic string, partitions, to []int32) ([]Move, error) {
	return s.planWithIDs(ctx, []string{topic}, func() ([]Move, error) { return s.planMove(ctx, topic, partitions, to) })
}

func (s *Service) planMove(ctx context.Context, topic string, partitions, to []int32) ([]Move, error) {
	all, running, err := s.snapshot(ctx, []string{topic})
	if err != nil {
		return nil, err
	}
	if err := checkPartitions(topic, partitions, len(all)); err != nil {
		return nil, err
	}
	var moves []Move
	for _, p := range all {
		_, moving := running[p.id()]
		switch {
		case !selects(partitions, p.Partition):
		case moving:
			moves = append(moves, Move{Topic: p.Topic, Partition: p.Partition, From: running.move(p.id()).From, To: to})
		case !slices.Equal(p.Replicas, to):
			moves = append(moves, Move{Topic: p.Topic, Partition: p.Partition, From: p.Replicas, To: to})
		}
	}
	return moves, nil
}

// selects reports whether a filter includes an item. An empty filter includes all.
func selects[T comparable](filter []T, item T) bool {
	return len(filter) == 0 || slices.Contains(filter, item)
}

func checkPartitions(topic string, partitions []int32, count int) error {
	for _, p := range partitions {
		if p < 0 || int(p) >= count {
			return &NoPartitionError{topic, p, count}
		}
	}
	return nil
}

// CheckMoves returns the error with which the brokers would reject the target of a move: it names a
// broker that is not registered, names one twice, or puts a new replica on a drained one that the
// partition can do without. It also fails as [Service.CheckShrinks] does, and if the moves do not fit
// on a broker's disk. It changes nothing.
func (s *Service) CheckMoves(ctx context.Context, moves []Move) error {
	brokers, _, err := s.describeCluster(ctx)
	if err != nil {
		return err
	}
	if err := s.markDrained(ctx, brokers, s.toAnyOf(brokers)); err != nil {
		return err
	}
	running, err := listMoves(ctx, s.routed())
	if err != nil {
		return err
	}
	takers, err := s.drainedTakers(ctx, brokers)
	if err != nil {
		return err
	}

	for _, m := range moves {
		if err := m.check(); err != nil {
			return err
		}
		allowed := slices.Concat(m.From, running[m.id()].Replicas)
		if brokers.needDrained(len(m.To)) {
			allowed = append(allowed, takers...)
		}
		for i, id := range m.To {
			var reason string
			switch b, registered := brokers.get(id); {
			case !registered:
				reason = fmt.Sprintf("there is no broker %d", id)
			case slices.Contains(m.To[:i], id):
				reason = fmt.Sprintf("broker %d is named twice", id)
			case b.Drained && !slices.Contains(allowed, id):
				reason = fmt.Sprintf("broker %d is drained", id)
			default:
				continue
			}
			return rejected("move "+m.Topic, m.Topic, kerr.InvalidReplicaAssignment.Code, &reason)
		}
	}

	if err := s.CheckShrinks(ctx, moves, nil); err != nil {
		return err
	}
	return s.checkRoom(ctx, moves)
}

// PlanBalance returns the moves that spread the replicas and preferred leaders of the given topics,
// or of all, evenly over the brokers and racks. Brokers that are drained or down get nothing, and
// the others only what they have room for. The topics' moves in progress are included, so that an
// interrupted caller waits for them again.
func (s *Service) PlanBalance(ctx context.Context, topics ...string) ([]Move, error) {
	return s.planWithIDs(ctx, topics, func() ([]Move, error) { return s.planBalance(ctx, topics) })
}

func (s *Service) planBalance(ctx context.Context, topics []string) ([]Move, error) {
	moves, err := s.plan(ctx, topics, func(p *metadata.Plan, _ []Partition) ([]metadata.Assigned, error) { return p.Balance(), nil })
	if err != nil {
		return nil, err
	}
	return s.withRunning(ctx, moves, topics)
}

// PlanReplicas returns the moves that give each partition of the given topics, or of all, that many
// replicas. It includes moves in progress as [Service.PlanBalance] does. The error may match
// [ErrTooFewBrokers] or [ErrNoRoom].
func (s *Service) PlanReplicas(ctx context.Context, replicas int, topics ...string) ([]Move, error) {
	if replicas < 1 {
		return nil, fmt.Errorf("%d replicas: a partition needs at least 1", replicas)
	}
	return s.planWithIDs(ctx, topics, func() ([]Move, error) { return s.planResize(ctx, replicas, topics) })
}

// planResize plans without the drained brokers, and with them if the others are too few.
func (s *Service) planResize(ctx context.Context, replicas int, topics []string) ([]Move, error) {
	moves, tooFew := s.planReplicas(ctx, replicas, topics, nil)
	if !errors.Is(tooFew, ErrTooFewBrokers) {
		return moves, tooFew
	}

	lastResort, err := s.lastResort(ctx, replicas)
	if err != nil || len(lastResort) == 0 {
		return nil, cmp.Or(err, tooFew)
	}
	return s.planReplicas(ctx, replicas, topics, lastResort)
}

// planReplicas is PlanReplicas with the drained brokers that may get what no other can take.
func (s *Service) planReplicas(ctx context.Context, replicas int, topics []string, lastResort []int32) ([]Move, error) {
	unknown := slices.Clone(topics)
	// The plan sees all topics, since they all load the brokers.
	moves, err := s.plan(ctx, nil, func(p *metadata.Plan, all []Partition) ([]metadata.Assigned, error) {
		unknown = slices.DeleteFunc(unknown, func(topic string) bool {
			_, found := slices.BinarySearchFunc(all, partitionID{topic, 0}, func(p Partition, id partitionID) int { return p.id().compare(id) })
			return found
		})
		for _, id := range lastResort {
			p.AddLastResort(metadata.NodeID(id))
		}
		return p.Resize(replicas, func(a metadata.Assigned) bool { return selects(topics, all[a.Partition].Topic) })
	})
	if err != nil {
		return nil, err
	}
	if len(unknown) > 0 {
		return nil, rejected(fmt.Sprintf("describe topic %q", unknown[0]), unknown[0], kerr.UnknownTopicOrPartition.Code, nil)
	}
	return s.withRunning(ctx, moves, topics)
}

// plan lets decide work on the cluster as it is. In the plan, the number of a partition is its
// index in the list that decide gets, and the ID of a topic is a hash of its name. It fails
// if the result does not fit on the brokers' disks.
func (s *Service) plan(ctx context.Context, topics []string, decide func(*metadata.Plan, []Partition) ([]metadata.Assigned, error)) ([]Move, error) {
	all, running, err := s.snapshot(ctx, topics)
	if err != nil {
		return nil, err
	}
	brokers, err := s.brokers(ctx)
	if err != nil {
		return nil, err
	}
	var targets []*metadata.Broker
	for _, b := range brokers {
		targets = append(targets, &metadata.Broker{Node: metadata.NodeID(b.ID), Rack: b.Rack, Drained: b.Drained || !b.Up})
	}
	assigned := make([]metadata.Assigned, len(all))
	for i, p := range all {
		a, hash := &assigned[i], sha256.Sum256([]byte(p.Topic))
		a.Partition = int32(i)
		copy(a.Topic[:], hash[:])
		for _, r := range without(p.Replicas, p.Removing...) { // those are as good as gone
			a.Nodes = append(a.Nodes, metadata.NodeID(r))
		}
	}

	space := s.measureSpace(ctx, brokers, all, running)
	plan := metadata.NewPlan(targets, assigned)
	sizeOf := func(a metadata.Assigned) int64 { return space.sizeOf(all[a.Partition].id()) }
	plan.Weigh(sizeOf, space.roomRule(brokers))

	changed, err := decide(plan, all)
	if err != nil {
		return nil, err
	}
	var moves []Move
	for _, a := range changed {
		p := all[a.Partition]
		m := Move{Topic: p.Topic, Partition: p.Partition, From: p.Replicas, Planned: true}
		for _, node := range a.Nodes {
			m.To = append(m.To, int32(node))
		}
		moves = append(moves, m)
	}

	if err := space.check(moves); err != nil {
		return nil, err
	}
	return moves, nil
}

// withRunning appends the moves in progress of the given topics, or of all, that moves lacks.
func (s *Service) withRunning(ctx context.Context, moves []Move, topics []string) ([]Move, error) {
	running, err := listMoves(ctx, s.routed())
	if err != nil {
		return nil, err
	}
	for _, m := range moves {
		delete(running, m.id())
	}
	for _, id := range running.sorted() {
		if selects(topics, id.topic) {
			moves = append(moves, running.move(id))
		}
	}
	return moves, nil
}

// RunningMoves returns the moves in progress. It selects them as [Service.PlanCancel] does.
func (s *Service) RunningMoves(ctx context.Context, topic string, partitions []int32) ([]Move, error) {
	running, err := s.selectRunning(ctx, topic, partitions)
	if err != nil {
		return nil, err
	}

	var moves []Move
	for _, id := range running.sorted() {
		moves = append(moves, running.move(id))
	}
	return moves, nil
}

// PlanCancel returns the moves in progress, reversed, for [Service.Cancel]: To holds the replicas
// that a partition goes back to. An empty topic selects all topics, and no partitions all
// partitions.
func (s *Service) PlanCancel(ctx context.Context, topic string, partitions []int32) ([]Move, error) {
	running, err := s.selectRunning(ctx, topic, partitions)
	if err != nil {
		return nil, err
	}

	var moves []Move
	for _, id := range running.sorted() {
		moves = append(moves, Move{Topic: id.topic, Partition: id.partition, From: running[id].Replicas, To: running.move(id).From})
	}
	return moves, nil
}

// selectRunning returns the moves in progress of some partitions of a topic, of all, or of all topics.
func (s *Service) selectRunning(ctx context.Context, topic string, partitions []int32) (reassignments, error) {
	if topic != "" {
		all, err := listPartitions(ctx, s.routed(), []string{topic})
		if err != nil {
			return nil, err
		}
		if err := checkPartitions(topic, partitions, len(all)); err != nil {
			return nil, err
		}
	}
	running, err := listMoves(ctx, s.routed())
	if err != nil {
		return nil, err
	}

	for id := range running {
		if topic != "" && id.topic != topic || !selects(partitions, id.partition) {
			delete(running, id)
		}
	}
	return running, nil
}
