package monitoring

import (
	"math"
)

// archiveMetrics describes the whole cluster's archive, if it has one. Every broker does, so that the
// age also rises while there is no controller.
func (b brokerMetrics) archiveMetrics(s *sample) {
	if b.Archive == nil {
		return
	}
	if a := b.Archive(); a != nil {
		s.gauge("archive_age_seconds", "The archive has all records and committed offsets that are older than this.", int64(a.Age))
		s.gauge("archive_interval_seconds", "The time between two rounds of the archive, rounded up.", int64(math.Ceil(a.Interval)))
		s.gauge("archive_bytes", "The size of the records in the archive's newest point.", a.Bytes)
		s.gauge("archive_problems", "The problems that millrace archive status shows.", int64(len(a.Problems)))
	}
}
