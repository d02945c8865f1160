package monitoring

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/server/groups"
	"github.com/millrace/millrace/server/internal/lag"
)

// A group's series come from its coordinator alone. Its lag in a topic is that of the partitions in
// which it has a commit or a member. If the leader of one does not respond, the series is left out:
// the sum of the others would look like a group that is catching up.

const (
	// backlogTimeout is how long to wait for leaders. Two such waits fit into sourceTimeout.
	backlogTimeout = 800 * time.Millisecond
	// maxGroupLabel is the longest name, in bytes, that is a label as it is.
	maxGroupLabel = 200
	// lagsPerName times MaxNames bounds the pairs of a group and a topic.
	lagsPerName = 5
)

// groupLabel makes a label of a group id, which may be 32 KiB of any bytes. An id that had to be
// changed ends in an ellipsis and a hash. Ids that contain an ellipsis get those too, so that no
// client can choose another group's label.
func groupLabel(id string) string {
	if len(id) <= maxGroupLabel && utf8.ValidString(id) && !strings.Contains(id, "…") {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%s…%x", strings.ToValidUTF8(id[:min(len(id), maxGroupLabel)], "?"), sum[:16])
}

// exportedGroups returns the groups that get series, and how many do not. Groups with members go
// first, because abandoned ones pile up.
func (b brokerMetrics) exportedGroups() (exported []groups.Summary, dropped int) {
	return b.limitGroups(b.Groups.Summaries())
}

func (b brokerMetrics) limitGroups(all []groups.Summary) (exported []groups.Summary, dropped int) {
	slices.SortFunc(all, func(x, y groups.Summary) int {
		return cmp.Or(cmp.Compare(min(y.Members, 1), min(x.Members, 1)), cmp.Compare(x.ID, y.ID))
	})
	n := min(len(all), b.MaxNames)
	return all[:n], len(all) - n
}

func (b brokerMetrics) groupMetrics(s *sample) {
	exported, dropped := b.exportedGroups()
	s.dropped += 2 * dropped
	for _, g := range exported {
		label := groupLabel(g.ID)
		s.gauge("consumer_group_members", "Members of a group that this broker coordinates.", int64(g.Members), "group", label)
		s.counter("consumer_group_rebalances_total", "Generations of a group that have begun at this coordinator.", g.Rebalances, "group", label)
	}
}

// groupLag measures consumer lag. Records and seconds are separate sources, because only the second
// needs disks.
type groupLag struct {
	ctx      context.Context // see New
	broker   brokerMetrics
	meter    lag.Meter
	arrivals lag.Arrivals
}

func newGroupLag(ctx context.Context, b brokerMetrics) *groupLag {
	return &groupLag{ctx: ctx, broker: b, meter: lag.Meter{Leaders: b.Storage, Timeout: backlogTimeout}}
}

// groupTopic holds the labels of a lag series.
type groupTopic struct{ group, topic string }

// committedOffsets returns the partitions of each series for which there is room.
func (l *groupLag) committedOffsets(s *sample) map[groupTopic][]lag.Lag {
	b := l.broker
	view, room := b.Cluster.View(), lagsPerName*b.MaxNames
	all := map[groupTopic][]lag.Lag{}
	exported, _ := l.broker.exportedGroups()
	for _, g := range exported {
		label := groupLabel(g.ID)
		for _, p := range lag.Of(view, g.ID, b.Groups.UnconfirmedOffsets(g.ID), b.Groups.UnconfirmedAssignment(g.ID)) { // by topic
			series := groupTopic{label, p.Topic}
			if all[series] == nil && len(all) >= room {
				s.dropped++
				break
			}
			all[series] = append(all[series], p)
		}
	}
	return all
}

// measure returns the sum of each series whose leaders have all responded.
func (l *groupLag) measure(s *sample, all map[groupTopic][]lag.Lag, dated bool) map[groupTopic]lag.Lag {
	sums := map[groupTopic]lag.Lag{}
	lags := slices.Collect(maps.Values(all))
	if l.meter.Count(l.ctx, lags...); dated {
		l.meter.Date(l.ctx, lags...)
	}
	for series, partitions := range all {
		if sum := lag.ByTopic(partitions)[0]; sum.Records < 0 || dated && sum.Seconds < 0 {
			s.dropped++
		} else {
			sums[series] = sum
		}
	}
	return sums
}

func (l *groupLag) records(s *sample) {
	for series, sum := range l.measure(s, l.committedOffsets(s), false) {
		s.gauge("consumer_group_missed_records", "Offsets after a group's committed positions that retention or a trim has deleted.",
			sum.Missed, "group", series.group, "topic", series.topic)
		s.gauge("consumer_group_lag_records", "Offsets between a group's committed positions and the ends of their partitions. An assigned partition without a commit counts from its start.",
			sum.Records+sum.Withheld, "group", series.group, "topic", series.topic)
	}
}

func (l *groupLag) seconds(s *sample) {
	all := l.committedOffsets(s)
	sums := l.measure(s, all, true)
	l.arrivals.Observe(slices.Collect(maps.Values(all))...)

	for series, sum := range sums {
		s.add(prometheus.GaugeValue, "consumer_group_lag_seconds", "Age, by its timestamp, of the oldest record at a group's committed positions; 0 if it has read all up to the last stable offset.",
			sum.Seconds, "group", series.group, "topic", series.topic)
		s.add(prometheus.GaugeValue, "consumer_group_certain_lag_seconds", "The lag in seconds for alerts. It leaves out a partition without a commit until a new record arrives there, since the group may have begun at the end.",
			l.certainSeconds(all[series]), "group", series.group, "topic", series.topic)
	}
}

// certainSeconds returns the longest lag among the partitions in which it is certain.
func (l *groupLag) certainSeconds(partitions []lag.Lag) (seconds float64) {
	for _, p := range partitions {
		if l.arrivals.IsCertain(p) {
			seconds = max(seconds, p.Seconds)
		}
	}
	return seconds
}
