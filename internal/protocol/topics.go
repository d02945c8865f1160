package protocol

// The internal topics.
const (
	// OffsetsTopic is that of the group coordinator, and the only one that a transaction can include.
	OffsetsTopic = "__consumer_offsets"
	// TransactionsTopic is that of the transaction coordinator.
	TransactionsTopic = "__transaction_state"
	// ShareStateTopic is Kafka's topic for share groups. Millrace only reserves the name.
	ShareStateTopic = "__share_group_state"
	// MetadataTopic is the name of the metadata group as a topic. It has one partition.
	MetadataTopic = "__cluster_metadata"
	// AuditTopic holds the audit's records. A client's topic may have the name too.
	AuditTopic = "__audit"
)

// The topics in which Millrace's own clients keep their state. To a broker they are ordinary topics.
const (
	// ConnectorsTopic has the reports of connectors.
	ConnectorsTopic = "__connectors"
	// MirrorTopic is the journal of a mirror, on its target.
	MirrorTopic = "__millrace_mirror"
)
