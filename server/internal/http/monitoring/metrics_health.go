package monitoring

import (
	"strconv"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// healthMetrics shows the verdict on each broker, and the list of problems.
func (b brokerMetrics) healthMetrics(s *sample) {
	for _, c := range b.conditions() {
		for _, state := range []tags.BrokerState{tags.Fit, tags.Impaired, tags.Down, tags.Gone} {
			s.gauge("cluster_broker_state", "1 if a broker is in a state, as this one sees it: fit, impaired, down or gone.",
				oneIf(c.State == state), "broker", strconv.Itoa(int(c.Node)), "state", string(state))
		}
	}

	counts := map[string]int64{tags.ImpairedWarning: 0} // The metric exists without warnings too.
	for _, problem := range b.problems() {
		counts[problem.Name]++
	}
	for name, count := range counts {
		s.gauge("health_warnings", "The warnings that this broker adds to millrace cluster health, by their name.", count, "name", name)
	}

	b.readerMetrics(s)

	if b.Margin != nil {
		marginMetrics(s, b.Margin())
	}
}

// marginMetrics shows which further failure the cluster survives.
func marginMetrics(s *sample, m tags.Margin) {
	const help = "1 if the metadata and every partition still take writes after one more failure, of any broker or of any rack."
	s.gauge("cluster_survives", help, oneIf(m.Survives != tags.SurvivesNone), "failure", "broker")
	s.gauge("cluster_survives", help, oneIf(m.Survives == tags.SurvivesAnyRack), "failure", "rack")

	s.gauge("cluster_reduced_margin_partitions",
		"Partitions that survive less than their number of replicas, min.insync.replicas and the brokers' racks allow. The metadata counts as one.", int64(m.Reduced))
}

// problems returns this broker's warnings.
func (c *Config) problems() (all tags.Problems) {
	if c.Warnings != nil {
		all.Add(int32(c.Cluster.Node()), c.Warnings())
	}
	return all
}

// conditions returns the state of each broker, if that is known.
func (c *Config) conditions() []tags.Condition {
	if c.Conditions == nil {
		return nil
	}
	return c.Conditions()
}
