package tags

// OwnConfigs on a topic in a DescribeConfigs request asks for only the keys that are set on the topic.
// Kafka and earlier releases respond with all keys.
const OwnConfigs uint32 = 10_000
