package archiver

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// scheduleCut is the ends of a schedule at one time. Like the groups' offsets, a point takes them
// only once it has the topic's records of that time, or a delivered record would be in neither.
type scheduleCut struct {
	schedule map[transport.GroupID]report
	topic    offsets
}

// idsOf returns the IDs of the schedules, or of the other topics.
func idsOf(topics []*metadata.Topic, schedules bool) (ids []segment.TopicID) {
	for _, t := range topics {
		if t.IsSchedule() == schedules {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// scheduleEnds uploads nothing. The uploads that follow report a broker's problem.
func (c *controller) scheduleEnds(ctx context.Context, request uploadRequest, view *metadata.View) map[transport.GroupID]report {
	if request.Topics = idsOf(c.archivedTopics(view), true); len(request.Topics) == 0 {
		return nil
	}
	return c.collect(ctx, request, new(archive.Root), new(outcome))
}

// cutSchedules returns uploadRequest.Until. The view and the reports are newer than the ends. An
// older cut keeps waiting, since under steady transactions the newest is never covered.
func (c *controller) cutSchedules(view *metadata.View, ends map[transport.GroupID]report, next *published, reports map[transport.GroupID]report) map[string][]int64 {
	until, waiting := map[string][]int64{}, map[string]*scheduleCut{}
	for _, t := range c.archivedTopics(view) {
		if !t.IsSchedule() {
			continue
		}
		key, taken, fresh := t.ID.String(), new(scheduleCut), &scheduleCut{ends, offsets{ends: map[transport.GroupID]int64{}}}
		name, _ := protocol.ScheduleTarget(t.Name)
		if target, exists := view.TopicNamed(name); exists {
			fresh.topic.await(target)
		}
		switch older := c.cuts[key]; {
		case fresh.topic.coveredBy(next, reports):
			taken = fresh
		case older != nil && older.topic.coveredBy(next, reports):
			taken, waiting[key] = older, fresh
		default:
			waiting[key] = cmp.Or(older, fresh)
		}
		for i := range t.Partitions {
			id := transport.GroupID{Topic: t.ID, Partition: int32(i)}
			until[key] = append(until[key], max(taken.schedule[id].High, next.entry(id).End))
		}
	}
	c.cuts = waiting
	return until
}

// addScheduleReports keeps the ends from the start of the round, or a busy schedule would always lag.
func addScheduleReports(all, schedules, ends map[transport.GroupID]report) {
	for id, r := range schedules {
		if earlier, reported := ends[id]; reported {
			r.High = earlier.High
		}
		all[id] = r
	}
}

// beyondCut reports whether a schedule was cleaned further than this round may read. Its log then
// lacks records that were pending at the cut, so the entry must stay as it is.
func (j *job) beyondCut(cleaned segment.Offset) bool {
	return j.topic.IsSchedule() && int64(cleaned) > j.stable
}
