package configs

import "slices"

const (
	lacksKerberos     = "Millrace has no Kerberos"
	lacksDelegation   = "Millrace has no delegation tokens"
	neverAClient      = "Millrace is never a SASL client"
	notBetweenBrokers = "Millrace connects its brokers at --rpc-addr, which --certs-dir secures with certificates"
)

// unusedSASLKeys are Kafka's keys for the parts of SASL that Millrace does not have.
var unusedSASLKeys = slices.Concat(
	rejected(lacksKerberos, []configKey{
		{name: "sasl.kerberos.kinit.cmd", kind: typeString, value: "/usr/bin/kinit", dynamic: true},
		{name: "sasl.kerberos.principal.to.local.rules", kind: typeList, value: "DEFAULT", dynamic: true},
		{name: "sasl.kerberos.service.name", kind: typeString, nullable: true, dynamic: true},
	}),
	ignored(lacksKerberos, []configKey{
		{name: "sasl.kerberos.min.time.before.relogin", kind: typeLong, value: "60000", low: anyNumber, dynamic: true},
		{name: "sasl.kerberos.ticket.renew.jitter", kind: typeDouble, value: "0.05", low: anyNumber, dynamic: true},
		{name: "sasl.kerberos.ticket.renew.window.factor", kind: typeDouble, value: "0.8", low: anyNumber, dynamic: true},
	}),
	rejected(lacksDelegation, []configKey{
		{name: "delegation.token.secret.key", kind: typePassword},
	}),
	ignored(lacksDelegation, []configKey{
		{name: "delegation.token.expiry.check.interval.ms", kind: typeLong, value: "3600000", low: 1},
		{name: "delegation.token.expiry.time.ms", kind: typeLong, value: "86400000", low: 1},
		{name: "delegation.token.max.lifetime.ms", kind: typeLong, value: "604800000", low: 1},
	}),
	rejected("Millrace loads no Java classes and no JAAS; the cluster keeps the users (millrace user create), and checks tokens by the sasl.oauthbearer keys", []configKey{
		{name: "sasl.client.callback.handler.class", kind: typeClass},
		{name: "sasl.jaas.config", kind: typePassword, dynamic: true},
		{name: "sasl.login.callback.handler.class", kind: typeClass},
		{name: "sasl.login.class", kind: typeClass},
		{name: "sasl.oauthbearer.jwt.retriever.class", kind: typeClass, value: "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"},
		{name: "sasl.oauthbearer.jwt.validator.class", kind: typeClass, value: "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"},
		{name: "sasl.server.callback.handler.class", kind: typeClass},
	}),
	rejected(notBetweenBrokers, []configKey{
		{name: "sasl.mechanism.controller.protocol", kind: typeString, value: "GSSAPI"},
		{name: "sasl.mechanism.inter.broker.protocol", kind: typeString, value: "GSSAPI", dynamic: true},
	}),
	rejected("Millrace grants access by a token's subject and the ACLs, not by its scope", []configKey{
		{name: "sasl.oauthbearer.scope.claim.name", kind: typeString, value: "scope"},
	}),
	ignored("after a failed request for the provider's keys, the broker tries again in 10 seconds", []configKey{
		{name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", kind: typeLong, value: "10000", low: anyNumber},
		{name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", kind: typeLong, value: "100", low: anyNumber},
	}),
	rejected(neverAClient, []configKey{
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
		{name: "sasl.oauthbearer.scope", kind: typeString, nullable: true},
		{name: "sasl.oauthbearer.token.endpoint.url", kind: typeString, nullable: true},
	}),
	ignored(neverAClient, []configKey{
		{name: "sasl.login.connect.timeout.ms", kind: typeInt, low: anyNumber},
		{name: "sasl.login.read.timeout.ms", kind: typeInt, low: anyNumber},
		{name: "sasl.login.refresh.buffer.seconds", kind: typeShort, value: "300", low: anyNumber, dynamic: true},
		{name: "sasl.login.refresh.min.period.seconds", kind: typeShort, value: "60", low: anyNumber, dynamic: true},
		{name: "sasl.login.refresh.window.factor", kind: typeDouble, value: "0.8", low: anyNumber, dynamic: true},
		{name: "sasl.login.refresh.window.jitter", kind: typeDouble, value: "0.05", low: anyNumber, dynamic: true},
		{name: "sasl.login.retry.backoff.max.ms", kind: typeLong, value: "10000", low: anyNumber},
		{name: "sasl.login.retry.backoff.ms", kind: typeLong, value: "100", low: anyNumber},
		{name: "sasl.oauthbearer.assertion.claim.exp.seconds", kind: typeInt, value: "300", high: 86400},
		{name: "sasl.oauthbearer.assertion.claim.jti.include", kind: typeBoolean, value: "false"},
		{name: "sasl.oauthbearer.assertion.claim.nbf.seconds", kind: typeInt, value: "60", high: 3600},
	}),
)
