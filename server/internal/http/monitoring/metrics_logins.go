package monitoring

import "strings"

// loginMetrics describes the logins on the listeners with SASL.
func (b brokerMetrics) loginMetrics(s *sample) {
	if b.Logins == nil {
		return
	}
	for series, n := range b.Logins() {
		listener := strings.ToLower(series.Listener)
		if series.Reason == "" {
			s.counter("kafka_logins_total", "Logins and re-authentications that have succeeded.", n, "listener", listener, "mechanism", series.Mechanism)
			continue
		}
		s.counter("kafka_login_failures_total", "Connections that were closed for lack of a valid login; the log has the details.",
			n, "listener", listener, "reason", string(series.Reason))
	}
}
