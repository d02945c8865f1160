package monitoring

import "github.com/prometheus/client_golang/prometheus"

// transactionMetrics describes the transactions of which this broker is the coordinator.
func (b brokerMetrics) transactionMetrics(s *sample) {
	t := b.Transactions()
	s.gauge("transactional_ids", "Transactional ids that this broker coordinates.", t.IDs)
	s.gauge("transactions_open", "Transactions of this coordinator that are ongoing, or wait for their markers.", t.Open)
	s.add(prometheus.GaugeValue, "transactions_oldest_age_seconds", "Time since this coordinator's oldest open transaction began; 0 if there is none.",
		t.OldestAge.Seconds())
	ended := func(result, cause string, n int64) {
		s.counter("transactions_ended_total", "Transactions that this coordinator has decided. The cause is the producer, a timeout, or fenced by an InitProducerId.",
			n, "result", result, "cause", cause)
	}
	ended("commit", "producer", t.Committed)
	ended("abort", "producer", t.Aborted)
	ended("abort", "timeout", t.TimedOut)
	ended("abort", "fenced", t.Fenced)
}
