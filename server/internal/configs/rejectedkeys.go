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
	rejected(lacksSecurity, []configKey{
		{name: "delegation.token.secret.key", kind: typePassword},
		{name: "principal.builder.class", kind: typeClass, value: "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", dynamic: true},
		{name: "sasl.client.callback.handler.class", kind: typeClass},
		{name: "sasl.enabled.mechanisms", kind: typeList, value: "GSSAPI", dynamic: true},
		{name: "sasl.jaas.config", kind: typePassword, dynamic: true},
		{name: "sasl.kerberos.kinit.cmd", kind: typeString, value: "/usr/bin/kinit", dynamic: true},
		{name: "sasl.kerberos.principal.to.local.rules", kind: typeList, value: "DEFAULT", dynamic: true},
		{name: "sasl.kerberos.service.name", kind: typeString, nullable: true, dynamic: true},
		{name: "sasl.login.callback.handler.class", kind: typeClass},
		{name: "sasl.login.class", kind: typeClass},
		{name: "sasl.mechanism.controller.protocol", kind: typeString, value: "GSSAPI"},
		{name: "sasl.mechanism.inter.broker.protocol", kind: typeString, value: "GSSAPI", dynamic: true},
		{name: "sasl.oauthbearer.assertion.algorithm", kind: typeString, value: "RS256"},
		{name: "sasl.oauthbearer.assertion.claim.aud", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.assertion.claim.iss", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.assertion.claim.sub", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.assertion.file", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.assertion.private.key.file", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.assertion.private.key.passphrase", kind: typePassword},
		{name: "sasl.oauthbearer.assertion.template.file", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.client.credentials.client.id", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.client.credentials.client.secret", kind: typePassword},
		{name: "sasl.oauthbearer.expected.audience", kind: typeList},
		{name: "sasl.oauthbearer.expected.issuer", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.jwks.endpoint.url", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.jwt.retriever.class", kind: typeClass, value: "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"},
		{name: "sasl.oauthbearer.jwt.validator.class", kind: typeClass, value: "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"},
		{name: "sasl.oauthbearer.scope", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.scope.claim.name", kind: typeString, value: "scope"},
		{name: "sasl.oauthbearer.sub.claim.name", kind: typeString, value: "sub"},
		{name: "sasl.oauthbearer.token.endpoint.url", kind: typeString, nullable: true},
		{name: "sasl.server.callback.handler.class", kind: typeClass},
		{name: "security.inter.broker.protocol", kind: typeString, value: "PLAINTEXT"},
		{name: "security.providers", kind: typeString, nullable: true},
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
	rejected(lacksTieredStorage, []configKey{
		{name: "remote.log.storage.system.enable", kind: typeBoolean, value: "false"},
	}),
	rejected("Millrace takes no part in two-phase commits (KIP-939)", []configKey{
		{name: "transaction.two.phase.commit.enable", kind: typeBoolean, value: "false"},
	}),
)
