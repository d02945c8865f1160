package monitoring

import "github.com/prometheus/client_golang/prometheus"

// quotaMetrics has no label for the user or the client id, since clients choose how many there are.
// The log names them.
func (b brokerMetrics) quotaMetrics(s *sample) {
	for key, sum := range b.Throttled {
		s.add(prometheus.CounterValue, "quota_throttled_seconds_total", "Sum of the times for which clients over a quota were told to wait.",
			sum.Seconds(), "quota", key)
	}
}
