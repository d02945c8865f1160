package admin

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// BytesLeft estimates how many bytes the moves still have to copy: what the leader's log holds after
// the end of each new replica's log. known is false if no broker with an old replica responds. A new
// replica on a broker that does not respond counts as empty. Apache Kafka tells only sizes, so
// there it is what each new replica holds less than the old one.
//
// It asks the brokers involved twice and may take some seconds, so call it only to show the result.
func (s *Service) BytesLeft(ctx context.Context, moves []Move) (left int64, known bool) {
	if len(moves) == 0 {
		return 0, false
	}

	brokers, err := s.tryDescribeCluster(ctx)
	if err != nil {
		return 0, false
	}

	ends := s.describeReplicas(ctx, askForEnds(moves, brokers))
	copies, known := pendingCopies(moves, ends)
	sources := s.describeReplicas(ctx, askForMissing(copies))

	for _, c := range copies {
		left += c.bytesLeft(sources[c.sourceBroker][c.partition].progress)
	}
	return left, known
}

// tryDescribeCluster returns the brokers, unless that takes longer than a probe may.
func (s *Service) tryDescribeCluster(ctx context.Context) (brokerList, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	brokers, _, err := s.describeCluster(ctx)
	return brokers, err
}

// replicaReport is what a broker says about one of its replicas.
type replicaReport struct {
	size int64
	// progress is nil if the broker tells none.
	progress *tags.ReplicaProgress
}

func (r replicaReport) leads() bool { return r.progress != nil && r.progress.Leads }

// replicaReports has the replicas of each broker that has responded.
type replicaReports map[int32]map[partitionID]replicaReport

// source returns the one of the brokers from which a partition is copied: its leader or, if that is
// not among them, the one with the largest replica. found is false if none of them has responded.
func (r replicaReports) source(id partitionID, brokers []int32) (source int32, found bool) {
	for _, broker := range brokers {
		replicas, responded := r[broker]
		switch {
		case !responded:
		case replicas[id].leads():
			return broker, true
		case !found || replicas[id].size > r[source][id].size:
			source, found = broker, true
		}
	}
	return source, found
}

// pendingCopy is a replica, the target, that may lack some of another one, the source.
type pendingCopy struct {
	partition      partitionID
	sourceBroker   int32
	source, target replicaReport
}

// pendingCopies returns a copy for each replica of the moves that has not reached its source's end.
// known says that at least one move has a source.
func pendingCopies(moves []Move, reports replicaReports) (copies []pendingCopy, known bool) {
	for _, m := range moves {
		source, found := reports.source(m.id(), m.From)
		if !found {
			continue
		}
		known = true

		for _, broker := range without(m.To, source) {
			replicas, responded := reports[broker]
			if !responded && slices.Contains(m.From, broker) {
				// The replica stays, and the move does not have to copy it.
				continue
			}

			c := pendingCopy{partition: m.id(), sourceBroker: source, source: reports[source][m.id()], target: replicas[m.id()]}
			if !c.hasCaughtUp() {
				copies = append(copies, c)
			}
		}
	}
	return copies, known
}

// hasEnds reports whether both replicas have told where their logs end.
func (c pendingCopy) hasEnds() bool { return c.source.progress != nil && c.target.progress != nil }

func (c pendingCopy) hasCaughtUp() bool {
	return c.hasEnds() && c.target.progress.LastIndex >= c.source.progress.LastIndex
}

// bytesLeft returns what the target has yet to copy. answer is the source's response to askForMissing,
// or nil.
func (c pendingCopy) bytesLeft(answer *tags.ReplicaProgress) int64 {
	if c.hasEnds() && answer != nil {
		missing, isTold := answer.Missing[c.target.progress.LastIndex]
		if isTold {
			return max(0, missing-c.target.progress.Copied)
		}
	}

	// This is right for a target that does not exist yet. It is too little for one that still holds
	// segments which the source has deleted.
	return max(0, c.source.size-c.target.size)
}

// progressQuestions has the content of tags.Progress for each broker and topic.
type progressQuestions map[int32]map[string]map[int32][]uint64

// add asks a broker where its replica ends, and what logs that end at the given indexes lack of it.
func (q progressQuestions) add(broker int32, id partitionID, indexes ...uint64) {
	if q[broker] == nil {
		q[broker] = map[string]map[int32][]uint64{}
	}
	if q[broker][id.topic] == nil {
		q[broker][id.topic] = map[int32][]uint64{}
	}

	partitions := q[broker][id.topic]
	partitions[id.partition] = append(partitions[id.partition], indexes...)
}

// askForEnds returns the questions where the moves' replicas end.
func askForEnds(moves []Move, brokers brokerList) progressQuestions {
	questions := progressQuestions{}
	for _, m := range moves {
		for _, broker := range slices.Concat(m.From, m.To) {
			// A broker that is down would cost probeTimeout.
			if !brokers.down(broker) {
				questions.add(broker, m.id())
			}
		}
	}
	return questions
}

// askForMissing returns the questions to the sources how many bytes follow the ends of their targets.
func askForMissing(copies []pendingCopy) progressQuestions {
	questions := progressQuestions{}
	for _, c := range copies {
		if c.hasEnds() {
			questions.add(c.sourceBroker, c.partition, c.target.progress.LastIndex)
		}
	}
	return questions
}

// describeReplicas puts the questions to the brokers.
func (s *Service) describeReplicas(ctx context.Context, questions progressQuestions) replicaReports {
	requests := map[int32][]kmsg.DescribeLogDirsRequestTopic{}
	for broker, topics := range questions {
		for name, partitions := range topics {
			topic := kmsg.DescribeLogDirsRequestTopic{Topic: name, Partitions: slices.Collect(maps.Keys(partitions))}
			text, _ := json.Marshal(partitions) // numbers cannot fail
			topic.UnknownTags.Set(tags.Progress, text)
			requests[broker] = append(requests[broker], topic)
		}
	}
	responses, _ := s.describeLogDirs(ctx, requests)

	reports := replicaReports{}
	for broker, dirs := range responses {
		reports[broker] = readReplicas(dirs)
	}
	return reports
}

// readReplicas returns the replicas in one broker's response.
func readReplicas(dirs []kmsg.DescribeLogDirsResponseDir) map[partitionID]replicaReport {
	replicas := map[partitionID]replicaReport{}
	for _, dir := range dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				report := replicaReport{size: p.Size}

				var progress tags.ReplicaProgress
				if json.Unmarshal(tags.Get(&p.UnknownTags, tags.Progress), &progress) == nil {
					report.progress = &progress
				}
				replicas[partitionID{t.Topic, p.Partition}] = report
			}
		}
	}
	return replicas
}
