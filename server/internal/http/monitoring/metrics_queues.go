package monitoring

import (
	"context"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// queueSum is a share group's figures in a topic.
type queueSum struct {
	tags.QueueFigures
	problems   int64
	incomplete bool
}

// queues follows the rules of lag: series come from the coordinator, and only if all leaders have
// responded.
func (l *groupLag) queues(s *sample) {
	const seriesOfSum = 7
	exported, dropped := l.broker.limitGroups(l.broker.ShareGroups())
	if s.dropped += seriesOfSum * dropped; len(exported) == 0 {
		return
	}
	var ids []string
	for _, g := range exported {
		ids = append(ids, g.ID)
	}
	ctx, cancel := context.WithTimeout(l.ctx, 2*backlogTimeout)
	defer cancel()
	standings, failures := l.broker.Standings(ctx, ids)
	s.dropped += seriesOfSum * len(failures)
	sums := map[groupTopic]queueSum{}
	for _, at := range standings {
		series := groupTopic{groupLabel(at.Group), at.Topic.Name}
		sum, begun := sums[series]
		sum.Add(at.QueueFigures)
		sum.problems += oneIf(at.Problem != "")
		sum.incomplete = sum.incomplete || !at.Current || !begun && len(sums) >= lagsPerName*l.broker.MaxNames
		sums[series] = sum
	}
	for series, sum := range sums {
		if sum.incomplete {
			s.dropped += seriesOfSum
			continue
		}
		for state, records := range map[string]int64{"waiting": sum.Waiting, "in_flight": sum.InFlight, "delayed": sum.Delayed, "archiving": sum.Archiving} {
			s.gauge("share_group_records", "Records that a share group has not finished: waiting, in_flight, delayed, or archiving until their dead letters are written.",
				records, "group", series.group, "topic", series.topic, "state", state)
		}
		s.counter("share_group_dead_records_total", "Records that were rejected or ran out of deliveries, since the share group's offsets were last reset.",
			sum.Dead, "group", series.group, "topic", series.topic)
		s.gauge("share_group_missed_records", "Offsets that were deleted before a share group had finished them, until a day after the last.",
			sum.Missed, "group", series.group, "topic", series.topic)
		s.gauge("share_group_problem_partitions", "Partitions in which a share group cannot write dead letters or store its state, or has too many delayed records.",
			sum.problems, "group", series.group, "topic", series.topic)
	}
}
