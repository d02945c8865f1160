package monitoring

// aclMetrics counts what the authorizer has denied.
func (b brokerMetrics) aclMetrics(s *sample) {
	const help = "Actions that the ACLs did not allow. The outcome is denied, or logged if millrace.authorizer=log let them pass."
	counts := b.Denials()
	s.counter("acl_denials_total", help, counts.Denied, "outcome", "denied")
	s.counter("acl_denials_total", help, counts.Logged, "outcome", "logged")
}
