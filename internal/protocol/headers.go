package protocol

// HeaderPrefix begins the names of the headers that a dead letter adds to its record.
const HeaderPrefix = "__dlq.errors."

// The headers of a dead letter, named as in KIP-1191. Package client says what each holds.
const (
	HeaderErrorTopic         = "__dlq.errors.topic"
	HeaderErrorPartition     = "__dlq.errors.partition"
	HeaderErrorOffset        = "__dlq.errors.offset"
	HeaderErrorGroup         = "__dlq.errors.group"
	HeaderErrorDeliveryCount = "__dlq.errors.delivery.count"
	HeaderErrorMessage       = "__dlq.errors.message"
	HeaderErrorCopied        = "__dlq.errors.copied"
)

// HeaderErrorEarlierTopics is on a queue's letter of a record that was a letter already. It lists the
// topics before the one in HeaderErrorTopic, with commas between them.
const HeaderErrorEarlierTopics = "__dlq.errors.earlier.topics"

// HeaderRetryTimestamp is on a record in a retry topic, and on a webhook's dead letter. It holds the
// record's own timestamp, in milliseconds since 1970.
const HeaderRetryTimestamp = "__retry.timestamp"

// A queue's letter that has no copy of its record has one of these, by which a redrive tells that
// record from another at its offset. Both are in unpadded base64url.
const (
	// HeaderErrorHash holds the record's tags.ContentHash.
	HeaderErrorHash = "__dlq.errors.hash"
	// HeaderErrorTopicID holds the id of the record's topic, if the leader could not read the record.
	// A restore or a mirror changes that id.
	HeaderErrorTopicID = "__dlq.errors.topic.id"
)
