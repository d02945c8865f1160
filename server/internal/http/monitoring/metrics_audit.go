package monitoring

// auditMetrics describes the audit of a broker that has it on.
func (b brokerMetrics) auditMetrics(s *sample) {
	if b.Audit == nil {
		return
	}
	stats := b.Audit.Stats()
	s.counter("audit_records_total", "Records that this broker has written to __audit.", stats.Written)
	s.counter("audit_dropped_events_total", "Events for which the audit's queue had no room.", stats.Dropped)
	s.counter("audit_refused_requests_total", "Administrative requests that were rejected because of millrace.audit.on.full=refuse.", stats.Refused)
	s.gauge("audit_queue_bytes", "Audit records that wait to be written. The queue is full at 16 MiB.", int64(stats.QueuedBytes))
}
