package configs

import "slices"

// rejected marks keys that accept only their default, with the reason.
func rejected(why string, keys []configKey) []configKey {
	for i := range keys {
		keys[i].unsupported, keys[i].doc = why, "Accepts only its default: "+why+"."
	}
	return keys
}

// rejectedBrokerKeys are the broker keys of Kafka 4.3 that turn on what Millrace does not do. An
// operator who sets one relies on it, so the broker accepts only values that ask for nothing.
var rejectedBrokerKeys = slices.Concat(
	rejected("Millrace loads no Java classes; a principal is the name of a login or a certificate", []configKey{
		{name: "principal.builder.class", kind: typeClass, value: "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", dynamic: true},
		{name: "security.providers", kind: typeString, nullable: true},
	}),
	rejected(notBetweenBrokers, []configKey{
		{name: "security.inter.broker.protocol", kind: typeString, value: "PLAINTEXT"},
	}),
	rejected("Millrace loads no Java classes, so the policy, quota or provider would not be applied", []configKey{
		{name: "alter.config.policy.class.name", kind: typeClass},
		{name: "client.quota.callback.class", kind: typeClass},
		{name: "config.providers", kind: typeList, dynamic: true},
		{name: "create.topic.policy.class.name", kind: typeClass},
	}),
	rejected("Millrace loads no Java classes; it serves its metrics at /metrics", []configKey{
		{name: "kafka.metrics.reporters", kind: typeList},
		{name: "metric.reporters", kind: typeList, value: "org.apache.kafka.common.metrics.JmxReporter", dynamic: true},
	}),
	rejected("Millrace takes no part in two-phase commits (KIP-939)", []configKey{
		{name: "transaction.two.phase.commit.enable", kind: typeBoolean, value: "false"},
	}),
)
