package archiver

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// scheduleCut is the ends of a schedule at one time. Like the groups' offsets, a point takes them
// only once it has the topic's records of that time, or a delivered record would be in neither.
type scheduleCut struct {
	schedule map[replication.GroupID]report
	topic    offsets
}

// idsOf returns the IDs of the schedules, or of the other topics.
func idsOf(topics []*metadata.Topic, ofSchedules bool) (ids []segment.TopicID) {
	schedules, chosen := archive.SplitSchedules(topics, (*metadata.Topic).IsSchedule)
	if ofSchedules {
		chosen = schedules
	}

	for _, t := range chosen {
		ids = append(ids, t.ID)
	}
	return ids
}

// scheduleEnds uploads nothing. The uploads that follow report a broker's problem.
func (c *controller) scheduleEnds(ctx context.Context, request uploadRequest, view *metadata.View) map[replication.GroupID]report {
	request.Topics = idsOf(c.archivedTopics(view), true)
	if len(request.Topics) == 0 {
		return nil
	}
	return c.collect(ctx, request, new(archive.Root), new(outcome))
}

// cutSchedules returns uploadRequest.Until. The view and the reports are newer than the ends.
func (c *controller) cutSchedules(view *metadata.View, ends map[replication.GroupID]report, next *published, reports map[replication.GroupID]report) map[string][]int64 {
	until := map[string][]int64{}
	waiting := map[string]*scheduleCut{}

	schedules, _ := archive.SplitSchedules(c.archivedTopics(view), (*metadata.Topic).IsSchedule)
	for _, t := range schedules {
		key := t.ID.String()
		fresh := newCut(view, t, ends)
		fresh.topic.lowerEnds(reports)
		older := c.cuts[key]
		if older != nil {
			older.topic.lowerEnds(reports)
		}

		taken, pending := chooseCut(older, fresh, next)
		if pending != nil {
			waiting[key] = pending
		}

		for i := range t.Partitions {
			id := replication.GroupID{Topic: t.ID, Partition: int32(i)}
			until[key] = append(until[key], max(taken.schedule[id].High, next.entry(id).End))
		}
	}

	c.cuts = waiting
	return until
}

// newCut returns a cut at the given ends, which waits for the schedule's topic.
func newCut(view *metadata.View, schedule *metadata.Topic, ends map[replication.GroupID]report) *scheduleCut {
	cut := &scheduleCut{schedule: ends, topic: offsets{ends: map[replication.GroupID]int64{}}}
	name, _ := protocol.ScheduleTarget(schedule.Name)
	if target, exists := view.TopicNamed(name); exists {
		cut.topic.await(target)
	}
	return cut
}

// chooseCut returns the newest cut whose deliveries a root has, if any, and the one to wait for next.
// older may be nil.
func chooseCut(older, fresh *scheduleCut, next *published) (taken scheduleCut, pending *scheduleCut) {
	switch {
	case fresh.topic.coveredBy(next):
		return *fresh, nil
	case older != nil && older.topic.coveredBy(next):
		return *older, fresh
	}

	// The older one keeps waiting, since under steady transactions the newest is never covered.
	return scheduleCut{}, cmp.Or(older, fresh)
}

// addScheduleReports keeps the ends from the start of the round, or a busy schedule would always lag.
func addScheduleReports(all, schedules, ends map[replication.GroupID]report) {
	for id, r := range schedules {
		if earlier, reported := ends[id]; reported {
			r.High = earlier.High
		}
		all[id] = r
	}
}

// cleanedPastScheduleEnd reports whether a schedule was trimmed or compacted beyond the end up
// to which this round may read it. Its log then lacks records that were pending at that end, so the
// entry must stay as it is.
func (j *job) cleanedPastScheduleEnd(cleaned segment.Offset) bool {
	return j.topic.IsSchedule() && int64(cleaned) > j.stable
}
