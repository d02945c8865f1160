package monitoring

import (
	"maps"
	"slices"
)

func (b brokerMetrics) schemaMetrics(s *sample) {
	if b.Schemas == nil {
		return
	}
	stats := b.Schemas()
	s.gauge("schemas_bytes", "The size of the schema registry.", stats.Bytes)
	s.gauge("schemas_max_bytes", "The size at which the schema registry is full.", stats.MaxBytes)
	topics := slices.Sorted(maps.Keys(stats.Invalid))
	s.dropped += max(len(topics)-b.MaxNames, 0)
	for _, topic := range topics[:min(len(topics), b.MaxNames)] {
		s.counter("schema_invalid_records_total", "Produced records that have failed schema validation; of a rejected batch, the first.", stats.Invalid[topic], "topic", topic)
	}
}
