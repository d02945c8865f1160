package monitoring

import (
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func (b brokerMetrics) keyedMetrics(s *sample) {
	used, limit := b.KeyedMemory()
	s.gauge("keyed_memory_bytes", "The memory of the indexes of keyed topics and schedules.", used)
	s.gauge("keyed_memory_max_bytes", "The memory of those indexes at which leaders reject records that need more.", limit)
	pending, overdue := map[string]int64{}, map[string]time.Duration{}
	for _, p := range b.Schedules() {
		pending[p.Target] += int64(p.Pending)
		overdue[p.Target] = max(overdue[p.Target], p.Overdue)
	}
	topics := slices.Sorted(maps.Keys(pending))
	s.dropped += 2 * max(len(topics)-b.MaxNames, 0)
	for _, topic := range topics[:min(len(topics), b.MaxNames)] {
		s.gauge("scheduled_pending", "Records that are yet to be delivered to a topic, in the partitions of its schedule that this broker leads.", pending[topic], "topic", topic)
		s.add(prometheus.GaugeValue, "scheduled_overdue_seconds", "How long the first pending record has been due, also in a paused schedule; 0 if none is.", overdue[topic].Seconds(), "topic", topic)
	}
}
