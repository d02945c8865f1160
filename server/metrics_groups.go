package server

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

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/groups"
)

// A group's series come from its coordinator alone. Its lag in a topic is that of the partitions in
// which it has committed a position. If the leader of one does not answer, the series is left out:
// the sum of the others would look like a group that catches up.

const (
	// backlogPatience is how long leaders are waited for; twice fits into scrapePatience.
	backlogPatience = 800 * time.Millisecond
	// maxGroupLabel is the longest name, in bytes, that is a label as it is.
	maxGroupLabel = 200
	// lagsPerName times maxNamesKey bounds the pairs of a group and a topic.
	lagsPerName = 5
)

// groupLabel makes a label of a name, which may be 32 KiB of any bytes. What had to be changed
// ends in a hash behind an ellipsis. Names with an ellipsis get one too, so that no client can
// choose another group's label.
func groupLabel(id string) string {
	if len(id) <= maxGroupLabel && utf8.ValidString(id) && !strings.Contains(id, "…") {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%s…%x", strings.ToValidUTF8(id[:min(len(id), maxGroupLabel)], "?"), sum[:16])
}

// exportedGroups are those that have series, and how many have none. Groups with members go first:
// abandoned ones pile up.
func (b *Broker) exportedGroups() (exported []groups.Summary, dropped int) {
	all := b.node.groups.coordinator.Summaries()
	slices.SortFunc(all, func(x, y groups.Summary) int {
		return cmp.Or(cmp.Compare(min(y.Members, 1), min(x.Members, 1)), cmp.Compare(x.ID, y.ID))
	})
	n := min(len(all), int(b.node.settings.Number(maxNamesKey)))
	return all[:n], len(all) - n
}

func (b *Broker) groupMetrics(s *sample) {
	exported, dropped := b.exportedGroups()
	s.dropped += 2 * dropped
	for _, g := range exported {
		label := groupLabel(g.ID)
		s.gauge("consumer_group_members", "Members of a group that this broker coordinates.", int64(g.Members), "group", label)
		s.counter("consumer_group_rebalances_total", "Generations of a group that have begun at this coordinator.", g.Rebalances, "group", label)
	}
}

// groupLag finds out how far groups are behind. Records and seconds are two sources, because only
// the second needs disks.
type groupLag struct {
	broker *Broker
	// timestamps are those of the records before which groups stood at the last scrape, so that a
	// group that has stopped does not keep the files of idle partitions open. For seconds alone.
	timestamps map[replication.Position]int64
}

// groupTopic are the labels of a lag.
type groupTopic struct{ group, topic string }

// positions are the committed ones of the series for which there is room.
func (l *groupLag) positions(s *sample) map[groupTopic][]replication.Position {
	n := l.broker.node
	view, room := n.cluster.View(), lagsPerName*int(n.settings.Number(maxNamesKey))
	all := map[groupTopic][]replication.Position{}
	exported, _ := l.broker.exportedGroups()
	for _, g := range exported {
		label := groupLabel(g.ID)
		for _, p := range n.groups.coordinator.UnconfirmedOffsets(g.ID) { // by topic
			t, exists := view.TopicNamed(p.Topic)
			if !exists || p.Offset < 0 {
				continue
			}
			series := groupTopic{label, t.Name}
			if all[series] == nil && len(all) >= room {
				s.dropped++
				break
			}
			all[series] = append(all[series], replication.Position{Topic: t.ID, Partition: p.Partition, Offset: p.Offset})
		}
	}
	return all
}

func (l *groupLag) ask(positions map[replication.Position]bool, dated bool) map[replication.Position]replication.Backlog {
	ctx, cancel := context.WithTimeout(l.broker.context, backlogPatience)
	defer cancel()
	return l.broker.host.Backlogs(ctx, slices.Collect(maps.Keys(positions)), dated)
}

// backlogs are those that are not empty, of each series whose leaders have all answered.
func (l *groupLag) backlogs(s *sample) map[groupTopic][]replication.Backlog {
	positions, distinct := l.positions(s), map[replication.Position]bool{}
	for _, some := range positions {
		for _, at := range some {
			distinct[at] = true
		}
	}
	answers, all := l.ask(distinct, false), map[groupTopic][]replication.Backlog{}
	for series, some := range positions {
		all[series] = nil
		for _, at := range some {
			b, answered := answers[at]
			if !answered {
				delete(all, series)
				s.dropped++
				break
			}
			if b.Records > 0 {
				all[series] = append(all[series], b)
			}
		}
	}
	return all
}

func (l *groupLag) records(s *sample) {
	for series, backlogs := range l.backlogs(s) {
		var sum int64
		for _, b := range backlogs {
			sum += b.Records
		}
		s.gauge("consumer_group_lag_records", "Offsets between a group's committed positions and the ends of their partitions.",
			sum, "group", series.group, "topic", series.topic)
	}
}

func (l *groupLag) seconds(s *sample) {
	all := l.backlogs(s)
	l.date(all)
	now := l.broker.node.now().UnixMilli()
	for series, backlogs := range all {
		oldest := now
		for _, b := range backlogs {
			timestamp, known := l.timestamps[firstUnread(b)]
			if !known {
				timestamp = -1
			}
			oldest = min(oldest, timestamp)
		}
		if oldest < 0 {
			s.dropped++
			continue
		}
		s.add(prometheus.GaugeValue, "consumer_group_lag_seconds", "Age, by its timestamp, of the oldest record at a group's committed positions; 0 if it has read all.",
			float64(now-oldest)/1000, "group", series.group, "topic", series.topic)
	}
}

// date asks for the timestamps that are not known, and forgets those that are not needed.
func (l *groupLag) date(all map[groupTopic][]replication.Backlog) {
	kept, missing := map[replication.Position]int64{}, map[replication.Position]bool{}
	for _, backlogs := range all {
		for _, b := range backlogs {
			if timestamp, known := l.timestamps[firstUnread(b)]; known {
				kept[firstUnread(b)] = timestamp
			} else {
				missing[firstUnread(b)] = true
			}
		}
	}
	for at, b := range l.ask(missing, true) {
		kept[at] = b.Timestamp
	}
	l.timestamps = kept
}

func firstUnread(b replication.Backlog) replication.Position {
	return replication.Position{Topic: b.Topic, Partition: b.Partition, Offset: b.From}
}
