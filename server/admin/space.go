package admin

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules/room"
	"github.com/millrace/millrace/replication/metadata"
)

// The brokers reject a move that does not fit, but they see only the few that have begun. So a list
// of moves is held against the same rule before the first.

// readVolume returns the volume in a broker's response.
func readVolume(dir kmsg.DescribeLogDirsResponseDir) room.Volume {
	v := room.Volume{Volume: tags.Volume{Size: dir.TotalBytes, Free: dir.UsableBytes}}
	v.Full = len(tags.Get(&dir.UnknownTags, tags.LowSpace)) > 0
	v.Reserve, _ = strconv.ParseInt(string(tags.Get(&dir.UnknownTags, tags.Reserve)), 10, 64)
	return v
}

// clusterSpace is what is needed to decide whether moves fit.
type clusterSpace struct{ room.Facts }

func (id partitionID) inRoom() room.Partition {
	return room.Partition{Topic: id.topic, Number: id.partition}
}

// measureSpace asks the brokers that are up for the sizes of their volumes and replicas.
func (s *Service) measureSpace(ctx context.Context, brokers brokerList, partitions []Partition, running reassignments) clusterSpace {
	var up []int32
	for _, b := range brokers {
		if b.Up {
			up = append(up, b.ID)
		}
	}
	responses := s.describeAllReplicas(ctx, up)

	facts := room.Facts{
		Volumes: map[int32]room.Volume{}, Replicas: map[int32]map[room.Partition]int64{},
		Leaders: map[room.Partition]int32{}, Running: room.Moves{},
	}
	for broker, dirs := range responses {
		facts.Replicas[broker] = map[room.Partition]int64{}
		for id, replica := range readReplicas(dirs) {
			facts.Replicas[broker][id.inRoom()] = replica.size
		}

		// With several directories, as Kafka's brokers may have, it is unknown which one gets a replica.
		if len(dirs) == 1 {
			facts.Volumes[broker] = readVolume(dirs[0])
		}
	}

	for _, p := range partitions {
		facts.Leaders[p.id().inRoom()] = p.Leader
	}
	for id := range running {
		m := running.move(id)
		facts.Running[id.inRoom()] = room.Move{From: m.From, To: m.To}
	}
	return clusterSpace{facts}
}

// checkRoom rejects moves that do not fit on a broker's disk.
func (s *Service) checkRoom(ctx context.Context, moves []Move) error {
	if !slices.ContainsFunc(moves, func(m Move) bool { return len(m.receivers()) > 0 }) {
		return nil
	}

	brokers, _, err := s.describeCluster(ctx)
	if err != nil {
		return err
	}
	partitions, err := listPartitions(ctx, s.routed(), nil)
	if err != nil {
		return err
	}
	running, err := listMoves(ctx, s.routed())
	if err != nil {
		return err
	}
	return s.measureSpace(ctx, brokers, partitions, running).check(moves)
}

// receivers returns the brokers to which the move copies its partition.
func (m Move) receivers() []int32 { return without(m.To, m.From...) }

// sizeOf returns how many bytes a new replica of a partition takes.
func (c clusterSpace) sizeOf(id partitionID) int64 { return c.SizeOf(id.inRoom()) }

// roomRule returns the rule by which a plan chooses among the brokers. As for the moves that the cluster
// makes by itself, a volume should stay below tags.HighWater.
func (c clusterSpace) roomRule(brokers brokerList) func(metadata.NodeID, int64) metadata.Room {
	inProgress := c.Traffic(nil)

	// If all volumes are crowded, as when the brokers share a laptop's disk, the mark would stop every move.
	markCounts := slices.ContainsFunc(brokers, func(b Broker) bool {
		return b.Up && !b.Drained && !c.Volumes[b.ID].Crowded()
	})

	return func(to metadata.NodeID, planned int64) metadata.Room {
		v := c.Volumes[int32(to)]
		bytes := planned + inProgress[int32(to)].Growth()
		switch {
		case !v.Fits(bytes):
			return metadata.NoRoom
		case markCounts && v.UsedWith(bytes) > tags.HighWater:
			return metadata.LittleRoom
		}
		return metadata.AmpleRoom
	}
}

// check returns an error for the first broker that the moves would fill into its reserve.
func (c clusterSpace) check(moves []Move) error {
	wanted := room.Moves{}
	for _, m := range moves {
		wanted[m.id().inRoom()] = room.Move{From: m.From, To: m.To}
	}

	shortages := c.InTurn(wanted)
	if len(shortages) == 0 {
		return nil
	}

	first := shortages[0]
	topic := moves[slices.IndexFunc(moves, func(m Move) bool { return slices.Contains(m.receivers(), first.Broker) })].Topic
	return noRoomError{rejected("move "+topic, topic, kerr.InvalidReplicaAssignment.Code, new(first.String()))}
}
