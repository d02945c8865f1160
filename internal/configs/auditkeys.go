package configs

import "github.com/millrace/millrace/internal/protocol"

const (
	// AuditKey turns the audit on.
	AuditKey       = "millrace.audit.enable"
	auditOnFullKey = "millrace.audit.on.full"
)

// auditKeys are the broker keys of the audit.
var auditKeys = []configKey{
	{name: AuditKey, kind: typeBoolean, value: "false", doc: "Whether this broker records logins, denials and administrative changes in the topic __audit. Give all brokers the same value."},
	{name: auditOnFullKey, kind: typeString, value: "drop", oneOf: []string{"drop", "refuse"},
		doc: "What happens while 16 MiB of audit records wait to be written. drop: further events are only counted. refuse: only superusers can make administrative changes."},
}

// Audit returns whether the broker audits, and whether millrace.audit.on.full is refuse.
func (s *Broker) Audit() (enabled, refuse bool) {
	return s.text(AuditKey) == "true", s.text(auditOnFullKey) == "refuse"
}

// AuditTopicConfigs returns the configuration of a new __audit: 90 days. It names every key that
// removes records, so that the defaults of the brokers, which need no superuser, do not apply.
func AuditTopicConfigs() map[string]string {
	return map[string]string{protocol.CleanupPolicyKey: "delete", protocol.RetentionMsKey: "7776000000", protocol.RetentionBytesKey: "-1", "segment.ms": "86400000"}
}

// auditAlterable are the keys of __audit that a superuser can alter.
var auditAlterable = []string{protocol.RetentionMsKey, protocol.RetentionBytesKey, "segment.ms", "segment.bytes"}

// IsPublic reports whether name is a key of a topic, a group or a broker that holds no secret.
func IsPublic(name string) bool {
	for _, keys := range [][]configKey{topicKeys, groupKeys, brokerKeys} {
		if key, ok := findKey(keys, name); ok {
			return key.kind != typePassword && key.unsupported == ""
		}
	}
	return false
}
