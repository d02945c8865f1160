package metadata

import "github.com/millrace/millrace/internal/protocol"

// AuditTopic is the name of the topic that holds the audit's records. A client's topic may have it
// too: see [Topic.HoldsAudit].
const AuditTopic = protocol.AuditTopic // __audit

// HoldsAudit reports whether t is the [AuditTopic] that a broker has created.
func (t *Topic) HoldsAudit() bool { return t.Internal && t.Name == AuditTopic }

// HoldsState reports whether t is the internal topic of a coordinator. Such a topic is compacted,
// nothing expires from it, and its records may use the disk reserve.
func (t *Topic) HoldsState() bool { return t.Internal && t.Name != AuditTopic }
