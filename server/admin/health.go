package admin

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules/diagnosis"
)

// usualReplicas is how many replicas a partition needs to outlive a broker.
const usualReplicas = 3

// Health is the state of a cluster.
type Health struct {
	// Healthy is true if all brokers are up, every partition has a leader and enough replicas in
	// sync, no disk has a fault, tiered records can be read, and no broker is impaired or has reached a
	// limit that all clients share.
	Healthy bool
	// Settled is Healthy without regard to limits, the archive and impaired brokers, which waiting may
	// not cure. A rolling restart can go on once it is true.
	Settled bool
	// Problems is all that is wrong, each with its remedy, in the order in which to turn to them. The
	// fields below have the figures.
	Problems []Problem
	// BrokersDown are the brokers that are fenced, do not respond, or hold an offline replica,
	// sorted. One whose replicas the cluster has replaced is only among the Warnings.
	BrokersDown []int32
	// BrokersDrained are the brokers that are drained, sorted. Healthy does not depend on them.
	BrokersDrained []int32
	// Leaderless counts the partitions without a leader.
	Leaderless int
	// UnderReplicated counts the partitions with too few replicas in sync.
	UnderReplicated int
	// DiskFaults are those of the brokers that are up.
	DiskFaults
	// Stalled are the partitions without a leader that have a replica too corrupt to be opened.
	Stalled []StalledPartition

	// Survives is the margin, and Shortfalls say why it is not larger. Healthy does not depend on it. It is
	// empty if Partial is true.
	Survives   Survival
	Shortfalls []Shortfall

	// Moving counts the partitions with a move in progress.
	Moving int
	// Copies has the replicas that are not in sync and have to copy from their leader, in the form that
	// [Service.BytesLeft] takes: From is the leader, and To are those replicas. They are not moves to request.
	Copies []Move
	// FewReplicas counts the users' topics that have fewer than three replicas, although there are
	// brokers for more.
	FewReplicas int
	// InternalFewReplicas is true if that also holds for one of the cluster's own topics.
	InternalFewReplicas bool
	// InternalGrowing is true if such a topic is being given more replicas.
	InternalGrowing bool
	// IdleThrottle is the throttle, in bytes per second, that an interrupted move has left on a
	// cluster in which nothing moves, and whose only fault may be replicas that lag. It is 0 otherwise.
	IdleThrottle int64
	// Warnings are those of the brokers that are up.
	Warnings []Warning
	// Partial is true if the client lacks Describe on the cluster, and so learns nothing of disks,
	// moves and warnings. Only the topics that it may describe count in any case.
	Partial bool
}

// DiskFaults is what brokers report about their disks.
type DiskFaults struct {
	// Full are the brokers that reject records for lack of space.
	Full []FullDisk
	// Corrupt are the replicas that their brokers could not repair at once.
	Corrupt []CorruptReplica
}

// FullDisk is the disk of a broker that rejects records for lack of space.
type FullDisk struct {
	// Broker is the broker's ID.
	Broker int32
	// Detail is one line of text with the figures.
	Detail string
	// Advice says what takes the room, and how to free it.
	Advice string
}

// CorruptReplica is a replica that stays corrupt.
type CorruptReplica struct {
	// Broker is the ID of the broker that holds it.
	Broker int32
	// Topic and Partition name its partition.
	Topic     string
	Partition int32
	// Detail is one line of text that tells why the last repair failed.
	Detail string
}

// Health checks every partition and probes every broker. An unhealthy cluster is a result, not an
// error: one broker that responds is enough.
func (s *Service) Health(ctx context.Context) (Health, error) {
	v, err := s.survey(ctx)
	if err != nil {
		return Health{}, err
	}

	facts := v.facts()
	problems := diagnosis.Problems(facts)
	unsettled := diagnosis.Unsettled(problems)
	settled := len(unsettled) == 0
	onlyLags := !slices.ContainsFunc(unsettled, func(p diagnosis.Problem) bool { return p.Name != diagnosis.UnderReplicated })
	if onlyLags && len(v.moves) == 0 && len(v.brokers) > 0 {
		facts.IdleThrottle, facts.OwnThrottles = v.idleThrottle()
		if facts.IdleThrottle == 0 {
			// Not all brokers tell their throttles. This is one more request, for which a broker with a
			// fault might keep the report waiting.
			facts.IdleThrottle = s.throttle(ctx, v.brokers[0])
		}
		problems = diagnosis.Problems(facts)
	}

	margin := marginOf(v.statuses)
	return Health{
		Healthy:             diagnosis.Healthy(problems),
		Settled:             settled,
		Problems:            problems,
		BrokersDown:         v.down,
		BrokersDrained:      facts.DrainedBrokers(),
		Leaderless:          len(facts.Leaderless),
		UnderReplicated:     len(facts.UnderReplicated),
		DiskFaults:          v.disks.DiskFaults,
		Stalled:             stalledPartitions(facts.Damaged),
		Survives:            margin.Survives,
		Shortfalls:          margin.Shortfalls,
		Moving:              len(v.moves),
		Copies:              v.copies(),
		FewReplicas:         len(facts.FewReplicas.Topics) + len(facts.FewReplicas.Default),
		InternalFewReplicas: facts.FewReplicas.Internal,
		InternalGrowing:     facts.FewReplicas.Growing,
		IdleThrottle:        facts.IdleThrottle,
		Warnings:            exportWarnings(facts.Warnings),
		Partial:             v.disks.denied,
	}, nil
}

// survey asks the brokers all that Health needs to know.
func (s *Service) survey(ctx context.Context) (*survey, error) {
	v, err := s.overview(ctx)
	if err != nil {
		return nil, err
	}

	up, down := splitByState(v.listing, v.brokers)
	v.disks = s.reportDisks(ctx, up)
	if len(v.disks.Full) > 0 && len(up) > 1 {
		v.replicas = s.replicaSizes(ctx, up)
	}

	// A broker that is cut off calls all others down, so those that answer this client are asked too.
	answering := slices.DeleteFunc(slices.Clone(down), v.brokers.down)
	v.statuses = s.statuses(ctx, slices.Concat(up, answering))
	v.down = slices.DeleteFunc(down, func(id int32) bool { return conditionOf(Broker{ID: id}, v.statuses).Replaced })

	if len(down) > 0 && v.controller >= 0 {
		s.tryMarkDrained(ctx, v.brokers)
	}
	if v.controller >= 0 {
		v.cordons = s.tryCordons(ctx, v)
		v.minInSync = s.tryMinInSync(ctx, v)
	}
	return v, nil
}

// tryMinInSync asks for the min.insync.replicas of the topics whose replicas lag. If it fails, their
// partitions are still named, but not as refusing writes.
func (s *Service) tryMinInSync(ctx context.Context, v *survey) minInSyncs {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	lagging := slices.DeleteFunc(slices.Clone(v.partitions), func(p Partition) bool { return !p.UnderReplicated })
	found := minInSyncs{}
	_ = found.learn(ctx, s.toAnyOf(v.brokers), lagging)
	return found
}

// replicaSizes asks the given brokers for the sizes of all their replicas.
func (s *Service) replicaSizes(ctx context.Context, brokers []int32) replicaReports {
	reports := replicaReports{}
	for broker, dirs := range s.describeAllReplicas(ctx, brokers) {
		reports[broker] = readReplicas(dirs)
	}
	return reports
}

// describeAllReplicas returns the directories of those of the given brokers that respond, with all topics.
func (s *Service) describeAllReplicas(ctx context.Context, brokers []int32) map[int32][]kmsg.DescribeLogDirsResponseDir {
	requests := map[int32][]kmsg.DescribeLogDirsRequestTopic{}
	for _, broker := range brokers {
		requests[broker] = nil // nil asks for all topics
	}

	responses, _ := s.describeLogDirs(ctx, requests)
	return responses
}

// tryMarkDrained is markDrained for brokers that are down, and so cannot tell it themselves. If it
// fails, their remedies only come in another order.
func (s *Service) tryMarkDrained(ctx context.Context, brokers brokerList) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	_ = s.markDrained(ctx, brokers, s.toAnyOf(brokers))
}

// splitByState returns the brokers that serve, and those that are fenced, do not respond or hold an
// offline replica. Both are sorted.
func splitByState(listing *kmsg.MetadataResponse, brokers brokerList) (up, down []int32) {
	var listed []int32
	for _, b := range listing.Brokers {
		listed = append(listed, b.NodeID)
	}
	slices.Sort(listed)

	for _, b := range brokers {
		if !b.Up {
			down = append(down, b.ID)
		}
	}
	for _, topic := range listing.Topics {
		for _, p := range topic.Partitions {
			down = append(down, without(p.Replicas, listed...)...)
			down = append(down, p.OfflineReplicas...)
		}
	}
	slices.Sort(down)
	down = slices.Compact(down)

	return without(listed, down...), down
}

// DiskFaults asks the given brokers about their disks, and returns the faults in the order of the
// brokers. It omits a broker that does not respond within two seconds.
func (s *Service) DiskFaults(ctx context.Context, brokers []int32) DiskFaults {
	return s.reportDisks(ctx, brokers).DiskFaults
}

// diskReport is what brokers have said about their disks.
type diskReport struct {
	DiskFaults
	// dataDirs has the data directory of each broker that has responded.
	dataDirs map[int32]string
	// drained has the brokers that are drained.
	drained map[int32]bool
	// volumes has each broker's volume, and reserves how many bytes of it the broker keeps free.
	volumes  map[int32]tags.Volume
	reserves map[int32]int64
	// unhealed has the corrupt replicas of each partition, by broker.
	unhealed map[partitionID]map[int32]tags.UnhealedReplica
	denied   bool
}

func newDiskReport() diskReport {
	return diskReport{
		dataDirs: map[int32]string{},
		drained:  map[int32]bool{},
		volumes:  map[int32]tags.Volume{},
		reserves: map[int32]int64{},
		unhealed: map[partitionID]map[int32]tags.UnhealedReplica{},
	}
}

// reportDisks asks the given brokers about their disks.
func (s *Service) reportDisks(ctx context.Context, brokers []int32) diskReport {
	requests := map[int32][]kmsg.DescribeLogDirsRequestTopic{}
	for _, broker := range brokers {
		requests[broker] = []kmsg.DescribeLogDirsRequestTopic{} // nil would ask for all
	}
	responses, denied := s.describeLogDirs(ctx, requests)

	report := newDiskReport()
	report.denied = denied
	for _, broker := range brokers {
		for _, dir := range responses[broker] {
			report.add(broker, dir)
		}
	}
	return report
}

// add records what a broker says about its data directory.
func (r *diskReport) add(broker int32, dir kmsg.DescribeLogDirsResponseDir) {
	r.dataDirs[broker] = dir.Dir
	r.drained[broker] = dir.IsCordoned
	r.volumes[broker] = tags.Volume{Size: dir.TotalBytes, Free: dir.UsableBytes}

	dir.UnknownTags.Each(func(tag uint32, content []byte) {
		switch tag {
		case tags.LowSpace:
			advice := tags.Get(&dir.UnknownTags, tags.SpaceAdvice)
			r.Full = append(r.Full, FullDisk{broker, string(content), string(advice)})
		case tags.Reserve:
			r.reserves[broker], _ = strconv.ParseInt(string(content), 10, 64) // 0 stands for unknown
		case tags.Unhealed:
			var replicas []tags.UnhealedReplica
			_ = json.Unmarshal(content, &replicas) // another product may use the tag otherwise
			for _, replica := range replicas {
				r.addUnhealed(broker, replica)
			}
		}
	})
}

func (r *diskReport) addUnhealed(broker int32, replica tags.UnhealedReplica) {
	r.Corrupt = append(r.Corrupt, CorruptReplica{broker, replica.Topic, replica.Partition, replica.Detail})

	id := partitionID{replica.Topic, replica.Partition}
	if r.unhealed[id] == nil {
		r.unhealed[id] = map[int32]tags.UnhealedReplica{}
	}
	r.unhealed[id][broker] = replica
}

// describeLogDirs asks each broker about its topics, and returns the directories of those that respond.
// It asks all at once, so that a broker that hangs does not use up the time of the others.
func (s *Service) describeLogDirs(ctx context.Context, asked map[int32][]kmsg.DescribeLogDirsRequestTopic) (_ map[int32][]kmsg.DescribeLogDirsResponseDir, denied bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	dirs := map[int32][]kmsg.DescribeLogDirsResponseDir{}
	var mu sync.Mutex
	var requests sync.WaitGroup
	for broker, topics := range asked {
		requests.Go(func() {
			request := kmsg.NewPtrDescribeLogDirsRequest()
			request.Topics = topics
			ops.MarkOptional(ctx, &request.UnknownTags)
			response, err := request.RequestWith(ctx, s.to(broker))
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if denied = denied || response.ErrorCode == kerr.ClusterAuthorizationFailed.Code; response.ErrorCode == 0 {
				dirs[broker] = response.Dirs
			}
		})
	}
	requests.Wait()
	return dirs, denied
}
